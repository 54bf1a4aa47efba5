package keylimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/sim/keynet"
)

// customer is a key with a monthly limit, and the count that its client keeps.
type customer struct {
	replication.Request
	admitted   int64
	unanswered int64
	// underestimates is set if some requests cost more than they first take. Near nodes then lease no tokens.
	underestimates bool
}

// shop is a cluster whose customers send bursts of requests. Some of the admitted ones are refunded
// or cost more than their estimate.
type shop struct {
	*World
	customers []*customer
	monthEnd  time.Duration
	open      bool
	slow      time.Duration // the one-way delay between nodes
}

const thisMonth = 2

func newShop(seed uint64, nodes int, far bool) *shop {
	s := &shop{World: NewWorld(seed, nodes), monthEnd: 9 * 24 * time.Hour, open: true, slow: 250 * time.Microsecond}
	s.Slots = 16
	if far {
		s.slow = 40 * time.Millisecond
	}
	s.cutLinks(func(_, _ int) bool { return false })
	for _, n := range s.Nodes {
		s.start(n)
	}
	s.Run(4 * second)
	for i := range 6 {
		limit := []int64{1_000_000, 1_000_000, 400}[i%3]
		c := &customer{Request: replication.Request{ID: s.NewID(), Cost: 1, Rule: count.Rule{Strict: i >= 4, Limit: limit, Period: 31 * 24 * time.Hour}}}
		c.underestimates = i == 1 || i == 5
		s.customers = append(s.customers, c)
		s.burst(c)
	}
	return s
}

func (s *shop) cutLinks(apart func(from, to int) bool) {
	s.Delay = func(from, to *Node) time.Duration {
		if apart(from.Index, to.Index) {
			return -1
		}
		return s.slow
	}
}

func (s *shop) start(n *Node) {
	n.Start()
	s.setMonths(n)
}

func (s *shop) setMonths(n *Node) {
	n.With(func(core *replication.Core, now int64) {
		end := now + int64(s.monthEnd-s.Now)
		core.SetMonths(now, replication.Month{Number: thisMonth, End: end, NextEnd: end + int64(31*24*time.Hour)})
	})
}

func (s *shop) burst(c *customer) {
	if !s.open {
		return
	}
	if n := s.Nodes[s.Rand.IntN(len(s.Nodes))]; n.Core != nil && n.Core.Ready() {
		for range 1 + s.Rand.IntN(6) {
			s.send(c, n)
		}
	}
	s.After(time.Duration(s.Rand.Int64N(int64(second/8))), func() { s.burst(c) })
}

func (s *shop) send(c *customer, n *Node) {
	r, core := c.Request, n.Core
	r.Rule.WindowLeft = s.monthEnd - s.Now
	c.unanswered++
	n.Request(r, func(v replication.Verdict, _ bool) {
		c.unanswered--
		if !v.OK {
			return
		}
		c.admitted++
		if r.Cost = []int64{-1, 2, 0, 0, 0, 0, 0, 0}[s.Rand.IntN(8)]; r.Cost < 0 || r.Cost > 0 && c.underestimates {
			c.unanswered += 2
			s.After(0, func() {
				n.With(func(same *replication.Core, now int64) {
					if same == core {
						c.admitted, c.unanswered = c.admitted+r.Cost, c.unanswered-2
						core.CorrectCurrent(now, &r, v.Tag)
					}
				})
			})
		}
	})
}

// invoices stops the traffic, and exports the month once the cluster has had the given time to recover.
func (s *shop) invoices(after time.Duration) map[uint64]int64 {
	s.open = false
	s.Run(after)
	var ids []uint64
	var shards []replication.MonthShard
	for _, c := range s.customers {
		ids = append(ids, c.ID)
	}
	for _, n := range s.Nodes {
		n.With(func(core *replication.Core, now int64) { core.ReportUsage(now) })
	}
	s.Run(3 * s.slow)
	for _, n := range s.Nodes {
		n.With(func(core *replication.Core, now int64) { shards, _, _ = core.ReadMonth(now, thisMonth, ids, shards) })
	}
	return replication.SumMonth(shards)
}

// isInDoubt reports whether an export would say that it is not exact, because of lost acknowledgements.
func (s *shop) isInDoubt() (inDoubt bool) {
	for _, n := range s.Nodes {
		n.With(func(core *replication.Core, _ int64) { inDoubt = inDoubt || core.IsInDoubt(thisMonth) })
	}
	return inDoubt
}

