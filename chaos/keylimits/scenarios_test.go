package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

func TestRuleRecallFirst_TokensAtAnotherNodeNeverCostAKeyItsLimit(t *testing.T) {
	t.Parallel()
	w := running(3)
	for _, c := range w.clients(30, perMinute(1000)) {
		for i := range 1000 {
			w.After(time.Duration(i)*100*time.Microsecond, func() { c.call(w.Nodes[i/334]) })
		}
		w.Run(second)
		c.want(t, 1000, 0)
	}
}

func TestAFloodAndAHotKeyCostFewPackets(t *testing.T) {
	t.Parallel()
	for _, rule := range []count.Rule{perMinute(5), {Limit: 2000, Period: second}} {
		w := running(3)
		c, before := w.client(rule), w.Packets
		c.spread(10_000, 10*second)
		w.Run(11 * second)
		t.Logf("%+v: %d packets, %d waits", rule, w.Packets-before, c.waited)
		if w.Packets-before > 1500 || c.waited > 300 {
			t.Error("too many for 10,000 requests")
		}
	}
}

func TestBucketsAndSlidingWindowsKeepTheirBounds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rule        count.Rule
		span        time.Duration
		most, least int // the most admissions allowed in any one interval, and the fewest required in the whole run
	}{
		{count.Rule{Kind: count.Sliding, Limit: 100, Period: 5 * second}, 5 * second, 100, 570},
		{count.Rule{Kind: count.Sliding, Limit: 5, Period: 5 * second}, 5 * second, 5, 30},
		{count.Rule{Kind: count.Bucket, Limit: 100, Burst: 20, Period: 5 * second}, second, 41, 615},
		{strictly(count.Rule{Kind: count.Bucket, Limit: 100, Burst: 20, Period: 5 * second}).Counted(), second, 40, 570},
	} {
		w := running(3)
		k := w.client(c.rule)
		k.spread(3000, 30*second)
		w.Run(31 * second)
		for i := c.most; i < len(k.times); i++ {
			if k.times[i]-k.times[i-c.most] < c.span {
				t.Fatalf("%+v: more than %d in %v, at %v", c.rule, c.most, c.span, k.times[i])
			}
		}
		if k.passed < c.least {
			t.Errorf("%+v: %d passed, want %d", c.rule, k.passed, c.least)
		}
	}
}

func TestRuleCarryDebt_CostsThatComeAfterwardsAreTakenFromLaterWindows(t *testing.T) {
	t.Parallel()
	for _, rule := range []count.Rule{{Limit: 1000, Period: second}, {Limit: 1000, Period: second, Strict: true}, {Kind: count.Bucket, Limit: 1000, Burst: 1000, Period: second}} {
		for _, cost := range []int64{50, 2000, 20_000} {
			w := running(3)
			c, used := w.client(rule), int64(0)
			c.req.Cost = 0
			for i := range 3000 {
				w.After(time.Duration(i)*20*time.Millisecond, func() {
					n := w.any()
					n.Request(c.req, func(v replication.Verdict, _ bool) {
						if v.OK {
							used += cost
							n.Correct(replication.Request{ID: c.req.ID, Rule: rule, Cost: cost}, v.Tag)
						}
					})
				})
			}
			w.Run(61 * second)
			if used > 61_000+cost || used < 55_000 {
				failChecker(t, int(used), 60_000, "%+v: calls of %d used %d in a minute", rule, cost, used)
			}
		}
	}
}

func TestRuleProcessOnce_LossAndRepeatsCostAKeyNothing(t *testing.T) {
	t.Parallel()
	w := running(3)
	w.DuplicateRate = 0.5
	w.Delay = func(_, _ *Node) time.Duration { return time.Duration(w.Rand.IntN(40)-1) * 50 * time.Microsecond }
	keys := append(w.clients(30, perMinute(20)), w.clients(10, strictly(perMinute(20)))...)
	for _, c := range keys {
		c.spread(30, 10*second)
	}
	w.Run(11 * second)
	for _, c := range keys {
		c.want(t, 20, 10)
	}
}

func TestRuleTokensExpire_ALateResponseAddsNothingToALaterPeriod(t *testing.T) {
	t.Parallel()
	w := running(3)
	rule := count.Rule{Kind: count.Sliding, Strict: true, Limit: 1, Period: second}
	for _, c := range w.clients(20, rule) {
		slow := w.Nodes[0]
		c.call(slow)
		slow.Pause(800 * time.Millisecond) // while its request to the owner is in flight
		w.Run(1100 * time.Millisecond)
		c.call(w.Nodes[1])
		w.Run(3 * second)
		if c.passed == 0 || c.passed == 2 && c.times[1]-c.times[0] < second {
			failChecker(t, c.passed, 1, "requests passed at %v", c.times)
		}
	}
}
