//go:build slow

package keylimit_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The paused node receives nothing, as if its socket's buffer were full. The pauses end at different
// times between two heartbeats.
func TestHoldsAreRenewedAndSettledRightAfterAPause(t *testing.T) {
	hourly := policy.Limit{Name: "spend", Default: policy.Allowed{Amounts: []policy.Amount{{Units: 100_000, Period: time.Hour}}}}
	for period, limit := range map[string]policy.Limit{"hour": hourly, "month": perMonth(100_000)} {
		for run := range 24 {
			paused, pause := run%3, []time.Duration{500, 1300, 2000, 2550, 10_000, 10_070, 10_140, 40_000}[run/3]*time.Millisecond
			t.Run(fmt.Sprintf("%s/node=%d/%v", period, paused, pause), func(t *testing.T) {
				onThree(t, []policy.Limit{limit}, func(c threeNodes) { c.settleAroundPause(paused, pause) })
			})
		}
	}
}

func TestASettlementWaitsForLateCopiesOfItsHold(t *testing.T) {
	for _, cost := range []int64{10, 1000} {
		for _, late := range []time.Duration{900 * time.Millisecond, 10 * time.Second} {
			withLateCopies(t, late, func(c threeNodes, other int) func(int) {
				h := c.estimates(1, other, 100)[0]
				return func(node int) {
					c.at(node).Settle(c.Context(), h, cost)
					c.at(node).Settle(c.Context(), h, cost)
				}
			}, func(c threeNodes) { c.wantExactly(cost) })
		}
	}
}

func TestAnExportIsNotExactIfLateCopiesHaveLostACorrection(t *testing.T) {
	t.Run("a refund", func(t *testing.T) {
		withLateCopies(t, 5*time.Second, func(c threeNodes, other int) func(int) {
			c.estimates(1, other, 100)
			return func(node int) { c.at(node).RefundOnce(c.Context(), c.charges(node, 30), "") }
		}, func(c threeNodes) { c.wantTruthful(70) })
	})
	t.Run("a hold that expires", func(t *testing.T) {
		withLateCopies(t, 90*time.Second, func(c threeNodes, other int) func(int) {
			h := c.estimates(1, other, 100)[0]
			return func(node int) { c.at(node).Settle(c.Context(), h, 10) }
		}, func(c threeNodes) { c.wantTruthful(10) })
	})
}

func TestARefundOfMoreThanAKeyHasUsedLeavesTheExportExact(t *testing.T) {
	withLateCopies(t, 0, func(c threeNodes, _ int) func(int) {
		return func(node int) {
			c.at(node).RefundOnce(c.Context(), c.charges(node, 30), "")
			time.Sleep(3 * time.Second)
			c.estimates(1, node, 100)
		}
	}, func(c threeNodes) { c.wantExactly(100) })
}

// withLateCopies pauses each node in turn. Its peers serve the key meanwhile, and their packets reach it only
// some time after it has resumed. during returns what the node does as it resumes.
func withLateCopies(t *testing.T, late time.Duration, during func(c threeNodes, other int) func(node int), check func(c threeNodes)) {
	duringEachPause(t, func(c threeNodes, paused int, pause time.Duration) {
		for _, m := range c.members {
			m.Counter.ArchiveMonths([]policy.Limit{perMonth(1)}, calendar.Calendar{}, time.Now())
		}
		time.Sleep(2 * time.Minute)
		c.members[paused].Pause(pause)
		resumes := time.Now().Add(pause)
		for _, m := range c.members {
			m.LosePacketsTo(c.members[paused])
			time.AfterFunc(pause+late, func() { m.LosePacketsTo(nil) })
		}
		correct := during(c, paused+1)
		time.Sleep(time.Until(resumes))
		correct(paused)
		time.Sleep(late + 5*time.Second)
		check(c)
		time.Sleep(2 * time.Minute)
		check(c)
	})
}
