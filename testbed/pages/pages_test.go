//go:build pages

package pages

import (
	"flag"
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/visitors"
)

var (
	pagesFile = flag.String("pages", "", "a JSON file of recorded pages, to use instead of the made-up ones")
	mixed     = flag.String("mixed", "", "another release's executable for every second node, as during a rolling upgrade")
	seed      = flag.Uint64("seed", 1, "the seed of all arrivals")
)

// A flood runs alone during the warm-up, so that the quiet nodes have lent it their capacity before
// the first visitor arrives.
const (
	warmUp   = 3 * time.Second
	measured = 20 * time.Second
)

var warmUpPhase = load.Phase{Name: "warm-up", Length: warmUp}

// wholePercent is how many pages must arrive whole, in percent.
const wholePercent = 98

// sevenNodes has two classes, and each quiet node's part of the first is smaller than most pages.
var sevenNodes = setup{nodes: 7, limit: 200, budget: twoClasses, listener: byPath}

func TestPagesArriveWholeWhileALowerClassFloodsOneNode(t *testing.T) {
	got, one := sevenNodes.visitDuringAFlood(t)
	wantPagesAsAtOneNode(t, got, one)
	if pages := got.Pages(nil); pages.WholePercent() < wholePercent {
		t.Errorf("got %.0f %% of the pages whole, want %d %%", pages.WholePercent(), wholePercent)
	}
}

// This test has no threshold for pages. It measures what a listener gives up by never waiting.
func TestPagesWithoutWaiting(t *testing.T) {
	s := sevenNodes
	s.listener += ", wait: 0s"
	s.visitDuringAFlood(t)
}

// With one class and no tenants, nothing distinguishes the visitors from the flood but their node. One
// node therefore refuses both alike, and a cluster, in which each node has a guarantee, must do better.
func TestPagesArriveWholeAtQuietNodesWithOneClass(t *testing.T) {
	s := setup{nodes: 3, limit: 300, listener: "budget: origin"}
	all := s.visits(visitors.Traffic{Pages: []visitors.Page{visitors.Even(10, 10*time.Millisecond)}, Rate: 30, Nodes: []int{0, 1, 1}})
	cluster, single := s.start(t)
	got, _ := offer(t, cluster, single, func(at *site) []load.Stream {
		return append(at.visitors("first", all, s.nodes), at.steady("first", 0, 3*s.limit))
	})
	if pages := got.Pages(nil); pages.WholePercent() < wholePercent {
		t.Errorf("got %.0f %% of the pages whole, want %d %%", pages.WholePercent(), wholePercent)
	}
}

func TestPagesArriveWholeWhileAnotherTenantFloods(t *testing.T) {
	s := setup{nodes: 5, limit: 300, budget: "tenants: {fair: true}", listener: "budget: origin, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}"}
	tenants := []string{"acme", "globex"}
	byTenant := make([][]visitors.Visit, len(tenants))
	for i, v := range s.visits(visitors.Traffic{Pages: pages(t), Rate: 0.2 * float64(s.limit), Nodes: visitors.Zipf(s.nodes)}) {
		byTenant[i%len(tenants)] = append(byTenant[i%len(tenants)], v)
	}
	cluster, single := s.start(t)
	got, one := offer(t, cluster, single, func(at *site) []load.Stream {
		streams := ofTenant("greedy", at.steady("first", 0, 3*s.limit))
		for i, tenant := range tenants {
			streams = append(streams, ofTenant(tenant, at.visitors("first", byTenant[i], s.nodes)...)...)
		}
		return streams
	})
	wantPagesAsAtOneNode(t, got, one)
}

func TestAClassGetsItsReserveWhileAHigherClassFloodsAnotherNode(t *testing.T) {
	s := setup{nodes: 5, limit: 100, budget: twoClasses, listener: byPath}
	cluster, single := s.start(t)
	got, one := offer(t, cluster, single, func(at *site) []load.Stream {
		second := at.steady("second", 1, 35)
		second.Arrivals = load.Uniform
		return []load.Stream{second, at.steady("first", 0, 300)}
	})
	second, reference := got.Sum(0, 1, 1), one.Sum(0, 1, 1)
	t.Logf("the second class asked for %.1f/s and got %.1f/s; at one node it got %.1f/s", perSecond(second.Offered), perSecond(second.Admitted), perSecond(reference.Admitted))
	if 100*second.Admitted < 99*second.Offered {
		t.Errorf("got %d of the second class's %d requests, want 99 %%", second.Admitted, second.Offered)
	}
}

