package wire

import (
	"errors"
	"fmt"
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
)

func TestNoPacketOverMaxLongIsWrittenOrRead(t *testing.T) {
	from, to, ep := pairOf(t, 6)
	r := manySections(6, MaxSections)
	if packet, _, err := from.enc.Row(r, ep); packet != nil || ReasonOf(err) != ReasonTooLarge {
		t.Errorf("Row: got %d bytes and %v", len(packet), err)
	}
	if packet, err := from.enc.Whole(r, ep); packet != nil || ReasonOf(err) != ReasonTooLarge {
		t.Errorf("Whole: got %d bytes and %v", len(packet), err)
	}
	long := later(t, from.enc.VectorWanted(1), make([]byte, MaxLong))
	if _, err := Peek(long); ReasonOf(err) != ReasonTooLarge {
		t.Errorf("Peek: got %v", err)
	}
	_, err := to.dec.Decode(long)
	if tooLarge, ok := errors.AsType[*TooLargeError](err); !ok || tooLarge.Size != len(long) {
		t.Errorf("Decode: got %v", err)
	}
}

// A receiver would refuse any more.
func TestARowNamesAtMostMaxExtrasNodesOutsideItsEpoch(t *testing.T) {
	for extras, want := range map[int]Reason{MaxExtras: ReasonNone, MaxExtras + 1: ReasonLength} {
		from, _, ep := pairOf(t, 22)
		r := fullRow(22)
		for i := range extras {
			r.Extra = append(r.Extra, from.dir.Intern(fmt.Sprint("stranger-", i)))
		}
		if _, err := from.enc.Whole(r, ep); ReasonOf(err) != want {
			t.Errorf("%d names: got %v, want %v", extras, err, want)
		}
	}
}

func TestARowOfAnEpochThatTheFormatCannotCarryIsRefused(t *testing.T) {
	s := newSide(rosterOf(22)...)
	for want, ep := range map[Reason]*ledger.Epoch{
		ReasonRange:  s.learn(ledger.EpochID{Version: MaxValue + 1}, rosterOf(22), nil),
		ReasonLength: s.learn(testEpoch, rosterOf(22), rosterOf(MaxNodes+1)),
	} {
		r := fullRow(22)
		r.Epoch = ep.ID
		if _, err := s.enc.Whole(r, ep); ReasonOf(err) != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestAWholeRowIncludesTheVectorOfUpTo64Nodes(t *testing.T) {
	for nodes, want := range map[int]Reason{64: ReasonNone, 65: ReasonUnknownVector} {
		from, to, ep := pairOf(t, nodes)
		packet, err := from.enc.Whole(fullRow(nodes), ep)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := to.dec.Decode(packet); ReasonOf(err) != want {
			t.Errorf("%d nodes: got %v, want %v", nodes, err, want)
		}
	}
}

func TestPeekRefusesARowWithoutASequenceNumber(t *testing.T) {
	if _, err := Peek(pack(t, with(atSeq, uint64(0))...)); ReasonOf(err) != ReasonRange {
		t.Errorf("got %v", err)
	}
}
