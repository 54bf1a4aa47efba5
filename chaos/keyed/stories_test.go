package keyed

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keys/count"
	"github.com/subak-io/subak/internal/keys/homes"
)

const second = time.Second

func perMinute(n int64) count.Rule { return count.Rule{Limit: n, Period: time.Minute} }
func perHour(n int64) count.Rule   { return count.Rule{Limit: n, Period: time.Hour} }

func strictly(r count.Rule) count.Rule {
	r.Strict = true
	return r
}

func running(n int) *World {
	w := NewWorld(1, n)
	w.startAll()
	return w
}

func (w *World) startAll() {
	for _, n := range w.Nodes {
		n.Start()
	}
	w.Run(4 * second)
}

// client is one key, and what became of its requests.
type client struct {
	w                       *World
	req                     homes.Request
	passed, refused, waited int
	slowest                 time.Duration
	times                   []time.Duration
	last                    homes.Verdict
}

func (w *World) client(r count.Rule) *client {
	return &client{w: w, req: homes.Request{ID: w.NewID(), Rule: r, Cost: 1}}
}

func (w *World) clients(n int, r count.Rule) (all []*client) {
	for range n {
		all = append(all, w.client(r))
	}
	return all
}

func (c *client) call(n *Node) {
	asked := c.w.Now
	n.Request(c.req, func(v homes.Verdict, waited bool) {
		if c.last, c.slowest = v, max(c.slowest, c.w.Now-asked); waited {
			c.waited++
		}
		if v.OK {
			c.passed, c.times = c.passed+1, append(c.times, c.w.Now)
		} else {
			c.refused++
		}
	})
}

// any returns a node that a balancer would use.
func (w *World) any() *Node {
	for {
		if n := w.Nodes[w.Rand.IntN(len(w.Nodes))]; n.Core != nil && (n.Core.Ready() || n.Core.Left()) {
			return n
		}
	}
}

// spread sends n requests to any nodes, evenly over a time that begins now.
func (c *client) spread(n int, over time.Duration) {
	for i := range n {
		c.w.After(over*time.Duration(i)/time.Duration(n)+time.Duration(c.w.Rand.Int64N(int64(over)/int64(n)+1)), func() { c.call(c.w.any()) })
	}
}

func (c *client) want(t *testing.T, passed, refused int) {
	t.Helper()
	if c.passed != passed || c.refused != refused {
		t.Fatalf("%d passed and %d were refused under %+v, want %d and %d", c.passed, c.refused, c.req.Rule, passed, refused)
	}
}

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
			if w.Run(second); !everywhere.last.OK || everywhere.last.Remaining != rule.Limit-1 {
				t.Errorf("after the wait that it was told, the key gets %+v", everywhere.last)
			}
		}
	}
}

func TestRuleRecall_TokensAtAnotherNodeNeverCostAKeyItsLimit(t *testing.T) {
	t.Parallel()
	w := running(3)
	for _, c := range w.clients(30, perMinute(100)) {
		for i := range 100 {
			w.After(time.Duration(i)*time.Millisecond, func() { c.call(w.Nodes[i/34]) })
		}
		w.Run(second)
		c.want(t, 100, 0)
	}
}

func TestAFloodAndAHotKeyCostFewPackets(t *testing.T) {
	t.Parallel()
	for _, rule := range []count.Rule{perMinute(5), {Limit: 2000, Period: second}} {
		w := running(3)
		c, before := w.client(rule), w.Packets
		c.spread(10_000, 10*second)
		w.Run(11 * second)
		if t.Logf("%+v: %d packets, %d waits", rule, w.Packets-before, c.waited); w.Packets-before > 1500 || c.waited > 300 {
			t.Error("too many for 10,000 requests")
		}
	}
}

func TestBucketsAndSlidingWindowsKeepTheirBounds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rule        count.Rule
		span        time.Duration
		most, least int // in any span; in all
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

func TestRuleCopy_ACrashFreesNoSpentKeyAndRefusesNoOther(t *testing.T) {
	t.Parallel()
	for _, rule := range []count.Rule{perMinute(20), strictly(perMinute(20))} {
		w := running(3)
		spent, modest := w.clients(60, rule), w.clients(60, rule)
		for i := range spent {
			spent[i].spread(20, second)
			modest[i].spread(15, 5*second)
		}
		w.Run(2 * second)
		w.Nodes[1].Kill()
		for _, c := range spent {
			c.spread(20, 3*second)
		}
		w.Run(6 * second)
		for i, c := range modest {
			if spent[i].want(t, 20, 20); c.refused > 0 || c.slowest > 200*time.Millisecond {
				t.Fatalf("%+v: %d were refused below the limit, and one waited for %v", rule, c.refused, c.slowest)
			}
		}
	}
}

// useUp checks that each key has just the rest of its limit left.
func useUp(t *testing.T, w *World, keys []*client) {
	t.Helper()
	for _, c := range keys {
		if c.refused > 0 {
			t.Fatalf("%+v: %d were refused below the limit: %+v", c.req.Rule, c.refused, c.last)
		}
		c.spread(int(c.req.Rule.Limit)-c.passed+3, second)
	}
	w.Run(3 * second)
	for _, c := range keys {
		c.want(t, int(c.req.Rule.Limit), 3)
	}
}

