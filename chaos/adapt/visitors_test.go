//go:build slow

package main

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/tier/recorded"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// These tests run complete nodes, because the buckets and the classes decide when a request reaches
// the origin.

const (
	siteLimit, siteOriginRate, siteVisitorRate = 400, 200, 25
	// finding is the time that the nodes get to find the origin's rate.
	finding = 15 * time.Second
)

// site is a cluster with visitors and a flood, before an origin that has a token bucket of its own.
type site struct {
	nodes        int
	depth        time.Duration // of the origin's bucket
	classes      int
	visitorClass int
	floodClass   int
	floodsAll    bool
	floodsFirst  bool // the first visitor arrives after the origin's rate was found
}

func usualSite(nodes int) site {
	return site{nodes: nodes, depth: 250 * time.Millisecond, classes: 2, floodClass: 1}
}

// siteRun is a running site.
type siteRun struct {
	*engine.World
	site
	rate    float64 // that the origin accepts, in requests per second
	missing float64 // from the origin's bucket
	askedAt int64
	served  int
}

// startAdapting returns a running cluster whose budget has adapt.
func startAdapting(setup engine.Setup) *engine.World {
	setup.RequestInterval = time.Minute
	sizes := epoch.Sizes{"b0": {Adapt: epoch.Adapt{MinPPM: adapt.DefaultMin}}}
	w := engine.New(setup)
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File.Sizes = sizes }
	}
	w.Start()
	w.Run(time.Duration(setup.LeaseWait()) + 2*time.Second)
	return w
}

func (s site) start(seed uint64) *siteRun {
	seed = recorded.Seed(seed)
	setup := engine.DefaultSetup(seed, siteLimit, engine.CityDelays(s.nodes))
	setup.Classes = s.classes
	r := &siteRun{World: startAdapting(setup), site: s, rate: siteOriginRate}
	flooded := r.Hosts[s.nodes/2:][:1]
	if s.floodsAll {
		flooded = r.Hosts
	}
	for i, h := range flooded {
		r.flood(h, siteLimit/float64(len(flooded)), sim.NewRand(seed<<16+uint64(i)))
	}
	return r
}

func (r *siteRun) after(d time.Duration, do func()) { r.At(r.Now+int64(d), engine.Custom, do) }

func (r *siteRun) flood(h *engine.Host, rate float64, random sim.Rand) {
	uniform := float64(random.Uint64()>>11+1) / (1 << 53)
	gap := time.Duration(-math.Log(uniform) / rate * float64(time.Second)).Round(time.Microsecond)
	r.after(gap, func() {
		r.request(h, r.floodClass, func(bool, time.Duration) {})
		r.flood(h, rate, random)
	})
}

// request sends a request through a node to the origin, and reports the response as the proxy does.
func (r *siteRun) request(h *engine.Host, class int, done func(served bool, wait time.Duration)) {
	h.Serve(engine.Request{Class: class, Cost: 1}, func(admitted bool, wait time.Duration) {
		if !admitted {
			done(false, wait)
			return
		}
		origin := h.Budget("b0").Limiter.Origin()
		origin.Follow(1)
		out := adapt.Outcome{Verdict: adapt.Served, Latency: 20 * time.Millisecond, Class: class}
		if !r.accepts() {
			out.Verdict, out.OverQuota = adapt.Throttled, true
		}
		origin.Begin().End(out)
		done(out.Verdict == adapt.Served, wait)
	})
}

func (r *siteRun) accepts() bool {
	r.missing = max(r.missing-r.rate*time.Duration(r.Now-r.askedAt).Seconds(), 0)
	r.askedAt = r.Now
	if r.missing+1 > r.rate*r.depth.Seconds() {
		return false
	}
	r.missing++
	r.served++
	return true
}

