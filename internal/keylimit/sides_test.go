package keylimit_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestARefusalNamesTheMissingNodesOnlyIfTheirPartsWouldAdmitTheRequest(t *testing.T) {
	for name, tc := range map[string]struct {
		limit       policy.Limit
		spentBefore int // of 9
		lacksParts  bool
		retry       time.Duration
	}{
		"a window":            {policy.Limit{}, 0, true, time.Second},
		"with holds":          {policy.Limit{CountStatus: []int{401}}, 0, true, time.Second},
		"with a ban":          {policy.Limit{Ban: 24 * time.Hour}, 0, true, time.Hour},
		"a bucket":            {policy.Limit{Burst: 9}, 0, true, 10 * time.Minute},
		"a bucket with a ban": {policy.Limit{Burst: 9, Ban: 24 * time.Hour}, 0, true, 10 * time.Minute},
		"a spent window":      {policy.Limit{}, 9, false, time.Hour},
		"a banned bucket":     {policy.Limit{Burst: 9, Ban: 24 * time.Hour}, 10, false, 24 * time.Hour},
	} {
		tc.limit.Default.Amounts = []policy.Amount{{Units: 9, Period: time.Hour}}
		onThree(t, []policy.Limit{tc.limit}, func(c threeNodes) {
			for range tc.spentBefore {
				c.decide(0, 1, 0)
			}
			time.Sleep(time.Second)
			c.members[2].Kill()
			time.Sleep(5 * time.Second)
			charges, ok := c.decide(0, 1, 0)
			for ; ok; charges, ok = c.decide(0, 1, 0) {
				if charges[0].Retry != 0 {
					c.Errorf("%s: an admitted request has a retry delay of %v", name, charges[0].Retry)
				}
			}
			got := &charges[0]
			isBanned := got.Cause == wire.Banned
			if got.LacksParts() != tc.lacksParts || got.Retry > tc.retry+time.Second || got.Retry < tc.retry*9/10 || isBanned != (tc.spentBefore > 9) {
				c.Errorf("%s: got %+v, and it lacks parts: %t", name, got.Verdict, got.LacksParts())
			}
		})
	}
}

func TestOnlyASideThatCountsARefusalTowardsABanPostponesItsRetry(t *testing.T) {
	for _, statuses := range [][]int{nil, {401}} {
		for dead, want := range map[int]time.Duration{1: time.Hour, 2: time.Second} {
			limit := policy.Limit{Ban: 24 * time.Hour, CountStatus: statuses}
			limit.Default.Amounts = []policy.Amount{{Units: 9, Period: time.Hour}}
			onThree(t, []policy.Limit{limit}, func(c threeNodes) {
				for _, m := range c.members[3-dead:] {
					m.Kill()
				}
				time.Sleep(5 * time.Second)
				ttl := time.Duration(len(statuses)) * time.Minute
				charges, ok := c.decide(0, 1, ttl)
				for ; ok; charges, ok = c.decide(0, 1, ttl) {
					if ttl > 0 {
						c.at(0).SettleStatus(c.Context(), keylimit.HoldOf(charges), 401)
					}
				}
				if got := &charges[0]; !got.LacksParts() || got.Retry < want*9/10 || got.Retry > want*11/10 {
					c.Errorf("%d dead, statuses %v: got %+v, want a retry in %v", dead, statuses, got.Verdict, want)
				}
			})
		}
	}
}
