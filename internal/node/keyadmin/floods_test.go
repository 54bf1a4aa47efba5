package keyadmin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

const cleared, uncleared = 0, 1

func longestDomain() string { return "www" + strings.Repeat(".abcdefghi", 25) }

func siteLimit() policy.Limit {
	return policy.Limit{
		Name: "site", Per: []policy.Source{{From: policy.Host}}, Default: perMinute(300),
		Keys:    map[string]policy.Allowed{"shop.example": perMinute(6000), longestDomain(): perMinute(1)},
		Classes: []policy.Class{{Name: "cleared", Reserve: policy.Whole / 2, Matches: []policy.Match{{Cleared: new(true)}}}, {Name: "uncleared", Reserve: policy.Whole / 2}},
	}
}

// report records decisions of the limit site as a frontend would.
func (n *node) report(host string, class int, result keylimit.Result, requests int) {
	e := entryOf(n.limits, "site")
	key := e.Hash([]byte(host))
	for range requests {
		e.ReportClass(result, key, class)
		e.Report(result, key, []byte(host), false)
	}
}

// eachSecond calls f in the middle of every second, until stop is called.
func eachSecond(f func()) (stop func()) {
	done := make(chan struct{})
	go func() {
		for wait := time.Second / 2; ; wait = time.Second {
			select {
			case <-done:
				return
			case <-time.After(wait):
				f()
			}
		}
	}()
	return func() { close(done) }
}

func (c *cluster) floods(n *node) *api.Overload {
	c.t.Helper()
	got, err := n.MostRefused(c.t.Context(), "site", 1)
	c.want(err, nil)
	return got.Floods
}

func TestAFloodIsSummedByClassAndNodeIncludingNodesThatRefuseNothing(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		quiet := c.nodes["c"]
		c.want(*c.floods(a), "{30 3 [] []}")
		stop := eachSecond(func() {
			a.report("calm.example", uncleared, keylimit.Admitted, 4)
			a.report("small.example", uncleared, keylimit.Refused, 3)
			b.report("shop.example", uncleared, keylimit.Refused, 900)
			b.report("shop.example", uncleared, keylimit.Admitted, 70)
			b.report("shop.example", cleared, keylimit.Refused, 1)
			quiet.report("shop.example", cleared, keylimit.Admitted, 30)
		})
		time.Sleep(10 * time.Second)
		got := c.floods(a)
		c.want(len(got.List), 2)
		shop := got.List[0]
		c.want([]any{shop.Title, shop.Limit, shop.Rates, shop.Classes}, "[shop.example 100 {100 901} [{cleared {30 1}} {uncleared {70 900}}]]")
		c.want([]any{len(shop.Nodes), shop.Nodes[0].Name, shop.Nodes[0].Rates, shop.Nodes[1].Name, shop.Nodes[1].Rates}, "[2 b {70 901} c {30 0}]")
		c.want([]any{got.List[1].Title, got.List[1].Limit}, "[small.example 5]")

		c.locked(func() { c.noRPC = "c" })
		time.Sleep(10 * time.Second) // the open streams expire
		got = c.floods(a)
		c.want([]any{got.Nodes, got.Missing, got.List[0].Admitted}, "[2 [c] 70]")

		stop()
		time.Sleep(floodSpan + trafficStep)
		c.want(len(c.floods(a).List), 0)
	})
}

func TestInventedHostsDoNotGrowTheWatchedKeys(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		for round := range 20 {
			for i := range 50 {
				a.report(fmt.Sprint(round, ".", i, ".example"), uncleared, keylimit.Refused, 10+10*round)
			}
			time.Sleep(trafficStep)
		}
		watched := func() int {
			a.floods.mu.Lock()
			defer a.floods.mu.Unlock()
			return len(a.floods.watched)
		}
		c.want(watched(), maxWatched)
		time.Sleep(4 * time.Minute)
		c.want(watched(), 0)
	})
}

func TestTheLongestListedDomainIsNamedInFull(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		defer eachSecond(func() { b.report(longestDomain(), uncleared, keylimit.Refused, 1) })()
		time.Sleep(10 * time.Second)
		got, err := a.MostRefused(c.t.Context(), "site", 1)
		c.want([]any{err, got.Limits[0].Keys[0].Address, got.Floods.List[0].Title}, []any{nil, longestDomain(), longestDomain()})
	})
}

func TestCountingByClassAndKeyDoesNotAllocate(t *testing.T) {
	e := keylimit.NewLimits([]policy.Limit{siteLimit()}, keylimit.Environment{}).Entries[0]
	counts := &keylimit.KeyCounts{}
	e.Watch(keylimit.Watched{7: counts})
	if n := testing.AllocsPerRun(99, func() { e.ReportClass(keylimit.Admitted, keylimit.Key{ID: 7}, uncleared) }); n != 0 || counts[uncleared].Admitted.Load() != 100 {
		t.Errorf("%v allocations, and %d of 100 requests counted", n, counts[uncleared].Admitted.Load())
	}
}

func BenchmarkCountingAnAdmittedRequestInItsClass(b *testing.B) {
	e := keylimit.NewLimits([]policy.Limit{siteLimit()}, keylimit.Environment{}).Entries[0]
	watched, key := keylimit.Watched{}, uint64(1)
	for i := range uint64(maxWatched) {
		watched[i] = &keylimit.KeyCounts{}
	}
	e.Watch(watched)
	for b.Loop() {
		key = key*0x9e3779b97f4a7c15 + 1
		e.ReportClass(keylimit.Admitted, keylimit.Key{ID: key}, cleared)
	}
}
