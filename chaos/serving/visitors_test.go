package serving

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/base/tier/recorded"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/service"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// site describes a cluster whose visitors send 30 % of its limit, spread over the nodes by Zipf's law.
type site struct {
	delay  [][]int64
	limit  int64
	pages  []visitors.Page
	floods string // "none", "one" or "all" of the nodes
	// By default, the flood has the lower of two classes. Otherwise there is one class, and the flood
	// is at a node without visitors or, with fair, belongs to another tenant.
	oneClass, fair bool
	tenants        int           // among the visitors of a fair class; 10 by default
	wait           time.Duration // of each request; a second by default
	lossPPM        int64         // of the packets between nodes
}

func nearby(nodes int) [][]int64 {
	return engine.Matrix(nodes, func(int, int) int64 { return int64(time.Millisecond) })
}

func (s site) trial(seed uint64, span time.Duration) service.Trial {
	seed = recorded.Seed(seed)
	t := service.Trial{Setup: engine.DefaultSetup(seed, s.limit, s.delay), Span: span}
	nodes, visitor, flood := visitors.Zipf(len(s.delay)), engine.Request{Cost: 1, Wait: s.wait}, engine.Request{Class: 1, Cost: 1, Wait: s.wait}
	t.Prepare = func(w *engine.World) { w.Net.Loss = s.lossPPM }
	flooded := len(nodes) / 2
	switch {
	case s.fair:
		t.Setup.Classes = 1
		flood.Class = 0
		flood.Tenant = "flood"
		t.Setup.Amend = func(d *epoch.Document) {
			d.Budgets[0].Tenants = []epoch.Tenants{{Class: "c0", Keys: 1024, Fair: &epoch.Fair{}}}
		}
	case s.oneClass:
		t.Setup.Classes = 1
		flood.Class = 0
		nodes[flooded] = 0
	}
	traffic := visitors.Traffic{Pages: s.pages, Rate: 0.3 * float64(s.limit), Nodes: nodes}
	for i, v := range traffic.Visits(seed, span) {
		if s.fair {
			visitor.Tenant = fmt.Sprint("visitor", i%cmp.Or(s.tenants, 10))
		}
		t.Groups = append(t.Groups, service.Group{Request: visitor, Visits: []visitors.Visit{v}})
	}
	for i := range nodes {
		if s.floods == "all" {
			t.Streams = append(t.Streams, service.Stream{Request: flood, Node: i, Rate: 5 * float64(s.limit) / float64(len(nodes))})
		} else if s.floods == "one" && i == flooded {
			t.Streams = append(t.Streams, service.Stream{Request: flood, Node: i, Rate: 3 * float64(s.limit)})
		}
	}
	return t
}

// outcome is the sum of the results of several seeds.
type outcome struct {
	visitors, flood visitors.Tally
	usedPercent     float64
}

func (s site) run(t *testing.T, runs uint64, run func(service.Trial) (service.Result, error)) (o outcome) {
	t.Helper()
	for seed := range runs {
		r, err := run(s.trial(1+seed, 30*time.Second))
		if err != nil {
			t.Fatalf("seed %d: %v", recorded.Seed(1+seed), err)
		}
		o.visitors.Add(sumOf(r.Groups))
		for i := range r.Streams {
			o.flood.Add(&r.Streams[i])
		}
		o.usedPercent += 100 * r.Used / float64(runs)
	}
	return o
}

// compare runs the site on its cluster and on the central limiter, and records both outcomes.
func (s site) compare(t *testing.T, runs uint64) (cluster outcome, central visitors.Tally) {
	t.Helper()
	cluster = s.run(t, runs, func(trial service.Trial) (service.Result, error) {
		central.Add(sumOf(trial.RunCentral().Groups))
		return trial.Run()
	})
	recorded.Figures(t, "%s, %.1f %% of the limit used; centrally %d whole", &cluster.visitors, cluster.usedPercent, central.Whole)
	return cluster, central
}

// lostPoints returns by how many points the cluster's percentage of whole pages is below the central
// limiter's. The difference varies less over seeds than the percentage, because a crowd that exceeds
// the budget breaks pages in both.
func (s site) lostPoints(cluster outcome, central visitors.Tally) float64 {
	// The central limiter breaks a page that shares a flood's bucket, or exceeds one tenant's part of it.
	// The cluster should serve those too.
	if s.oneClass || s.fair {
		return 100 - cluster.visitors.WholePercent()
	}
	return central.WholePercent() - cluster.visitors.WholePercent()
}