func (s *shop) wantExact(t *testing.T, billed map[uint64]int64, what string) {
	t.Helper()
	if s.isInDoubt() {
		failChecker(t, 1, 0, "%s: the export would not call itself exact", what)
	}
	for i, c := range s.customers {
		if got := billed[c.ID]; got != c.admitted || c.unanswered != 0 {
			failChecker(t, int(got), int(c.admitted), "%s: customer %d is billed %d for %d, with %d unanswered, under %+v", what, i, got, c.admitted, c.unanswered, c.Rule)
		}
	}
}

// disturb starts one fault other than a crash, and returns how long it lasts.
func (s *shop) disturb(n *Node) (what string, lasts time.Duration) {
	lasts = []time.Duration{100 * time.Millisecond, 400 * time.Millisecond, 1500 * time.Millisecond, 3 * second, 8 * second}[s.Rand.IntN(5)]
	switch s.Rand.IntN(6) {
	case 0:
		s.cutLinks(func(from, to int) bool { return from == n.Index || to == n.Index })
		what = "isolation"
	case 1:
		s.cutLinks(func(from, _ int) bool { return from == n.Index })
		what = "no packets from"
	case 2:
		s.cutLinks(func(_, _ int) bool { return s.Rand.IntN(4) == 0 })
		what = "packet loss"
	default:
		n.Pause(lasts)
		return fmt.Sprintf("pause of %s for %v", n.Name, lasts), lasts
	}
	s.After(lasts, func() { s.cutLinks(func(_, _ int) bool { return false }) })
	return fmt.Sprintf("%s %s for %v", what, n.Name, lasts), lasts
}

// deploy restarts a node gracefully. It first takes the node out of the load balancer.
func (s *shop) deploy(n *Node, disk bool) {
	n.Stop(disk)
	for n.Core != nil {
		s.Run(10 * time.Millisecond)
	}
	s.Run(time.Duration(s.Rand.Int64N(int64(2 * second))))
	s.start(n)
	for !n.Core.Ready() {
		s.Run(10 * time.Millisecond)
	}
}

// The node that stops cannot wait for its paused peer, which reads its packets later.
func TestInvoicesStayExactWhenANodeStopsWhileAnotherIsPaused(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		s := newShop(seed, 3, false)
		s.Run(2 * second)
		s.Nodes[0].Pause(time.Duration(2+seed) * second)
		s.Run(time.Duration(seed) * 40 * time.Millisecond)
		s.deploy(s.Nodes[1], true)
		s.wantExact(t, s.invoices(15*second), fmt.Sprint("seed ", seed))
	}
}

// The owner executes each command, but no result arrives, so the command is retried elsewhere.
func TestACommandWhoseResultIsLostIsBilledOnce(t *testing.T) {
	t.Parallel()
	s := newShop(1, 3, false)
	s.open = false
	s.Run(3 * second)
	c := s.customers[0]
	owner := slices.Index(keynet.Names(s.Nodes), s.Nodes[0].Core.OwnerOf(c.ID))
	s.cutLinks(func(from, _ int) bool { return from == owner })
	part := wire.Part{ID: c.ID, Rule: c.Rule, Cost: 7}
	part.Rule.WindowLeft = s.monthEnd - s.Now
	for _, n := range s.Nodes {
		n.Submit(wire.Command{Op: wire.Take, Key: wire.NoBan(c.ID), Parts: []wire.Part{part}}, func(result *wire.Result) {
			if result != nil && result.OK {
				c.admitted += part.Cost
			}
		})
	}
	s.Run(5 * second)
	s.cutLinks(func(_, _ int) bool { return false })
	s.wantExact(t, s.invoices(4*second), "after the link has healed")
}

// The other nodes retry their commands elsewhere, and the owner finds them in its socket when it resumes.
// Or it has executed them just before the pause, and sends the results afterwards.
func TestCommandsToAnOwnerInALongPauseAreBilledOnce(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{10 * second, 95 * second} {
		for _, executed := range []bool{false, true} {
			s, c := quietShop(1)
			owner, others := s.around(c)
			if executed {
				s.cutLinks(func(from, _ int) bool { return from == owner.Index })
				s.After(5*time.Millisecond, func() { owner.Pause(pause) })
				s.After(second, func() { s.cutLinks(func(_, _ int) bool { return false }) })
			} else {
				owner.Pause(pause)
			}
			part := wire.Part{ID: c.ID, Rule: c.Rule, Cost: 7}
			part.Rule.WindowLeft = s.monthEnd - s.Now
			submit := func(op wire.Op, units int64) {
				others[0].Submit(wire.Command{Op: op, Key: wire.NoBan(c.ID), Parts: []wire.Part{part}}, func(*wire.Result) { c.admitted += units })
			}
			submit(wire.Take, part.Cost)
			part.Actual = 10
			if !executed {
				submit(wire.Settle, part.Actual-part.Cost)
			}
			s.wantExact(t, s.invoices(pause+4*second), fmt.Sprintf("after %v, executed before: %t", pause, executed))
		}
	}
}

