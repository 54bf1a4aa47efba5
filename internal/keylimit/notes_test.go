package keylimit_test

import (
	"bytes"
	"errors"
	"strconv"
	"testing"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

func TestANoteIsClaimedOnceAndExpires(t *testing.T) {
	node, ctx := keylimittest.New(t, true), t.Context()
	c := node.Limits().Counter
	for i, data := range [][]byte{{0}, []byte("five!"), make([]byte, 41), bytes.Repeat([]byte{0xff}, 1023)} {
		name := strconv.Itoa(i)
		if err := errors.Join(c.WriteNote(ctx, name, data), c.WriteNote(ctx, name, data)); err != nil {
			t.Fatal(err)
		}
		note, ok := c.ReadNote(ctx, name)
		if !ok || !bytes.Equal(note.Data, data) {
			t.Fatalf("read %x, %v; want %x", note.Data, ok, data)
		}
		if !c.ClaimNote(ctx, note) || c.ClaimNote(ctx, note) {
			t.Error("only the first claim at the note's owner may succeed")
		}
		node.Advance(2 * keylimit.DefaultHoldTTL)
		if _, ok := c.ReadNote(ctx, name); ok || c.ClaimNote(ctx, note) {
			t.Error("the claim expired")
		}
	}
	c.WriteNote(ctx, "old", []byte("x"))
	node.Advance(keylimit.NoteTTL)
	if _, ok := c.ReadNote(ctx, "old"); ok {
		t.Error("the note did not expire")
	}
}

func TestNotesLeaveHalfOfTheTableToLimits(t *testing.T) {
	c, data := keylimittest.New(t, true).Limits().Counter, bytes.Repeat([]byte{1}, 5*127) // 128 of 65,536 counts
	for i := range 257 {
		if err := c.WriteNote(t.Context(), strconv.Itoa(i), data); errors.Is(err, keylimit.ErrTableFull) != (i == 256) {
			t.Fatalf("note %d: %v", i, err)
		}
	}
}