func TestPagesArriveWholeAsAtACentralLimiter(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name    string
		site    site
		lostMax float64 // without fetching, each case loses over 40 points
	}{
		{"no flood", site{floods: "none"}, 3},                                      // seen: 0
		{"a lower class floods one node", site{floods: "one"}, 8},                  // seen: 1.0 to 2.4
		{"a lower class floods all nodes", site{floods: "all"}, 8},                 // seen: 1.2 to 2.6
		{"the only class floods one node", site{floods: "one", oneClass: true}, 8}, // seen: 1.6 to 2.0
		{"another tenant floods one node", site{floods: "one", fair: true}, 4},     // seen: up to 0.2
		{"another tenant floods every node", site{floods: "all", fair: true}, 4},   // seen: up to 0.6
	}
	for _, c := range tier.Pick(cases[:2], cases, cases) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := c.site
			s.delay = nearby(7)
			s.limit = 200
			s.pages = visitors.Typical()
			got, central := s.compare(t, tier.Pick[uint64](1, 9, 9))
			// One seed has about 55 pages, and a single crowd can break several of them.
			atMost(t, "points of whole pages lost", s.lostPoints(got, central), tier.Pick(30, c.lostMax, c.lostMax))
			if s.floods != "none" {
				atLeast(t, "percent of the limit used", got.usedPercent, 90) // seen: from 94
			}
		})
	}
}

// The flood asks the peers for their overflow all the time. That must not delay the page's fetch.
func TestAPageAtAFloodedNodeGetsThePeersTokensAtOnce(t *testing.T) {
	t.Parallel()
	var pages visitors.Tally
	for offset := time.Duration(0); offset < 200*time.Millisecond; offset += 25 * time.Millisecond {
		s := site{delay: nearby(5), limit: 200, pages: visitors.Typical(), floods: "one"}
		trial := s.trial(1, 4*time.Second)
		visit := visitors.Visit{At: 2*time.Second + offset, Node: trial.Streams[0].Node, Page: visitors.Even(30, time.Millisecond)}
		trial.Groups = []service.Group{{Request: engine.Request{Cost: 1}, Visits: []visitors.Visit{visit}}}
		// A little traffic keeps some rate at each peer, so that its bucket may overflow.
		for node := range s.delay {
			trial.Streams = append(trial.Streams, service.Stream{Request: engine.Request{Class: 1, Cost: 1}, Node: node, Rate: 2})
		}
		got, err := trial.Run()
		if err != nil {
			t.Fatal(err)
		}
		pages.Add(&got.Groups[0])
	}
	recorded.Figures(t, "%s, the longest %s", &pages, pages.Wait(100).Round(time.Millisecond))
	atLeast(t, "percent of the pages whole", pages.WholePercent(), 100) // invariant: the peers store enough
	atMost(t, "longest wait, ms", 1000*pages.Wait(100).Seconds(), 60)   // seen: up to 25; a delayed fetch takes up to 200
}

// Nobody can use a rate while it moves between nodes, so steady traffic should move little of it.
func TestSteadyTrafficAtQuietNodesLeavesTheRestOfTheLimitToAFlood(t *testing.T) {
	t.Parallel()
	const limit, nodes = 700, 3
	distant := engine.Matrix(nodes, func(i, j int) int64 { return int64(i+j) * int64(55*time.Millisecond) })
	got := site{delay: distant, limit: limit, pages: visitors.Typical()}.run(t, seeds(3), func(trial service.Trial) (service.Result, error) {
		trial.Groups, trial.Streams = nil, []service.Stream{{Request: engine.Request{Class: 1, Cost: 1}, Rate: limit}}
		for i := range 2 * nodes {
			trial.Streams = append(trial.Streams, service.Stream{Request: engine.Request{Class: i % 2, Cost: 1}, Node: i / 2, Rate: 0.3 * limit / nodes})
		}
		return trial.Run()
	})
	recorded.Figures(t, "%.1f %% of the limit used", got.usedPercent)
	atLeast(t, "percent of the limit used", got.usedPercent, 97.5) // seen: 98.7 to 99.0
}

// Nodes with quotas size their buckets by their rate. The engine checks after every
// event that all buckets together hold at most one burst.
func TestRuleCapacityWithRate_ALoanToANodeThatSizesByRateTakesItsBucketAlong(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(5), limit: 1000, pages: visitors.Typical(), floods: "one"}
	trial := s.trial(1, 10*time.Second)
	trial.Prepare = func(w *engine.World) {
		w.Hosts[trial.Streams[0].Node].Configure = func(c *core.Config) { c.SizesByRate = true }
	}
	if _, err := trial.Run(); err != nil {
		t.Errorf(`checker "buckets" objects at a peak of 1000000 ppm: %v`, err)
	}
}
