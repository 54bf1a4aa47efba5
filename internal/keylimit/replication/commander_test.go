package replication

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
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

func TestAnOwnerOfAnOlderReleaseIsSentNoCommand(t *testing.T) {
	p := newPair()
	a, id := p.cores[0], uint64(101)
	for a.OwnerOf(id) != "b" {
		id += table.First(1)
	}
	a.cluster.byName["b"].features = wire.TakesRights
	if a.TakesReservations() || !p.cores[1].TakesReservations() {
		t.Error("only a node without older peers may keep margins outside the count")
	}
	part := wire.Part{ID: id, Rule: count.Rule{Limit: 1, Period: time.Hour}, Cost: 1, TTL: time.Minute}
	var results []*wire.Result
	for _, op := range []wire.Op{wire.Take, wire.Take, wire.Reset} {
		command := wire.Command{Op: op, Key: wire.NoBan(id), Parts: []wire.Part{part}}
		a.Submit(p.now, &Call{Command: command, Done: func(r *wire.Result) { results = append(results, r) }})
	}
	if len(results) != 3 || !results[0].OK || results[1].OK || results[2] != nil {
		t.Errorf("got %v, want at once a grant, a refusal and a failure", results)
	}
}