// visitDuringAFlood starts the sites, and sends visitors of the first class at 25 % of the limit,
// spread by Zipf's law. The second class floods the first node with three times the limit.
func (s setup) visitDuringAFlood(t *testing.T) (got, one load.Report) {
	t.Helper()
	cluster, single := s.start(t)
	return offer(t, cluster, single, s.visitorsAndFlood(t))
}

func (s setup) visitorsAndFlood(t *testing.T) func(*site) []load.Stream {
	all := s.visits(visitors.Traffic{Pages: pages(t), Rate: 0.25 * float64(s.limit), Nodes: visitors.Zipf(s.nodes)})
	return func(at *site) []load.Stream {
		return append(at.visitors("first", all, s.nodes), at.steady("second", 0, 3*s.limit))
	}
}

func pages(t *testing.T) []visitors.Page {
	t.Helper()
	if *pagesFile == "" {
		return visitors.Typical()
	}
	recorded, err := visitors.ReadFile(*pagesFile)
	must(t, err)
	return recorded
}

// visits returns the visits of the measured phase.
func (s setup) visits(traffic visitors.Traffic) []visitors.Visit {
	all := traffic.Visits(*seed, measured)
	for i := range all {
		all[i].At += warmUp
	}
	return all
}

// visitors returns a stream for each of the cluster's nodes that has visits.
func (s *site) visitors(class string, all []visitors.Visit, nodes int) (streams []load.Stream) {
	for node := range nodes {
		stream := load.NewClassStream(s.name, class, s.front(node))
		if stream.Visits = load.VisitsAt(all, node); len(stream.Visits) > 0 {
			streams = append(streams, stream)
		}
	}
	return streams
}

// steady returns a stream of single requests, from many clients.
func (s *site) steady(class string, node int, rate int64) load.Stream {
	stream := load.NewClassStream(s.name, class, s.front(node))
	stream.Rates = []float64{float64(rate), float64(rate)}
	stream.Conns = 64 // enough for requests that wait, and for a slow machine
	return stream
}

func ofTenant(name string, streams ...load.Stream) []load.Stream {
	for i := range streams {
		streams[i].Header = http.Header{"X-Tenant": {name}}
	}
	return streams
}

// offer sends the same arrivals to both sites, and logs the results. It fails the test if requests
// failed or there was no flood, because the run then shows nothing.
func offer(t *testing.T, cluster, one *site, streams func(*site) []load.Stream) (got, reference load.Report) {
	t.Helper()
	generators := map[*site]*load.Generator{}
	for _, s := range []*site{cluster, one} {
		phases := []load.Phase{warmUpPhase, {Name: "measured", Length: measured}}
		g, err := load.New(load.Config{Seed: *seed, Phases: phases, Streams: streams(s)})
		must(t, err)
		generators[s] = g
	}
	got, reference = atBoth(cluster, one, func(s *site) load.Report {
		_ = generators[s].Run(t.Context()) // fails only if the context ends
		return generators[s].Report()
	})
	cluster.review(t, got)
	one.review(t, reference)
	return got, reference
}

func (s *site) review(t *testing.T, r load.Report) {
	t.Helper()
	all := r.Sum(0, len(r.Streams), 1)
	t.Logf("%s: %.0f %% of the limit in use", s.name, s.percentOfLimit(all.Admitted))
	if pages := r.Pages(nil); pages.Pages > 0 {
		t.Logf("%s: %s; the visitors asked for %.0f %% of the limit", s.name, pages, s.percentOfLimit(uint64(pages.Requests)))
	}
	if len(all.Errors) > 0 || !flooded(all) {
		t.Errorf("%s: want a flood and no errors, got %d admitted, %d refused and the errors %v", s.name, all.Admitted, all.Refused, all.Errors)
	}
}

// flooded reports whether the nodes decided at least 1.2 times the requests that they admitted. A busy
// machine may not send all of a flood, but the flood must exceed the limit.
func flooded(all load.Cell) bool { return 5*all.Refused >= all.Admitted }

func wantPagesAsAtOneNode(t *testing.T, got, one load.Report) {
	t.Helper()
	pages, reference := got.Pages(nil), one.Pages(nil)
	if 2*reference.Whole <= reference.Pages {
		t.Errorf("one node served only %d of %d pages whole, so the comparison shows nothing", reference.Whole, reference.Pages)
	}
	if 100*pages.Whole < wholePercent*reference.Whole {
		t.Errorf("got %d pages whole, want %d %% of the %d at one node", pages.Whole, wholePercent, reference.Whole)
	}
}

// perSecond returns the rate of n requests in the measured phase.
func perSecond(n uint64) float64 { return float64(n) / measured.Seconds() }

// percentOfLimit returns which part of the limit n requests in the measured phase are.
func (s setup) percentOfLimit(n uint64) float64 {
	return 100 * float64(n) / measured.Seconds() / float64(s.limit)
}
