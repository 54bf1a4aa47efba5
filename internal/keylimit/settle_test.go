package keylimit_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

func perMonth(units int64) policy.Limit {
	return policy.Limit{Name: "spend", Default: policy.Allowed{Amounts: []policy.Amount{{Units: units, Calendar: calendar.Month}}}}
}

// duringEachPause pauses each node for less and for more time than its peers need to replace it.
func duringEachPause(t *testing.T, test func(c threeNodes, paused int, pause time.Duration)) {
	for run := range 6 {
		paused, pause := run%3, []time.Duration{500 * time.Millisecond, 3 * time.Second}[run/3]
		t.Run(fmt.Sprintf("node=%d/%v", paused, pause), func(t *testing.T) {
			onThree(t, []policy.Limit{perMonth(100_000)}, func(c threeNodes) { test(c, paused, pause) })
		})
	}
}

func (c threeNodes) estimates(n int, node int, cost int64) (holds []keylimit.Hold) {
	for range n {
		charges, ok := c.decide(node, cost, time.Minute)
		c.wantOpen(ok, nil)
		holds = append(holds, keylimit.HoldOf(charges))
	}
	return holds
}

func TestASettlementThatIsRetriedDuringAPauseCountsOnce(t *testing.T) {
	for _, cost := range []int64{10, 1000} {
		duringEachPause(t, func(c threeNodes, paused int, pause time.Duration) {
			holds := c.estimates(20, 0, 100)
			time.Sleep(time.Second)
			c.members[paused].Pause(pause)
			var all sync.WaitGroup
			for _, h := range holds[:10] {
				for node := range 2 {
					all.Go(func() { c.at(paused+node).Settle(c.Context(), h, cost) })
				}
			}
			time.Sleep(pause)
			for i, h := range holds[10:] { // the paused node has not received the other settlements yet
				all.Go(func() { c.at(i).Settle(c.Context(), h, cost) })
			}
			all.Wait()
			time.Sleep(2 * time.Second)
			c.wantRemaining(100_000 - 20*cost)
		})
	}
}

func TestAnEstimateThatIsRetriedDuringAPauseCountsOnce(t *testing.T) {
	duringEachPause(t, func(c threeNodes, paused int, pause time.Duration) {
		c.estimates(1, 0, 100)
		c.members[paused].Pause(pause)
		var all sync.WaitGroup
		for i := range 10 {
			all.Go(func() {
				c.wantOpen(c.at(paused+1).Settle(c.Context(), c.estimates(1, paused+1+i%2, 100)[0], 10))
			})
		}
		all.Wait()
		time.Sleep(pause + 2*time.Second)
		c.wantRemaining(100_000 - 100 - 10*10)
	})
}

func TestACostThatBothSidesOfAPartitionSettleCountsOnce(t *testing.T) {
	for run := range 6 {
		cutOff, cost := run%3, []int64{10, 1000}[run/3]
		onThree(t, []policy.Limit{perMonth(100_000)}, func(c threeNodes) {
			h := c.estimates(1, 0, 100)[0]
			charges, _ := c.decide(0, 1, 0)
			job := c.at(0).BookEstimates(c.Context(), charges, 100)
			time.Sleep(time.Second)
			c.members[cutOff].Kill()
			time.Sleep(3 * time.Second)
			c.estimates(1, cutOff+1, 500) // a second shard, which the majority prefers for the job's refund
			for node := range 3 {
				c.at(node).Settle(c.Context(), h, cost)
				c.at(node).CorrectEstimates(c.Context(), "batch_1", job, time.Minute, cost)
			}
			c.members[cutOff].Reconnect()
			time.Sleep(3 * time.Second)
			c.at(0).CorrectEstimates(c.Context(), "batch_1", job, time.Minute, cost)
			c.wantRemaining(100_000 - 500 - 2*cost)
		})
	}
}

func TestACostAboveAMonthlyLimitCountsInItsOwnMonth(t *testing.T) {
	node := keylimittest.New(t, true, perMonth(10))
	l := node.Limits()
	charges := chargesOf(l, "alice", 1, time.Minute)
	l.Decide(t.Context(), charges)
	if open, err := l.Settle(t.Context(), keylimit.HoldOf(charges), 30); !open || err != nil {
		t.Fatalf("open: %v, error: %v", open, err)
	}
	node.Advance(11 * 24 * time.Hour)
	if charges = chargesOf(l, "alice", 10, 0); !l.Decide(t.Context(), charges) {
		t.Errorf("the next month begins with %d of 10 left", charges[0].Remaining)
	}
}

