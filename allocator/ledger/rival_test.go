package ledger

import (
	"testing"

	"github.com/subak-io/subak/allocator"
)

// ackedTogether merges acknowledgements of ep from nodes that have received rows from a and from
// each other.
func (f *fixture) ackedTogether(ep *Epoch, ids ...NodeID) {
	f.Helper()
	seq := f.publish().Seq
	for _, id := range ids {
		r := f.row(id, 1000*uint64(id+1), 100+seq, seq, ep)
		for k := b; k <= e; k++ {
			r.Heard[k].Inc = 1000 * uint64(k+1)
		}
		f.merge(r)
	}
}

func TestRuleRivalChange_WaitsUntilAllHaveRecordedOneAnother(t *testing.T) {
	f := three(t)
	replacing := epochOf(3, f.epoch, map[NodeID]allocator.Rate{a: 20, b: 5, c: 5})
	f.adopt(replacing)
	f.ackedBy(replacing, b, c)
	f.ackedTogether(replacing, b)
	f.wantEnforced(10)
	f.ackedTogether(replacing, c)
	f.wantEnforced(20)
}
