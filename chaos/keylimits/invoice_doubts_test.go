package keylimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
)

// Links fail under load, in one direction or both. One or two nodes then restart with their disks before the links heal.
func TestRuleDoubtIsRecorded_AnInvoiceIsExactOrSaysThatItIsNot(t *testing.T) {
	t.Parallel()
	var wrong, exact int
	for seed := *first; seed < *first+tier.Pick[uint64](60, 120, 2000); seed++ {
		s := newShop(seed, 3+int(seed%2), seed%3 == 0)
		s.Run(second + time.Duration(s.Rand.Int64N(int64(second))))
		order := s.Rand.Perm(len(s.Nodes))
		a, b := order[0], order[1]
		cuts := []func(from, to int) bool{
			func(from, to int) bool { return from == a && to == b },
			func(from, to int) bool { return from == b && to == a },
			func(from, to int) bool { return min(from, to) == min(a, b) && max(from, to) == max(a, b) },
			func(from, _ int) bool { return from == a },
			func(from, to int) bool { return from == a || to == a },
		}
		shape, stopping := s.Rand.IntN(len(cuts)), order[:1+s.Rand.IntN(2)]
		s.cutLinks(cuts[shape])
		s.Run(time.Duration(s.Rand.Int64N(int64(5 * second))))
		s.open = false // a node finishes its requests before it stops
		s.Run(3 * second)
		for _, i := range stopping {
			s.Nodes[i].Stop(true)
		}
		s.Run(6 * second)
		for _, i := range stopping {
			s.start(s.Nodes[i])
		}
		s.Run(second)
		s.cutLinks(func(_, _ int) bool { return false })
		billed := s.invoices(10 * second)
		differs := slices.IndexFunc(s.customers, func(c *customer) bool { return billed[c.ID] != c.admitted })
		what := fmt.Sprintf("seed %d, cut %d of %d and %d, restart of %v", seed, shape, a, b, stopping)
		switch {
		case differs >= 0 && !s.isInDoubt():
			c := s.customers[differs]
			failChecker(t, int(billed[c.ID]), int(c.admitted), "%s: customer %d is billed %d for %d, and the export calls that exact", what, differs, billed[c.ID], c.admitted)
		case differs >= 0:
			wrong++
		case !s.isInDoubt():
			exact++
		}
	}
	t.Logf("%d exports were wrong and said so, and %d were exact and said so", wrong, exact)
	if wrong == 0 || exact == 0 {
		t.Error("want both outcomes")
	}
}

func TestALinkThatKeepsFailingLeavesAnInvoiceExactIfNoNodeStops(t *testing.T) {
	t.Parallel()
	s := newShop(1, 3, false)
	for range 20 {
		s.cutLinks(func(from, _ int) bool { return from == 0 })
		s.Run(4 * second)
		s.cutLinks(func(_, _ int) bool { return false })
		s.Run(second)
	}
	s.wantExact(t, s.invoices(10*second), "after 20 failures")
}
