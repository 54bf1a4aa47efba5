package keylimits

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A stopping owner refunds the grants that were not acknowledged. The pause begins before the grant
// arrives, or after it has been used.
func TestARequestJustBeforeAPauseIsBilledAlthoughItsOwnerStops(t *testing.T) {
	t.Parallel()
	for _, byCommand := range []bool{false, true} {
		for _, after := range []time.Duration{300 * time.Microsecond, time.Millisecond, 5 * time.Millisecond, 30 * time.Millisecond} {
			s, c := quietShop(1)
			owner, others := s.around(c)
			if byCommand {
				part := wire.Part{ID: c.ID, Rule: c.Rule, Cost: 7}
				part.Rule.WindowLeft = s.monthEnd - s.Now
				others[0].Submit(wire.Command{Op: wire.Take, Key: wire.NoBan(c.ID), Parts: []wire.Part{part}}, func(*wire.Result) { c.admitted += part.Cost })
			} else {
				s.estimate(c, others[0], 7)
			}
			s.Run(after)
			others[0].Pause(15 * second)
			s.deploy(owner, true)
			s.wantExact(t, s.invoices(20*second), fmt.Sprintf("paused after %v, by command: %t", after, byCommand))
		}
	}
}

func TestInvoicesStayExactWhenAllOtherNodesAreDeployedDuringAPause(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		s := newShop(seed, 3, false)
		s.Run(second + time.Duration(s.Rand.Int64N(int64(second))))
		for i := range 4 * len(s.customers) {
			s.send(s.customers[i/4], s.Nodes[s.Rand.IntN(3)])
		}
		s.Run(time.Duration(s.Rand.Int64N(int64(2 * time.Millisecond))))
		pause := second + time.Duration(s.Rand.Int64N(int64(15*second)))
		s.Nodes[0].Pause(pause)
		s.Run(time.Duration(s.Rand.Int64N(int64(2 * second))))
		s.deploy(s.Nodes[1], seed%2 == 0)
		s.deploy(s.Nodes[2], seed%2 == 0)
		s.wantExact(t, s.invoices(pause+4*second), fmt.Sprint("seed ", seed))
	}
}
