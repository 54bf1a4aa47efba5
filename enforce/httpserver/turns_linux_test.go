package httpserver

import (
	"errors"
	"log/slog"
	"net/http"
	"os"
	"runtime"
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
	const messages = 20
	taken := 0
	for sent := range int64(messages) {
		client.Write([]byte{0})
		for ; reads.Load() == sent; taken++ {
			queue.await(refusedReader)
		}
	}
	if taken > 2*messages { // the scheduler sometimes prefers a goroutine that has yielded
		t.Errorf("the flood took %d turns while %d messages waited", taken, messages)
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
