package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const roundTrip = 80 * ms // of the nodes that apart returns

// burst sends requests to each of the nodes at the same moment.
func (c *client) burst(requests int, nodes ...*Node) {
	for range requests {
		for _, n := range nodes {
			c.call(n)
		}
	}
}

func (c *client) wantPassed(t *testing.T, want int) {
	t.Helper()
	if c.passed != want {
		failChecker(t, c.passed, want, "%d passed under %+v, want %d", c.passed, c.req.Rule, want)
	}
}

func TestRuleReserveBoundsDebt_ABurstAtAllNodesGetsItsAmount(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{5, 22} {
		w := apart(nodes)
		keys := []*client{
			w.client(count.Rule{Limit: 1, Period: 24 * time.Hour, WindowLeft: time.Hour}),
			w.client(count.Rule{Limit: 20, Period: month, WindowLeft: 96 * time.Hour}),
			w.client(perMinute(100)),
		}
		for _, c := range keys {
			c.burst(30, w.Nodes...)
		}
		w.Run(3 * second)
		for _, c := range keys {
			c.wantPassed(t, int(c.req.Rule.Limit))
		}
	}
}

func TestRuleReserveBoundsDebt_AResponseAloneClosesTheReserve(t *testing.T) {
	t.Parallel()
	w := apart(2)
	c, holder := w.clientOf(w.Nodes[0], perHour(1000)), w.Nodes[1]
	c.burst(400, w.Nodes[0])
	// The owner's closure is lost once. It is sent before the response, in a packet of its own.
	c.burst(1, holder)
	w.Run(roundTrip/2 - ms)
	healthy := w.Delay
	w.Delay = func(_, _ *Node) time.Duration { return -1 }
	c.burst(350, w.Nodes[0])
	w.Delay = healthy
	w.Run(roundTrip/2 + 2*ms)
	c.burst(300, holder)
	w.Run(3 * second)
	c.wantPassed(t, 1000)
}

func TestRuleReservesAreWithheld_TheOwnerLeavesRoomForDebtsInFlight(t *testing.T) {
	t.Parallel()
	w := apart(5)
	c := w.clientOf(w.Nodes[0], perHour(100))
	c.burst(10, w.Nodes[1:]...)
	c.burst(100, w.Nodes[0])
	w.Run(3 * second)
	c.wantPassed(t, 100)
}

func TestRuleConfirmAfterDebts_ADebtThatIsLostOrUnsentStillCounts(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		w := apart(2)
		c, healthy := w.clientOf(w.Nodes[0], perHour(100)), w.Delay
		if lost {
			w.Delay = func(_, _ *Node) time.Duration { return -1 }
			c.burst(1, w.Nodes[1])
			w.Delay = healthy
		}
		c.burst(100, w.Nodes[0])
		w.Run(roundTrip / 4)
		c.burst(20, w.Nodes[1])
		w.Run(3 * second)
		c.wantPassed(t, 100)
	}
}

// The costly request waits at the owner for the confirmation, so no other request can report the debt before that.
func TestRuleConfirmAfterDebts_ADebtBehindAWaitingRequestStillCounts(t *testing.T) {
	t.Parallel()
	w := apart(2)
	cheap := w.clientOf(w.Nodes[0], perHour(100))
	costly := *cheap
	costly.req.Cost = 60
	cheap.burst(30, w.Nodes[0])
	w.Run(second)
	costly.call(w.Nodes[1])
	w.Run(roundTrip / 4)
	cheap.burst(20, w.Nodes[1])
	w.Run(3 * second)
	if units := cheap.passed + 60*costly.passed; units > 100 || cheap.passed != 50 {
		failChecker(t, units, 100, "%d cheap and %d costly requests passed, want 50 and 0", cheap.passed, costly.passed)
	}
}

func TestRuleClosureIsKept_ASpentKeyGetsNoReserveLater(t *testing.T) {
	t.Parallel()
	for _, tableSize := range []int{1 << 20, 24} { // the second has no room for all closures
		w := NewWorld(1, 3)
		w.Slots = 32
		w.Delay = func(_, _ *Node) time.Duration { return roundTrip / 2 }
		w.startAll()
		w.Nodes[2].Core.Tune(replication.Tuning{MaxShards: tableSize, Wait: w.Tuning.Wait})
		w.Run(second)
		var keys []*client
		for i := range 30 {
			keys = append(keys, w.clientOf(w.Nodes[0], count.Rule{Kind: count.Kind(i % 2), Limit: 60, Period: time.Minute}))
			keys[i].burst(70, w.Nodes[0])
		}
		w.Run(50 * second)
		callEach(w, keys, 2, 5)
		for _, c := range keys {
			c.wantPassed(t, 60)
		}
	}
}

func TestASlidingWindowStaysExactThroughManyPeriods(t *testing.T) {
	t.Parallel()
	const period = 10 * second
	w := apart(3)
	c := w.client(count.Rule{Kind: count.Sliding, Limit: 60, Period: period})
	for range 40 {
		c.burst(w.Rand.IntN(25), w.Nodes[w.Rand.IntN(3):]...)
		w.Run(time.Duration(w.Rand.IntN(4000)) * ms)
	}
	for _, at := range c.times {
		if got := c.within(at, at+period-roundTrip); got > 60 {
			t.Fatalf("%d passed in the period from %v", got, at)
		}
	}
}

