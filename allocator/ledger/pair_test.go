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

// The pair was formed by removing c, and b has not activated that. So b can still replace the change
// with a forced removal of a.
func TestRuleNoCarryOver_APairThatMayBeReplacedKeepsNoCeiling(t *testing.T) {
	f := three(t)
	bases := map[NodeID]allocator.Rate{a: 15, b: 15}
	pair := epochOf(2, f.epoch, bases)
	f.adopt(pair)
	seq := f.publish().Seq
	for id, inc := range map[NodeID]uint64{b: incB, c: incC} {
		r := f.row(id, inc, 1, seq, pair)
		r.Extra = []NodeID{a, b, c}
		f.merge(r)
	}
	f.wantEnforced(15)
	f.adopt(epochOf(3, pair, bases))
	f.nextIncarnation().wantEnforced(0)
}

// b and c may have activated the change that adds c, and can then remove a by force.
func TestRuleNoCarryOver_APairThatMayHaveGrownKeepsNoCeiling(t *testing.T) {
	bases := map[NodeID]allocator.Rate{a: 15, b: 15}
	f := newFixture(t, bootstrapped, bases)
	f.adopt(epochOf(2, f.epoch, map[NodeID]allocator.Rate{a: 10, b: 10, c: 10}))
	f.adopt(epochOf(3, f.epoch, bases))
	f.nextIncarnation().wantEnforced(0)
}