// visit lets visitors load pages for span, and returns the percentage of the origin's rate in use.
func (r *siteRun) visit(seed uint64, span time.Duration, tally *visitors.Tally) (usedPercent float64) {
	traffic := visitors.Traffic{Pages: visitors.Typical(), Rate: siteVisitorRate, Nodes: visitors.Zipf(r.nodes)}
	for _, v := range traffic.Visits(recorded.Seed(seed), span) {
		page := tally.Begin(v.Page)
		for _, offset := range v.Page {
			r.after(v.At+offset, func() { r.request(r.Hosts[v.Node], r.visitorClass, page.End) })
		}
	}
	r.served = 0
	r.Run(span)
	return 100 * float64(r.served) / r.rate / span.Seconds()
}

// measure returns what the visitors got once the origin's rate was found, over several seeds.
func (s site) measure(t *testing.T) (pages visitors.Tally, usedPercent float64) {
	runs := max(*seeds, 3)
	if s.nodes == 1 { // such runs are cheap, and more pages leave less to chance
		runs = max(runs, 8)
	}
	for seed := range runs {
		r := s.start(seed + 1)
		if s.floodsFirst {
			r.Run(finding)
		} else {
			r.visit(seed+1000, finding, &visitors.Tally{})
		}
		usedPercent += r.visit(seed+1, 2*time.Minute, &pages) / float64(runs)
		r.CheckAdmissions()
		if r.Err() != nil {
			t.Fatalf("seed %d: %v", seed+1, r.Err())
		}
	}
	recorded.Figures(t, "%s, %.1f %% whole, %.1f %% of the origin's rate used", &pages, pages.WholePercent(), usedPercent)
	return pages, usedPercent
}

func TestPagesArriveWholeBesideAFloodAtAThrottlingOrigin(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		quick  []int // the cluster sizes that run if -seeds is not given
		change func(*site)
	}{
		{"usual", []int{1, 5}, func(*site) {}},
		{"a bucket of 1 s", []int{1}, func(s *site) { s.depth = time.Second }},
		{"a bucket of 5 s", []int{1}, func(s *site) { s.depth = 5 * time.Second }},
		{"the flood comes first", []int{1}, func(s *site) { s.depth, s.floodsFirst = time.Second, true }},
		{"all nodes flooded", []int{5}, func(s *site) { s.floodsAll = true }},
		{"first of three classes", []int{1}, func(s *site) { s.classes, s.floodClass = 3, 2 }},
		{"second of three classes", []int{1}, func(s *site) {
			s.classes = 3
			s.visitorClass = 1
			s.floodClass = 2
		}},
	} {
		sizes := c.quick
		if *seeds > 0 {
			sizes = []int{1, 5}
		}
		for _, nodes := range sizes {
			t.Run(fmt.Sprint(c.name, "/", nodes), func(t *testing.T) {
				t.Parallel()
				s := usualSite(nodes)
				c.change(&s)
				// Sets of seeds give 89 to 96 % of the pages, and 84 to 98 % of the rate.
				if pages, used := s.measure(t); pages.WholePercent() < 80 || used < 78 {
					t.Error("want 80 % of the pages whole, and 78 % of the origin's rate used")
				}
			})
		}
	}
}

func TestPagesThatExceedTheOriginsBucketDoNotKeepLoweringTheRate(t *testing.T) {
	t.Parallel()
	s := usualSite(1)
	s.depth = 100 * time.Millisecond
	if _, used := s.measure(t); used < 75 { // sets of seeds give 83 to 85 %
		t.Error("want 75 % of the origin's rate used")
	}
}

func TestTheLimitReturnsWithinAMinuteOfTheOriginsRecovery(t *testing.T) {
	t.Parallel()
	r := usualSite(1).start(1)
	r.visit(1, finding+10*time.Second, &visitors.Tally{})
	h := r.Hosts[0]
	if state, _ := h.Core.Adapting().State(h.Budget("b0")); state.Factor > adapt.One*47/100 {
		t.Fatalf("the factor %d leaves no headroom", state.Factor)
	}
	r.rate = 3 * siteLimit
	r.visit(2, time.Minute, &visitors.Tally{})
	if state, _ := h.Core.Adapting().State(h.Budget("b0")); state.Factor != adapt.One {
		t.Errorf("the node says %+v", state)
	}
}
