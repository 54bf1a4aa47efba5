//go:build slow

package keylimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

func TestRuleAdjustOnce_InvoicesStayExactThroughPausesPartitionsAndDeploys(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		s := newShop(seed, 3+int(seed%2)*2, seed%5 == 0)
		var faults []string
		for range 4 {
			s.Run(time.Duration(s.Rand.Int64N(int64(2 * second))))
			n := s.Nodes[s.Rand.IntN(len(s.Nodes))]
			if s.Rand.IntN(4) == 0 {
				faults = append(faults, "deploy of "+n.Name)
				s.deploy(n, s.Rand.IntN(2) == 0)
				continue
			}
			what, lasts := s.disturb(n)
			faults = append(faults, what)
			s.Run(lasts + second)
		}
		s.wantExact(t, s.invoices(4*second), fmt.Sprintf("seed %d, %q", seed, faults))
	}
}

func TestManyPausesLeaveAMonthlyKeyExactAndSmall(t *testing.T) {
	t.Parallel()
	s := newShop(1, 3, false)
	for i := range 120 {
		s.Nodes[i%3].Pause(time.Duration(1+i%2) * 700 * time.Millisecond)
		s.Run(2 * second)
	}
	s.wantExact(t, s.invoices(4*second), "after 120 pauses")
	for _, n := range s.Nodes {
		n.With(func(core *replication.Core, now int64) {
			shards, _, _ := core.ReadMonth(now, thisMonth, []uint64{s.customers[0].ID}, nil)
			if shards = slices.DeleteFunc(shards, func(s replication.MonthShard) bool { return s.Tag == count.RefundTag(s.Tag) }); len(shards) > 6 {
				t.Errorf("%s has %d shards of one key", n.Name, len(shards))
			}
		})
	}
}
