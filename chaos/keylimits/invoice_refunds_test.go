package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// quietShop returns a cluster of three nodes without traffic, and one new customer.
func quietShop(seed uint64) (*shop, *customer) {
	s := newShop(seed, 3, false)
	s.open = false
	s.Run(2 * second)
	s.customers = []*customer{{Request: replication.Request{ID: s.NewID(), Rule: count.Rule{Limit: 1_000_000, Period: 31 * 24 * time.Hour}}}}
	return s, s.customers[0]
}

// estimate sends a request with an estimated cost. The function that it returns reports the actual cost.
func (s *shop) estimate(c *customer, n *Node, cost int64) (settle func(actual int64)) {
	r, tag := c.Request, uint32(0)
	r.Cost, r.Rule.WindowLeft = cost, s.monthEnd-s.Now
	c.unanswered++
	n.Request(r, func(v replication.Verdict, _ bool) {
		tag = v.Tag
		c.admitted = c.admitted + cost
		c.unanswered = c.unanswered - 1
	})
	return func(actual int64) {
		r.Cost, r.Rule.WindowLeft = actual-cost, s.monthEnd-s.Now
		correct := (*replication.Core).CorrectCurrent
		c.admitted += r.Cost
		if r.Rule.WindowLeft <= 0 {
			r.Rule.WindowLeft, correct = r.Rule.WindowLeft+r.Rule.Period, (*replication.Core).Correct
		}
		n.With(func(core *replication.Core, now int64) { correct(core, now, &r, tag) })
	}
}

// around returns the owner of a customer's count, and the other nodes.
func (s *shop) around(c *customer) (owner *Node, others []*Node) {
	for _, n := range s.Nodes {
		if n.Name == n.Core.OwnerOf(c.ID) {
			owner = n
		} else {
			others = append(others, n)
		}
	}
	return owner, others
}

func TestARefundIsBilledAlthoughTheOwnerCrashesRightAfterIt(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		s, c := quietShop(seed)
		owner, others := s.around(c)
		settle := s.estimate(c, append(others, owner)[seed%3], 1000)
		s.Run(second / 2)
		settle(10)
		s.Run(5 * time.Millisecond)
		owner.Kill()
		s.wantExact(t, s.invoices(4*second), "after the crash")
	}
}

func TestARefundIntoALeaseIsBilledAlthoughTheLesseeCrashesRightAfterIt(t *testing.T) {
	t.Parallel()
	s, c := quietShop(1)
	_, others := s.around(c)
	var running []func(int64)
	for range 40 {
		running = append(running, s.estimate(c, others[0], 1000), s.estimate(c, others[0], 1000))
		s.Run(5 * time.Millisecond)
	}
	s.Run(150 * time.Millisecond)
	for _, settle := range running {
		settle(10)
	}
	s.Run(5 * time.Millisecond)
	others[0].Kill()
	s.wantExact(t, s.invoices(4*second), "after the crash")
}

func TestARefundAfterAResetIsTakenOffTheInvoice(t *testing.T) {
	t.Parallel()
	s, c := quietShop(1)
	owner, others := s.around(c)
	settle := s.estimate(c, others[0], 1000)
	s.Run(second / 5)
	rule := c.Rule
	rule.WindowLeft = s.monthEnd - s.Now
	owner.Submit(wire.Command{Op: wire.Reset, Key: c.ID, Parts: []wire.Part{{ID: c.ID, Rule: rule}}}, func(*wire.Result) {})
	s.Run(second / 5)
	settle(10)
	s.wantExact(t, s.invoices(second), "after the reset")
}

func TestALongRequestIsRefundedAtANodeThatWasCutOffMeanwhile(t *testing.T) {
	t.Parallel()
	for i := range 2 {
		s, c := quietShop(1)
		_, others := s.around(c)
		n := others[i]
		settle := s.estimate(c, n, 1000)
		s.Run(second)
		s.cutLinks(func(from, to int) bool { return from == n.Index || to == n.Index })
		s.Run(5 * second)
		settle(10)
		s.Run(second)
		s.cutLinks(func(_, _ int) bool { return false })
		s.wantExact(t, s.invoices(4*second), "after the partition")
	}
}

func TestARefundAfterTheEndOfTheMonthIsTakenOffItsInvoice(t *testing.T) {
	t.Parallel()
	for i := range 6 {
		s, c := quietShop(1)
		c.Rule.Strict, s.monthEnd = i >= 3, s.Now+2*second
		for _, n := range s.Nodes {
			s.setMonths(n)
		}
		s.Run(second + second/2)
		settle := s.estimate(c, s.Nodes[i%3], 1000)
		s.Run(second)
		settle(10)
		s.wantExact(t, s.invoices(2*second), "right after the month")
		s.wantExact(t, s.invoices(100*second), "once the month is archived")
	}
}

// A distant node admits the first request of a key without waiting, so its refund can overtake it.
func TestTheFirstRequestsOfKeysAreRefundedThroughPausesAndPartitions(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		s := newShop(seed, 3, true)
		s.open, s.customers = false, nil
		s.Run(2 * second)
		what, _ := s.disturb(s.Nodes[0])
		for range 200 {
			c := &customer{Request: replication.Request{ID: s.NewID(), Rule: count.Rule{Limit: 1_000_000, Period: 31 * 24 * time.Hour}}}
			s.customers = append(s.customers, c)
			settle := s.estimate(c, s.Nodes[s.Rand.IntN(3)], 1000)
			var poll func()
			poll = func() {
				if c.unanswered > 0 {
					s.After(50*time.Millisecond, poll)
				} else {
					settle(10)
				}
			}
			s.After(time.Duration(s.Rand.IntN(300))*time.Millisecond, poll)
			s.Run(10 * time.Millisecond)
		}
		s.wantExact(t, s.invoices(12*second), what)
	}
}
