package keylimit_test

import (
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// delivery is long enough for an update to reach the owner and the replica.
const delivery = 5 * time.Millisecond

func monthly(units int64, strict bool) []policy.Limit {
	l := keylimittest.Limit(units)
	l.Strict, l.Default.Amounts[0] = strict, policy.Amount{Units: units, Calendar: calendar.Month}
	return []policy.Limit{l}
}

// atEachNode runs a test for the key's owner, its replica and the third node.
func atEachNode(t *testing.T, limits []policy.Limit, test func(c threeNodes, node int)) {
	for node := range 3 {
		onThree(t, limits, func(c threeNodes) { test(c, node) })
	}
}

func (c threeNodes) reserve(node int, prompt, estimate int64) *keylimit.Charge {
	charges := c.charges(node, estimate)
	charges[0].Reserve(prompt)
	c.at(node).Decide(c.Context(), charges)
	return &charges[0]
}

// wantFree checks that an estimate of so many units fits exactly, and why a larger one does not.
func (c threeNodes) wantFree(node int, units int64, cause wire.Cause) {
	c.Helper()
	time.Sleep(delivery)
	if ch := c.reserve(node, 1, units+1); ch.OK || ch.Cause != cause {
		c.Fatalf("%d units at node %d: got %+v, want cause %d", units+1, node, ch.Verdict, cause)
	}
	ch := c.reserve(node, 1, units)
	if !ch.OK {
		c.Fatalf("%d units at node %d: got %+v", units, node, ch.Verdict)
	}
	c.at(node).Refund([]keylimit.Charge{*ch})
}

func TestABurstThatEstimatesRefuseMayRetrySoon(t *testing.T) {
	for _, strict := range []bool{false, true} {
		onThree(t, monthly(2000, strict), func(c threeNodes) {
			var wg sync.WaitGroup
			calls := make([]*keylimit.Charge, 60)
			for i := range calls {
				wg.Go(func() { calls[i] = c.reserve(i, 10, 210) })
			}
			wg.Wait()
			for i, ch := range calls {
				if !ch.OK && (ch.Cause != wire.Held || ch.Retry != replication.HeldRetry) {
					c.Fatalf("strict %v: %+v", strict, ch.Verdict)
				}
				c.at(i).Correct(ch, 30)
			}
			c.wantFree(0, 2000-9*30, wire.Spent)
		})
	}
}

func TestACrashLeavesWhatWasBookedOrAllOfAStrictEstimate(t *testing.T) {
	for strict, kept := range map[bool]int64{false: 70, true: 500} {
		atEachNode(t, monthly(2000, strict), func(c threeNodes, node int) {
			c.decide(node, 100, 0) // an ordinary charge shares the count
			ch := c.reserve(node, 10, 500)
			for spent := int64(20); spent <= 70; spent += 10 {
				time.Sleep(keylimit.RenewInterval)
				c.at(node).Book(ch, spent)
			}
			c.wantFree(node+1, 1400, wire.Held)
			time.Sleep(delivery)
			c.members[node].Kill()
			time.Sleep(count.ReservationTTL + time.Second)
			left := 1900 - kept
			if !strict {
				left -= left / 3 // the dead node's part
			}
			c.wantFree(node+1, left, wire.Spent)
		})
	}
}

func TestCallsPassAndAreSettledWhileAnyNodeIsCutOff(t *testing.T) {
	atEachNode(t, monthly(2000, false), func(c threeNodes, node int) {
		before := c.reserve(node+1, 10, 100)
		time.Sleep(delivery)
		c.members[node].Kill()
		c.at(node+1).Correct(before, 40)
		after := c.reserve(node+1, 10, 100)
		c.at(node+1).Correct(after, 5)
		c.wantFree(node+1, 1955, wire.Spent)
		if !c.reserve(node, 10, 100).OK {
			c.Error("the node that is cut off refuses")
		}
	})
}

func TestAnExpiredReservationIsRestoredAndSettled(t *testing.T) {
	atEachNode(t, monthly(2000, false), func(c threeNodes, node int) {
		ch := c.reserve(node, 10, 500)
		time.Sleep(count.ReservationTTL + time.Second)
		c.wantFree(node, 1990, wire.Spent)
		c.at(node).Book(ch, 20)
		c.wantFree(node, 1500, wire.Held)
		time.Sleep(count.ReservationTTL + time.Second)
		c.at(node).Correct(ch, 600)
		c.wantFree(node, 1400, wire.Spent)
	})
}

func TestAMarginIsNotFreedBeforeItsCostIsCounted(t *testing.T) {
	atEachNode(t, monthly(2000, false), func(c threeNodes, node int) {
		first, second := c.reserve(node, 10, 1000), c.reserve(node, 10, 1000)
		c.at(node).Correct(first, 1000)
		c.at(node).Correct(second, 1000)
		if ch := c.reserve(node, 10, 500); ch.OK || ch.Cause != wire.Spent {
			c.Errorf("node %d: %+v", node, ch.Verdict)
		}
	})
}

func TestAReservationOutlastsTheMonth(t *testing.T) {
	n := keylimittest.New(t, true, monthly(2000, false)...)
	n.Advance(10*24*time.Hour - time.Second)
	l := n.Limits()
	call := chargesOf(l, "alice", 500, 0)
	call[0].Reserve(100)
	l.Decide(t.Context(), call)
	n.Advance(keylimit.RenewInterval)
	l.Book(&call[0], 130)
	n.Advance(keylimit.RenewInterval)
	l.Correct(&call[0], 150)
	look := chargesOf(l, "alice", 0, 0)
	l.Inspect(t.Context(), look)
	if look[0].Remaining != 1950 {
		t.Errorf("the new month has %d left, want it to pay only for the output", look[0].Remaining)
	}
}

func TestAnEstimateBeyondTheLastHoldIsChargedInFull(t *testing.T) {
	l := keylimittest.New(t, true, monthly(100_000, false)...).Limits()
	var call []keylimit.Charge
	for i := range count.MaxHolds + 1 {
		call = chargesOf(l, "alice", 10, 0)
		call[0].Reserve(1)
		if !l.Decide(t.Context(), call) || call[0].Reserved() != (i < count.MaxHolds) {
			t.Fatalf("call %d: %+v, reserved: %v", i, call[0].Verdict, call[0].Reserved())
		}
	}
	call = chargesOf(l, "alice", 0, 0)
	l.Inspect(t.Context(), call)
	if call[0].Remaining != 100_000-count.MaxHolds-10 {
		t.Errorf("%d are left", call[0].Remaining)
	}
}