func TestARefundCountsAtAnOwnerThatHasNoCopyOfTheChargeYet(t *testing.T) {
	for run := range 12 {
		owner, replica, ttl := run%3, (run+1+run/3%2)%3, time.Duration(run/6)*time.Minute
		onThree(t, []policy.Limit{perMonth(100_000)}, func(c threeNodes) {
			c.members[owner].Kill()
			time.Sleep(2 * time.Second)
			frontend := 3 - owner - replica
			charges, ok := c.decide(frontend, 100, ttl)
			c.wantOpen(ok, nil)
			c.members[replica].LosePacketsTo(c.members[owner])
			c.members[owner].Reconnect()
			time.Sleep(2 * time.Second)
			c.at(frontend).Refund(charges)
			time.Sleep(time.Second)
			c.members[replica].LosePacketsTo(nil)
			time.Sleep(3 * time.Second)
			c.wantRemaining(100_000)
		})
	}
}

func (c threeNodes) settleAroundPause(paused int, pause time.Duration) {
	before := c.estimates(2, 0, 100)
	time.Sleep(time.Second)
	c.members[paused].Pause(pause)
	resumes := time.Now().Add(pause)
	for _, m := range c.members {
		m.LosePacketsTo(c.members[paused])
		time.AfterFunc(pause, func() { m.LosePacketsTo(nil) })
	}
	c.wantOpen(c.at(paused+1).Settle(c.Context(), before[0], 10))
	during := c.estimates(3, paused+1, 100)
	time.Sleep(time.Until(resumes))
	var all sync.WaitGroup
	all.Go(func() { c.wantOpen(c.at(paused).Settle(c.Context(), before[1], 20)) })
	all.Go(func() { c.wantOpen(c.at(paused).Settle(c.Context(), during[0], 1000)) })
	all.Go(func() { c.wantOpen(c.at(paused).Renew(c.Context(), during[1], time.Minute)) })
	time.Sleep(300 * time.Millisecond)
	c.wantOpen(c.at(paused+2).Settle(c.Context(), during[2], 30))
	all.Wait()
	time.Sleep(3 * time.Second)
	c.wantRemaining(100_000 - 10 - 20 - 1000 - 100 - 30)
}

// afterOwnersPause runs a test when the key's owner resumes, with a hold that has 140 ms left.
func afterOwnersPause(t *testing.T, test func(c threeNodes, owner int, h keylimit.Hold)) {
	runs := 0
	duringEachPause(t, func(c threeNodes, paused int, pause time.Duration) {
		charges, ok := c.decide(paused, 1, pause+150*time.Millisecond)
		c.wantOpen(ok, nil)
		if c.members[paused].Stats().AtOwner == 0 {
			return
		}
		runs++
		time.Sleep(10 * time.Millisecond)
		c.members[paused].Pause(pause)
		time.Sleep(pause)
		test(c, paused, keylimit.HoldOf(charges))
	})
	if runs == 0 {
		t.Error("no paused node owned the key")
	}
}

func TestAHoldThatExpiresSoonAfterAPauseIsRenewedInTime(t *testing.T) {
	afterOwnersPause(t, func(c threeNodes, owner int, h keylimit.Hold) {
		c.wantOpen(c.at(owner).Renew(c.Context(), h, time.Minute))
	})
}

func TestAHoldThatExpiresSoonAfterAPauseIsSettledInTime(t *testing.T) {
	afterOwnersPause(t, func(c threeNodes, owner int, h keylimit.Hold) {
		c.wantOpen(c.at(owner).Settle(c.Context(), h, 0))
		time.Sleep(time.Second)
		c.wantRemaining(100_000)
	})
}

func TestASlotIsFreedAtOnceAfterAPause(t *testing.T) {
	for paused := range 3 {
		onThree(t, fourAtOnce(), func(c threeNodes) {
			h := c.parallel(1, 1, time.Minute)[0]
			c.members[paused].Pause(time.Second)
			time.Sleep(time.Second)
			resumed := time.Now()
			c.wantOpen(c.at(paused).Settle(c.Context(), h, 0))
			if time.Since(resumed) > 100*time.Millisecond {
				c.Errorf("node %d took %v", paused, time.Since(resumed))
			}
		})
	}
}

// export returns the key's usage in this month, and whether that is exact.
func (c threeNodes) export() (used int64, exact bool) {
	var shards []replication.MonthShard
	exact = true
	id, month := c.charges(0, 1)[0].ID, c.at(0).MonthAt(time.Now()).Number()
	for _, m := range c.members {
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		unreported := m.Counter.ReportUsage(ctx)
		cancel()
		own, flags, _ := m.Counter.ReadMonth(month, []uint64{id})
		shards = append(shards, own...)
		exact = exact && unreported == 0 && flags&(replication.MonthLostCorrection|replication.MonthLostRefund) == 0
	}
	return replication.SumMonth(shards)[id], exact
}

func (c threeNodes) wantExactly(want int64) {
	c.Helper()
	if used, exact := c.export(); used != want || !exact {
		c.Errorf("the export has %d, exact: %v; want exactly %d", used, exact, want)
	}
}

func (c threeNodes) wantTruthful(want int64) {
	c.Helper()
	if used, exact := c.export(); used != want && exact {
		c.Errorf("the export has exactly %d, but the usage is %d", used, want)
	}
}
