package httpserver

import (
	"errors"
	"log/slog"
	"net/http"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// With one processor that a flood keeps busy, Go alone would notice the input only after up to 10 ms.
func TestInputOfOtherConnectionsIsReadBeforeFurtherTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	queue := newTurns()
	defer queue.close()
	visitor, client, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	defer visitor.Close()
	var reads atomic.Int64
	go func() {
		for input := make([]byte, 1); ; reads.Add(1) {
			if _, err := visitor.Read(input); err != nil {
				return
			}
		}
	}()
	turnsBefore := make([]int, 100) // for each message
	for sent := range turnsBefore {
		client.Write([]byte{0})
		for ; reads.Load() == int64(sent); turnsBefore[sent]++ {
			queue.await(refusedReader)
		}
	}
	// The scheduler sometimes prefers a goroutine that has yielded, which costs a second turn. A single message can wait
	// for any number: the runtime's monitor thread also polls, and the kernel may suspend it while it holds the event.
	slices.Sort(turnsBefore)
	if median, high := turnsBefore[50], turnsBefore[90]; median > 1 || high > 2 {
		t.Errorf("the flood took these numbers of turns while a message waited: %v", turnsBefore)
	}
}

func TestAServerThatEndsLeavesNoDescriptorOfItsTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{Refusals: 1}, http.NotFoundHandler(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		s.Close()
		synctest.Wait()
		for _, turn := range s.pauses.turns.all {
			if _, err := turn.file.Stat(); !errors.Is(err, os.ErrClosed) {
				t.Errorf("a turn's descriptor is still open: %v", err)
			}
		}
		s.pauses.turns.await(refusedReader) // a connection that is still draining must not block
	})
}
