//go:build slow

package keylimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// command sends a request as the limit API does.
func (s *shop) command(c *customer, n *Node, cost int64) {
	part := wire.Part{ID: c.ID, Rule: c.Rule, Cost: cost}
	part.Rule.WindowLeft = s.monthEnd - s.Now
	n.Submit(commandOn(wire.Take, part, 0), func(result *wire.Result) {
		if result != nil && result.OK {
			c.admitted += cost
		}
	})
}

func (s *shop) upTo(d time.Duration) time.Duration { return time.Duration(s.Rand.Int64N(int64(d))) }

// A stopping owner refunds the grants that were not acknowledged. The pause begins before the grant
// arrives, or after it has been used.
func TestARequestJustBeforeAPauseIsBilledAlthoughItsOwnerStops(t *testing.T) {
	t.Parallel()
	for _, byCommand := range []bool{false, true} {
		for _, after := range []time.Duration{300 * time.Microsecond, time.Millisecond, 5 * time.Millisecond, 30 * time.Millisecond} {
			s, c := quietShop(1)
			owner, others := s.around(c)
			if byCommand {
				s.command(c, others[0], 7)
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

// The command is retried at the replica. The owner's result then arrives, but its copy of the charge
// does not, and the refund cannot reach the owner.
func TestALateResultIsRefundedAlthoughItsOwnerFailsAgain(t *testing.T) {
	t.Parallel()
	for i := range 2 {
		s, c := quietShop(1)
		owner, others := s.around(c)
		s.cutLinks(func(from, _ int) bool { return from == owner.Index })
		s.command(c, others[i], 7)
		s.Run(second / 2)
		s.cutLinks(func(from, to int) bool { return to == owner.Index || from == owner.Index && to != others[i].Index })
		s.Run(second / 4)
		s.isolate(owner.Index)
		s.Run(3 * second)
		s.cutLinks(func(_, _ int) bool { return false })
		s.wantExact(t, s.invoices(4*second), "sent by "+others[i].Name)
	}
}

// Each fault begins while token requests and commands are in flight.
func TestInvoicesStayExactThroughOverlappingPausesAndDeploys(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		s := newShop(seed, 3+int(seed%3), false)
		s.open = false
		var faults []string
		resumes := map[*Node]time.Duration{}
		for range 5 {
			awake := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return resumes[n] > s.Now })
			for i := range 6 * len(s.customers) {
				c, n := s.customers[i/6], s.Nodes[s.Rand.IntN(len(s.Nodes))]
				if i%2 == 0 {
					s.After(s.upTo(2*time.Millisecond), func() { s.send(c, n) })
				} else if !c.Rule.Strict {
					s.After(s.upTo(2*time.Millisecond), func() { s.command(c, n, 1) })
				}
			}
			s.Run(s.upTo(2 * time.Millisecond))
			n := awake[s.Rand.IntN(len(awake))]
			switch {
			case len(awake) == 1:
			case s.Rand.IntN(2) == 0:
				faults = append(faults, fmt.Sprintf("%v: deploy of %s", s.Now, n.Name))
				s.deploy(n, true)
			default:
				pause := s.upTo([]time.Duration{second, 4 * second, 12 * second}[s.Rand.IntN(3)])
				faults = append(faults, fmt.Sprintf("%v: pause of %s for %v", s.Now, n.Name, pause))
				resumes[n] = s.Now + pause
				n.Pause(pause)
			}
			s.Run(s.upTo([]time.Duration{second / 4, 2 * second}[s.Rand.IntN(2)]))
		}
		s.wantExact(t, s.invoices(16*second), fmt.Sprintf("seed %d, %q", seed, faults))
	}
}

// A strict count is on every node, and so must be the record of the units that nobody got.
func TestAnyOneNodeHasALowerBoundOnAStrictKeysUsage(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		s, c := quietShop(seed)
		c.Rule.Strict = true
		owner, others := s.around(c)
		s.estimate(c, others[0], 7)
		s.Run(second)
		s.estimate(c, others[seed%2], 7)
		s.Run(300 * time.Microsecond) // the owner has proposed, but will get no vote
		s.isolate(owner.Index)
		s.Run(3 * second)
		s.cutLinks(func(_, _ int) bool { return false })
		s.wantExact(t, s.invoices(80*second), fmt.Sprint("seed ", seed))
		for _, n := range s.Nodes {
			n.With(func(core *replication.Core, now int64) {
				shards, _, _ := core.ReadMonth(now, thisMonth, []uint64{c.ID}, nil)
				if got := replication.SumMonth(shards)[c.ID]; got > c.admitted {
					t.Errorf("seed %d: %s alone would bill %d for %d", seed, n.Name, got, c.admitted)
				}
			})
		}
	}
}
