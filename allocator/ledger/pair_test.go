package ledger

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

func TestRulePairAlone_OnlyOneOfTwoWithStateDoesWithoutAWitness(t *testing.T) {
	for name, c := range map[string]struct {
		bases  map[NodeID]allocator.Rate
		memory bool
		want   allocator.Rate
	}{
		"one of two":              {map[NodeID]allocator.Rate{a: 10, b: 10}, true, 10},
		"without persisted state": {map[NodeID]allocator.Rate{a: 10, b: 10}, false, 0},
		"one of three":            {map[NodeID]allocator.Rate{a: 10, b: 10, c: 10}, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, bootstrapped, c.bases)
			s := store(t, f.l)
			s.Recovering = !c.memory
			g := startFixture(t, func(c *Config) { c.Inc, c.Stored = incA+1, s }, f.dir, f.epoch)
			g.now = 4*leaseWait(g.l, term) - 1
			g.l.Control(g.now)
			g.wantEnforced(0)
			g.now++
			g.l.Control(g.now)
			g.wantEnforced(c.want)
		})
	}
}
