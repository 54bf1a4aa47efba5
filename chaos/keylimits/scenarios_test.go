package keylimits

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

func TestAGreedyKeyGetsExactlyItsLimit(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 2, 3, 10} {
		for _, rule := range []count.Rule{perMinute(100), strictly(perMinute(100)), perMinute(5), strictly(perMinute(5))} {
			w := running(nodes)
			everywhere, atOnce, atOne := w.client(rule), w.client(rule), w.client(rule)
			everywhere.spread(600, 2*second)
			atOnce.spread(600, 0)
			for i := range 600 {
				w.After(time.Duration(i)*time.Millisecond, func() { atOne.call(w.Nodes[0]) })
			}
			w.Run(3 * second)
			for _, c := range []*client{everywhere, atOnce, atOne} {
				c.want(t, int(rule.Limit), 600-int(rule.Limit))
			}
			w.Run(everywhere.times[0] + everywhere.last.Retry + 2*second - w.Now)
			everywhere.call(w.any())
			w.Run(second)
			if !everywhere.last.OK || everywhere.last.Remaining != rule.Limit-1 {
				t.Errorf("after its Retry-After, the key gets %+v", everywhere.last)
			}
		}
	}
}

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

func TestRuleKeepSpent_AFloodOfInventedKeysFreesNoSpentKey(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Tuning.MaxShards = 2000
	w.startAll()
	spent := w.clients(100, perHour(10))
	for _, c := range spent {
		c.spread(10, second)
	}
	w.Run(2 * second)
	for range 300 {
		for _, c := range w.clients(100, perHour(10)) {
			c.call(w.any())
		}
		w.Run(10 * time.Millisecond)
	}
	for _, c := range w.clients(4000, perHour(10)) { // these keys are as close to their limit as the exhausted ones
		c.req.Cost = 10
		c.spread(1, second)
	}
	w.Run(2 * second)
	if s := w.Nodes[0].Core.Stats(); s.Shards > 2000 || s.Evicted == 0 {
		t.Errorf("the table has %d counter shards, and evicted %d", s.Shards, s.Evicted)
	}
	useUp(t, w, spent)
}

func TestInFarCitiesFewRequestsWaitAndNoKeyGainsInTheLongRun(t *testing.T) {
	t.Parallel()
	const cities, minutes = 22, 2
	w := NewWorld(1, cities)
	w.Delay = func(from, to *Node) time.Duration {
		d := max(from.Index-to.Index, to.Index-from.Index)
		return 5*time.Millisecond + 12*time.Millisecond*time.Duration(min(d, cities-d))
	}
	w.startAll()
	keys, zipf := w.clients(5000, perMinute(100)), rand.NewZipf(w.Rand, 1.1, 1, 4999)
	const requests = minutes * 60 * 150
	for range requests {
		k := int(zipf.Uint64())
		at := w.Nodes[k%cities]
		if w.Rand.IntN(10) == 0 {
			at = w.any()
		}
		w.After(time.Duration(w.Rand.Int64N(int64(minutes*time.Minute))), func() { keys[k].call(at) })
	}
	w.Run(minutes*time.Minute + second)
	waited, most, wronged := 0, 0, 0
	for _, c := range keys {
		waited, most = waited+c.waited, max(most, c.passed)
		if c.passed+c.refused <= 100 {
			wronged += c.refused
		}
	}
	t.Logf("%.1f %% waited; the greediest key got %d", 100*float64(waited)/requests, most)
	if waited > requests/20 || most > 100*minutes+cities || most < 98*minutes || wronged > 0 {
		t.Errorf("that is outside the claim; %d were refused below the limit", wronged)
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