// A node that resumes retransmits before it has read its peers' packets, so they ignore that attempt.
func TestUsageIsReportedSoonAfterALongPause(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		s := newShop(seed, 3, false)
		s.Run(2 * second)
		s.open = false
		s.cutLinks(func(from, to int) bool { return from == 0 || to == 0 })
		s.Run(second / 8)
		s.Nodes[0].Pause(40 * second)
		s.Run(40 * second)
		s.cutLinks(func(_, _ int) bool { return false })
		s.Run(2 * second)
		for _, n := range s.Nodes {
			n.With(func(core *replication.Core, now int64) {
				if age := time.Duration(now - core.UnreportedSince()); age > second {
					t.Errorf("seed %d: %s has a report of %v ago", seed, n.Name, age)
				}
			})
		}
	}
}

// Any node can settle a request, so both sides of a partition can refund from one shard.
func TestRuleRefundOwnShard_RefundsOnBothSidesOfAPartitionAddUp(t *testing.T) {
	t.Parallel()
	s := newShop(1, 3, false)
	s.open = false
	s.Run(3 * second)
	c := s.customers[0]
	owner := s.Nodes[slices.Index(keynet.Names(s.Nodes), s.Nodes[0].Core.OwnerOf(c.ID))]
	r, tag := c.Request, uint32(0)
	r.Cost, r.Rule.WindowLeft = 100, s.monthEnd-s.Now
	owner.Request(r, func(v replication.Verdict, _ bool) { tag = v.Tag })
	s.Run(second)
	s.isolate(owner.Index)
	s.Run(3 * second)
	r.Cost, r.Rule.WindowLeft = -10, s.monthEnd-s.Now
	for _, n := range s.Nodes {
		n.Correct(r, tag)
	}
	c.admitted += 100 - 3*10
	s.Run(second)
	s.cutLinks(func(_, _ int) bool { return false })
	s.wantExact(t, s.invoices(4*second), "after the partition")
}

// All nodes save, with tokens on lease, and crash. No node is left that knows of those leases.
func TestRuleBillSpent_UnspentLeasesAreNotBilledAfterACrash(t *testing.T) {
	t.Parallel()
	s := newShop(1, 3, false)
	s.Run(3 * second)
	s.open = false
	for range 3 {
		for i := range 8 * len(s.Nodes) {
			s.send(s.customers[0], s.Nodes[i%len(s.Nodes)])
		}
		s.Run(second / 100)
	}
	s.Run(second / 4)
	for _, n := range s.Nodes {
		n.Save()
		n.Kill()
	}
	for _, n := range s.Nodes {
		s.start(n)
	}
	s.wantExact(t, s.invoices(4*second), "after the crash")
}

func TestRuleBillSpent_AMonthlyLimitHoldsWhileTokensAreLeased(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := w.clients(6, count.Rule{Limit: lent, Period: 31 * 24 * time.Hour, WindowLeft: 9 * 24 * time.Hour})
	for _, c := range keys {
		c.spread(2*lent, second/10)
	}
	w.Run(2 * second)
	for _, c := range keys {
		c.want(t, lent, lent)
	}
}

// A lost report of spent tokens arrives after later messages about the same lease.
func TestAMonthlyLimitIsExactDespitePacketLoss(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		w := NewWorld(seed, 3)
		w.Slots = 16
		w.startAll()
		w.cut(func(_, _ int) bool { return w.Rand.IntN(20) == 0 })
		keys := w.clients(12, count.Rule{Limit: lent, Period: 31 * 24 * time.Hour, WindowLeft: 9 * 24 * time.Hour})
		for _, c := range keys {
			c.spread(2*lent, second/2)
		}
		w.Run(3 * second)
		for _, c := range keys {
			c.want(t, lent, lent)
		}
	}
}