func TestRuleHandOver_ADeployUnderLoadLosesNoCount(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]bool{"the same names": false, "new names": true} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(1, 6)
			w.SetMembers(w.Nodes[:3])
			for _, n := range w.Nodes[:3] {
				n.Start()
			}
			w.Run(4 * second)
			keys := append(w.clients(100, perHour(100)), w.clients(20, strictly(perHour(100)))...)
			for _, c := range keys {
				c.spread(60, 14*second)
			}
			w.Run(second)
			for i, n := range w.Nodes[:3] {
				if replace {
					w.Nodes[3+i].Start()
					w.SetMembers(w.Nodes[i : i+4])
					w.Run(2 * second)
				}
				n.Stop(false)
				if w.Run(second); replace {
					w.SetMembers(w.Nodes[i+1 : i+4])
				} else {
					n.Start()
				}
				w.Run(second)
			}
			w.Run(9 * second)
			useUp(t, w, keys)
		})
	}
}

func TestARestartOfAllNodesLosesNoCountOfAnHour(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := append(w.clients(100, perHour(30)), w.clients(20, strictly(perHour(30)))...)
	for _, c := range keys {
		c.spread(20, second/10)
	}
	w.Run(second / 9)
	for _, n := range w.Nodes {
		n.Stop(true)
	}
	w.Run(10 * second)
	w.startAll()
	useUp(t, w, keys)
}

func TestRuleOwnLot_TheSidesOfAPartitionAddUpAndFoldAgain(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys, locked := w.clients(50, perHour(90)), w.client(strictly(perHour(90)))
	for _, c := range keys {
		c.spread(10, second)
	}
	w.Run(3 * second)
	near := w.Delay
	w.Delay = func(from, to *Node) time.Duration {
		if (from.Index == 0) != (to.Index == 0) {
			return -1
		}
		return near(from, to)
	}
	w.Run(2 * second)
	alone := w.client(perHour(90))
	for range 40 {
		alone.call(w.Nodes[0])
	}
	locked.call(w.Nodes[0])
	locked.call(w.Nodes[1])
	for _, c := range keys {
		for i := range 15 {
			c.call(w.Nodes[i%3])
		}
	}
	w.Run(3 * second)
	alone.want(t, 30, 10)
	locked.want(t, 1, 1)
	w.Delay = near
	w.Run(2 * time.Minute)
	useUp(t, w, keys)
	lots := 0
	for _, n := range w.Nodes {
		lots += n.Core.Stats().Lots
	}
	if most := 4 * (len(keys) + 1); lots > most {
		t.Errorf("%d lots, want %d: for each key what it used and gave back, and a copy of both", lots, most)
	}
}

func TestRuleDebt_CostsThatComeAfterwardsAreTakenFromLaterWindows(t *testing.T) {
	t.Parallel()
	for _, rule := range []count.Rule{{Limit: 1000, Period: second}, {Limit: 1000, Period: second, Strict: true}, {Kind: count.Bucket, Limit: 1000, Burst: 1000, Period: second}} {
		for _, cost := range []int64{50, 2000, 20_000} {
			w := running(3)
			c, used := w.client(rule), int64(0)
			c.req.Cost = 0
			for i := range 3000 {
				w.After(time.Duration(i)*20*time.Millisecond, func() {
					n := w.any()
					n.Request(c.req, func(v homes.Verdict, _ bool) {
						if v.OK {
							used += cost
							n.Correct(homes.Request{ID: c.req.ID, Rule: rule, Cost: cost}, v.Tag)
						}
					})
				})
			}
			if w.Run(61 * second); used > 61_000+cost || used < 55_000 {
				t.Errorf("%+v: calls of %d used %d in a minute", rule, cost, used)
			}
		}
	}
}

func TestAFloodOfInventedKeysFreesNoSpentKey(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Tuning.Lots = 2000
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
	if s := w.Nodes[0].Core.Stats(); s.Lots > 2000 || s.Evicted == 0 {
		t.Errorf("the table has %d lots, and gave up %d", s.Lots, s.Evicted)
	}
	useUp(t, w, spent)
}

func TestInFarCitiesFewRequestsWaitAndNoKeyGainsInTheLongRun(t *testing.T) {
	t.Parallel()
	const cities, minutes = 22, 3
	w := NewWorld(1, cities)
	w.Delay = func(from, to *Node) time.Duration {
		d := max(from.Index-to.Index, to.Index-from.Index)
		return 5*time.Millisecond + 12*time.Millisecond*time.Duration(min(d, cities-d))
	}
	w.startAll()
	keys, zipf := w.clients(5000, perMinute(100)), rand.NewZipf(w.Rand, 1.1, 1, 4999)
	const requests = minutes * 60 * 250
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
		if waited, most = waited+c.waited, max(most, c.passed); c.passed+c.refused <= 100 {
			wronged += c.refused
		}
	}
	t.Logf("%.1f %% waited; the greediest key got %d", 100*float64(waited)/requests, most)
	if waited > requests/20 || most > 100*minutes+cities || most < 98*minutes || wronged > 0 {
		t.Errorf("that is outside the claim; %d were refused below the limit", wronged)
	}
}