func TestRuleListBeforeReserves_AStartingNodeHasNoReserveOfASpentKey(t *testing.T) {
	t.Parallel()
	for name, restarting := range map[string][]int{"one node": {2}, "all nodes": {0, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			w := apart(3)
			keys := w.clients(20, perHour(60))
			callEach(w, keys, 0, 70)
			for _, i := range restarting {
				w.Nodes[i].Stop(true)
			}
			w.Run(6 * second)
			for _, i := range restarting {
				w.Nodes[i].Start()
			}
			w.Run(6 * second)
			callEach(w, keys, 2, 5)
			for _, c := range keys {
				c.wantPassed(t, 60)
			}
		})
	}
}

func TestRuleLeaseTakesRoom_ALeaseAndAFullBucketAreNoMoreThanTheBurst(t *testing.T) {
	t.Parallel()
	w := smallWorld(2)
	c := w.clientOf(w.Nodes[0], count.Rule{Kind: count.Bucket, Limit: 6000, Burst: 1000, Period: time.Minute})
	for range 10 {
		c.burst(2, w.Nodes[1])
		w.Run(ms)
	}
	w.Run(800 * ms)
	before := c.passed
	c.burst(1000, w.Nodes...)
	w.Run(5 * ms)
	if got := c.passed - before; got > 1001 || got < 990 {
		failChecker(t, got, 1000, "%d passed at once, want the burst", got)
	}
}

func TestACalmKeyNeverWaitsAndAPageOnlyOnce(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{5, 22} {
		w := apart(nodes)
		calm, pages := w.clients(nodes, perMinute(100)), w.clients(nodes, perMinute(100))
		for i, n := range w.Nodes {
			for k := range 10 {
				w.After(time.Duration(k)*second, func() { calm[i].call(n) })
			}
			for k := range 20 {
				w.After(time.Duration(k*i)*ms/4, func() { pages[i].call(n) })
			}
		}
		w.Run(11 * second)
		for i := range nodes {
			calm[i].want(t, 10, 0)
			pages[i].want(t, 20, 0)
			if calm[i].waited > 0 || pages[i].slowest > roundTrip+ms {
				t.Errorf("%d nodes: %d calm requests have waited, and a page for %v", nodes, calm[i].waited, pages[i].slowest)
			}
		}
	}
}

func TestAPausedHolderDelaysOnlyTheRequestsThatNeedItsReserve(t *testing.T) {
	t.Parallel()
	w := apart(5)
	c := w.clientOf(w.Nodes[0], perHour(100))
	w.Nodes[4].Pause(second)
	c.burst(100, w.Nodes[0])
	w.Run(2 * roundTrip)
	c.wantPassed(t, 90)
	w.Run(2 * second)
	c.burst(100, w.Nodes[0])
	w.Run(second)
	c.wantPassed(t, 100)
}

// impatient sends a request whose caller waits for 20 ms.
func (c *client) impatient(n *Node, asCommand bool) {
	record := func(ok bool) {
		if ok {
			c.passed++
		} else {
			c.refused++
		}
	}
	n.With(func(core *replication.Core, now int64) {
		var giveUp func(now int64)
		if asCommand {
			call := c.takeCall(record)
			core.Submit(now, call)
			giveUp = func(now int64) { core.GiveUp(now, call) }
		} else if v, decided := core.Take(now, &c.req); decided {
			record(v.OK)
			return
		} else {
			waiter := &replication.Waiter{Done: func(v replication.Verdict) { record(v.OK) }}
			core.Wait(now, &c.req, waiter)
			giveUp = func(now int64) { core.Timeout(now, c.req.ID, waiter) }
		}
		c.w.After(20*ms, func() { n.With(func(_ *replication.Core, now int64) { giveUp(now) }) })
	})
}

func (c *client) takeCall(done func(ok bool)) *replication.Call {
	part := wire.Part{ID: c.req.ID, Rule: c.req.Rule, Cost: c.req.Cost}
	return &replication.Call{Command: commandOn(wire.Take, part, 0), Done: func(r *wire.Result) { done(r != nil && r.OK) }}
}

func TestRuleTimeoutGetsAPart_ShortDeadlinesCostOneRequestForEachNode(t *testing.T) {
	t.Parallel()
	for _, asCommand := range []bool{false, true} {
		w := apart(5)
		flooded, calm := w.clientOf(w.Nodes[0], perHour(5)), w.clientOf(w.Nodes[0], perHour(100))
		for i := range 90 {
			for _, n := range w.Nodes {
				w.After(time.Duration(i/10)*second, func() { flooded.impatient(n, asCommand) })
			}
			w.After(time.Duration(i)*250*ms, func() { calm.impatient(w.Nodes[1], asCommand) })
		}
		w.Run(25 * second)
		calm.want(t, 90, 0)
		if flooded.passed > 5+4 {
			failChecker(t, flooded.passed, 9, "%d passed of 5, as commands: %t", flooded.passed, asCommand)
		}
		if s := w.Nodes[1].Core.Stats(); s.Impatient == 0 || s.Deadline != 20*ms || s.RoundTrip != roundTrip {
			t.Errorf("the node reports %d deadlines of %v, below %v", s.Impatient, s.Deadline, s.RoundTrip)
		}
	}
}
