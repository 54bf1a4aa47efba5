package replication

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestTheLargestCommandFitsInAPacket(t *testing.T) {
	const word, amount = math.MaxUint64, count.MaxLimit
	part := wire.Part{
		ID: word, Rule: count.Rule{Limit: amount, Burst: amount, Period: time.Hour, WindowLeft: time.Hour},
		Cost: amount, Actual: amount, TTL: time.Hour, Tag: math.MaxUint32, Ticket: count.Ticket{Tag: math.MaxUint32, Generation: count.MaxGeneration},
	}
	for _, part.Reservation = range []count.Reservation{{}, {Ticket: part.Ticket, Margin: amount}} {
		c := wire.NewWriter()
		(&wire.Command{Number: word, Key: word, Span: time.Hour, Receipt: word, Parts: slices.Repeat([]wire.Part{part}, wire.MaxParts)}).Code(c.Begin(wire.KindCommand))
		if n := len(c.Take()); n > MaxLinkBody {
			t.Errorf("it has %d bytes", n)
		}
	}
}
