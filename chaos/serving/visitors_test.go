package serving

import (
	"cmp"
	"fmt"
	"testing"
	"time"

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
			t.Fatalf("seed %d: %v", 1+seed, err)
		}
		o.visitors.Add(sumOf(r.Groups))
		for i := range r.Streams {
			o.flood.Add(&r.Streams[i])
		}
		o.usedPercent += 100 * r.Used / float64(runs)
	}
	return o
}

// compare runs the site on its cluster and on the central limiter, and returns both outcomes.
func (s site) compare(t *testing.T, runs uint64) (cluster, central outcome) {
	t.Helper()
	cluster, central = s.run(t, runs, service.Trial.Run), s.run(t, runs, func(trial service.Trial) (service.Result, error) { return trial.RunCentral(), nil })
	t.Logf("cluster: %s, %.1f %% of the limit used", &cluster.visitors, cluster.usedPercent)
	t.Logf("central: %s, %.1f %% of the limit used", &central.visitors, central.usedPercent)
	return cluster, central
}

// The scorecard measures how much of the limit such clusters leave idle.
func TestVisitorsInTwentyTwoCitiesAreServedDuringAFlood(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit  int64
		served float64
		wait   time.Duration
	}{{100, 97, 800 * time.Millisecond}, {1000, 99.5, 50 * time.Millisecond}} {
		for _, floods := range []string{"none", "one", "all"} {
			t.Run(fmt.Sprint(c.limit, "/", floods), func(t *testing.T) {
				t.Parallel()
				s := site{delay: engine.CityDelays(22), limit: c.limit, pages: []visitors.Page{visitors.Even(20, 500*time.Millisecond)}, floods: floods}
				got, _ := s.compare(t, seeds(3))
				if got.visitors.ServedPercent() < c.served || got.visitors.Wait(95) >= c.wait {
					t.Errorf("want %v %% served, with a p95 wait under %s", c.served, c.wait)
				}
				if wait := got.flood.Wait(99); wait > 0 {
					t.Errorf("the flood's requests wait: p99 %s", wait)
				}
			})
		}
	}
}

func TestPagesArriveWholeAsAtOneNode(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]site{
		"no flood":                         {floods: "none"},
		"a lower class floods one node":    {floods: "one"},
		"a lower class floods all nodes":   {floods: "all"},
		"the only class floods one node":   {floods: "one", oneClass: true},
		"another tenant floods one node":   {floods: "one", fair: true},
		"another tenant floods every node": {floods: "all", fair: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.delay = nearby(7)
			s.limit = 200
			s.pages = visitors.Typical()
			got, central := s.compare(t, 9) // also in short mode, because three seeds have too few pages to resolve a percent
			if want := max(97, central.visitors.WholePercent()-2); got.visitors.WholePercent() < want {
				t.Errorf("want %.0f %% of the pages whole", want)
			}
			if s.floods != "none" && got.usedPercent < 90 {
				t.Error("want 90 % of the limit used")
			}
		})
	}
}

// The same tenants return to a quiet node, where they are then the most served.
func TestPagesOfTwoTenantsArriveWholeWhileAThirdFloods(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(5), limit: 400, pages: visitors.Typical(), floods: "one", fair: true, tenants: 2}
	got, central := s.compare(t, seeds(9))
	if want := max(99, central.visitors.WholePercent()); got.visitors.WholePercent() < want {
		t.Errorf("want %.1f %% of the pages whole", want)
	}
}

// A forward-auth check waits for 200 ms by default.
func TestPagesThatWaitFor200msArriveWholeAsAtOneNode(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(5), limit: 200, pages: visitors.Typical(), floods: "one", wait: 200 * time.Millisecond}
	got, central := s.compare(t, seeds(18))
	if want := central.visitors.WholePercent() - 8; got.visitors.WholePercent() < want {
		t.Errorf("want %.1f %% of the pages whole", want)
	}
}

func TestPagesArriveWholeAsAtOneNodeWhilePacketsAreLost(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(7), limit: 200, pages: visitors.Typical(), floods: "one", lossPPM: 50_000}
	got, central := s.compare(t, seeds(9))
	if want := central.visitors.WholePercent() - 2; got.visitors.WholePercent() < want {
		t.Errorf("want %.1f %% of the pages whole", want)
	}
}

// The flood asks the peers for their overflow all the time. That must not delay the page's fetch.
func TestAPageAtAFloodedNodeGetsThePeersTokensAtOnce(t *testing.T) {
	t.Parallel()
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
		if page := &got.Groups[0]; page.Whole != 1 || page.Wait(100) > 60*time.Millisecond {
			t.Errorf("at %s: %s, the longest wait %s", visit.At, page, page.Wait(100))
		}
	}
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
	t.Logf("%.1f %% of the limit used", got.usedPercent)
	if got.usedPercent < 97.5 {
		t.Error("want 97.5 %")
	}
}

// A cluster that starts during a flood has stored no tokens anywhere.
func TestPagesArriveAtAClusterThatStartedDuringAFlood(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(7), limit: 200, pages: visitors.Typical(), floods: "none"}
	got := s.run(t, seeds(6), func(trial service.Trial) (service.Result, error) {
		trial.Prepare = func(w *engine.World) { w.Hosts[3].Load[0][1] = 600_000 }
		return trial.Run()
	})
	t.Log(&got.visitors)
	if got.visitors.WholePercent() < 95 {
		t.Error("want 95 % of the pages whole")
	}
}

// Old nodes and those with quotas size their buckets by their rate. The engine checks after every
// event that all buckets together hold at most one burst.
func TestRuleCapacityWithRate_ALoanToAnOlderNodeTakesItsBucketAlong(t *testing.T) {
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
