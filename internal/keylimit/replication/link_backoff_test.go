package replication

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestALongBackoffEndsWhenThePeerIsHeardAgain(t *testing.T) {
	const second = int64(time.Second)
	l, sent := NewLink(1, second), 0
	count := func(wire.Header, []byte) { sent++ }
	l.Add([]byte{1})
	l.Send(second, count)
	l.Send(40*second, count) // the next retransmission is almost 10 s away
	l.receivedAt = 41 * second
	l.Send(41*second, count)
	l.Send(41*second+maxBackoffWhileHeard, count)
	if sent != 3 {
		t.Errorf("the packet was sent %d times, want 3", sent)
	}
}
