package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce"
)

func TestCoarseClockIsThatOfANodesLimiters(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		for _, coarse := range []bool{true, false} {
			s := setup{name: "a", single: true, dir: t.TempDir(), limit: 3_000_000_000}
			s.more = fmt.Sprintf("node: {name: a, coarse_clock: %v}\n", coarse)
			a := beginText(t, s, strings.Replace(s.yaml(), "node: {name: a}\n", "", 1))
			leased := func(l *enforce.Limiter, class int) (prepaid bool) {
				for range 1000 { // enough load that this CPU core gets its own cache of tokens
					l.Decide(a.node.clock.Relaxed(), class, 5000)
					l.Decide(a.node.clock.Relaxed(), class, 1)
					prepaid = prepaid || l.Prepaid(class, 1)
				}
				return prepaid
			}
			l, class, ok := a.node.inForce.Load().budgets.Limiter("origin", "high")
			if !ok {
				t.Fatal("no limiter")
			}
			eventually(t, "it has a share", func() bool { return l.Quota(a.node.clock.Relaxed(), class).Tokens > 100_000_000 })
			if coarse {
				eventually(t, "tokens are prepaid", func() bool { return leased(l, class) })
			} else if leased(l, class) {
				t.Error("tokens are prepaid, though nobody asked for a coarse clock")
			}
		}
	})
}
