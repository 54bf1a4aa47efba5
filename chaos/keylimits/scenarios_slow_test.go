//go:build slow

package keylimits

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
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
	for _, c := range w.clients(4000, perHour(10)) { // these keys use all that the evictions have left them
		c.req.Cost = 9
		c.spread(1, second)
	}
	w.Run(2 * second)
	if s := w.Nodes[0].Core.Stats(); s.Shards > 2000 || s.Evicted == 0 {
		t.Errorf("the table has %d counter shards, and evicted %d", s.Shards, s.Evicted)
	}
	useUp(t, w, spent)
}

// A new key is taken to have used as much as an evicted one.
func TestRuleKeepSpent_AFloodOfSpentKeysLocksNobodyOut(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 1)
	w.Slots, w.Tuning.MaxShards = 8, 400
	w.startAll()
	for _, c := range w.clients(1000, perHour(10)) {
		c.burst(10, w.Nodes[0])
	}
	visitors := w.clients(100, perHour(10))
	callEach(w, visitors, 0, 2)
	for _, c := range visitors {
		if c.passed != 2 {
			failChecker(t, c.passed, 2, "a new key got %d of 2 requests", c.passed)
		}
	}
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
