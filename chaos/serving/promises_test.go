package serving

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/base/tier/recorded"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/service"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// These tests check the promises of docs/reference/guarantees.md about who is served, on random
// clusters whose files set only nodes, weights, a limit and classes. They know nothing about how the
// nodes allocate.

// randomSite is such a cluster, and the traffic that a test adds to it.
type randomSite struct {
	service.Trial
	random   *rand.Rand
	file     string
	limit    float64
	reserves []float64 // by class, requests per second
}

const serviceSpan = 20 * time.Second

// newRandomSite draws a cluster with the given number of classes. class is added to each of them.
func newRandomSite(t *testing.T, seed uint64, classes int, class string) *randomSite {
	seed = recorded.Seed(seed)
	r := rand.New(rand.NewPCG(seed, 52))
	nodes, limit := 2+r.IntN(7), []int64{200, 500, 2000}[r.IntN(3)]
	s := &randomSite{random: r, limit: float64(limit)}
	var file strings.Builder
	file.WriteString("cluster: {name: test}\ngossip: {listen: \"127.0.0.1:7946\", seeds: [\"127.0.0.1:7947\"]}\nnodes:\n")
	for i := range nodes {
		fmt.Fprintf(&file, "  - {name: n%02d, weight: %d}\n", i, 1+r.IntN(9))
	}
	fmt.Fprintf(&file, "budgets:\n  - name: b0\n    limit: %d/s\n    classes:\n", limit)
	for k, left := 0, 100; k < classes; k++ {
		percent := left
		if rest := classes - 1 - k; rest > 0 {
			percent = 10 + r.IntN(left-10*rest-9)
		}
		left, s.reserves = left-percent, append(s.reserves, s.limit*float64(percent)/100)
		fmt.Fprintf(&file, "      - {name: c%d, reserve: %d%%, %s}\n", k, percent, class)
	}
	s.file = file.String()
	cfg, err := config.Parse("subak.yaml", []byte(s.file))
	if err != nil {
		t.Fatal(err)
	}
	delay := nearby(nodes)
	if r.IntN(2) == 0 {
		delay = engine.CityDelays(nodes)
	}
	s.Setup, s.Span = engine.DefaultSetup(seed, limit, delay), serviceSpan
	s.Setup.Classes, s.Setup.Amend = classes, func(d *epoch.Document) { *d = *cfg.Document() }
	s.Prepare = func(w *engine.World) {
		for _, h := range w.Hosts {
			h.Configure = func(c *core.Config) { c.File = epoch.FileOf(cfg.Document()) }
		}
	}
	return s
}

// spread sends a rate to between one and all nodes, in random parts. It returns the range of the new
// streams.
func (s *randomSite) spread(r engine.Request, rate float64) (from, to int) {
	nodes := s.random.Perm(s.Setup.Nodes)[:1+s.random.IntN(s.Setup.Nodes)]
	parts, sum := make([]float64, len(nodes)), 0.0
	for i := range parts {
		parts[i] = 0.1 + s.random.Float64()
		sum += parts[i]
	}
	from, r.Cost = len(s.Streams), 1
	for i, node := range nodes {
		s.Streams = append(s.Streams, service.Stream{Request: r, Node: node, Rate: rate * parts[i] / sum})
	}
	return from, len(s.Streams)
}

func (s *randomSite) run(t *testing.T) service.Result {
	t.Helper()
	r, err := s.Run()
	t.Logf("%s%+v", s.file, s.Streams)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func sumOf(tallies []visitors.Tally) *visitors.Tally {
	var sum visitors.Tally
	for i := range tallies {
		sum.Add(&tallies[i])
	}
	return &sum
}

func eachSeed(t *testing.T, n uint64, test func(t *testing.T, seed uint64)) {
	t.Parallel()
	for seed := range tier.Pick(1, seeds(n), n) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			test(t, seed)
		})
	}
}

// "The class's demand is served up to its reserve", and capacity is not idle while others are refused.
func TestAClassWithinItsReserveIsServedWhateverTheOthersSend(t *testing.T) {
	eachSeed(t, 36, func(t *testing.T, seed uint64) {
		s := newRandomSite(t, seed, 2+int(seed%3), "")
		modest := s.random.IntN(len(s.reserves))
		// Requests arrive at random, so stay two standard deviations below the reserve.
		reserve := s.reserves[modest]
		from, to := s.spread(engine.Request{Class: modest}, min(reserve*(0.1+0.7*s.random.Float64()), reserve-2*math.Sqrt(reserve)))
		for k := range s.reserves {
			if k != modest {
				s.spread(engine.Request{Class: k}, s.limit*(1+s.random.Float64()))
			}
		}
		r := s.run(t)
		got := sumOf(r.Streams[from:to])
		recorded.Figures(t, "%d of %d requests served, %.1f %% of the limit used", got.Served, got.Requests, 100*r.Used)
		atLeast(t, "percent served", got.ServedPercent(), 99)   // seen: 100
		atLeast(t, "percent of the limit used", 100*r.Used, 90) // seen: from 95.9
	})
}

// The same promise for a class that asks for more: it gets at least its reserve.
func TestAClassBeyondItsReserveGetsThatReserve(t *testing.T) {
	eachSeed(t, 12, func(t *testing.T, seed uint64) {
		s := newRandomSite(t, 100+seed, 2+int(seed%3), "")
		var ranges [][2]int
		for k := range s.reserves {
			from, to := s.spread(engine.Request{Class: k}, s.limit*(1+s.random.Float64()))
			ranges = append(ranges, [2]int{from, to})
		}
		r := s.run(t)
		var percents []float64
		for k, in := range ranges {
			rate := float64(sumOf(r.Streams[in[0]:in[1]]).Served) / serviceSpan.Seconds()
			percents = append(percents, 100*rate/s.reserves[k])
		}
		recorded.Figures(t, "%.1f %% of the reserves served", percents)
		atLeast(t, "percent of a reserve served", slices.Min(percents), 90) // seen: from 97
	})
}

// Below the limit, nobody is refused, wherever the requests arrive and whatever their classes reserve.
func TestDemandBelowTheLimitIsServed(t *testing.T) {
	eachSeed(t, 18, func(t *testing.T, seed uint64) {
		s := newRandomSite(t, 200+seed, 1+int(seed%3), "")
		for k := range s.reserves {
			s.spread(engine.Request{Class: k}, s.limit*0.8/float64(len(s.reserves)))
		}
		got := sumOf(s.run(t).Streams)
		recorded.Figures(t, "%d of %d requests served", got.Served, got.Requests)
		atLeast(t, "percent served", got.ServedPercent(), 99.5) // seen: 100
	})
}

// A tenant of a fair class that asks for less than an equal share is served, and the others get equal
// shares, wherever their requests arrive.
func TestATenantWithinItsShareIsServedWhateverTheOthersSend(t *testing.T) {
	eachSeed(t, 18, func(t *testing.T, seed uint64) {
		s := newRandomSite(t, 300+seed, 1, "tenants: {fair: true}")
		others := 1 + s.random.IntN(3)
		from, to := s.spread(engine.Request{Tenant: "modest"}, s.limit/float64(1+others)*(0.1+0.6*s.random.Float64()))
		var heavy [][2]int
		for i := range others {
			from, to := s.spread(engine.Request{Tenant: fmt.Sprint("heavy", i)}, s.limit*(1+s.random.Float64()))
			heavy = append(heavy, [2]int{from, to})
		}
		r := s.run(t)
		share := float64(sumOf(r.Streams[to:]).Served) / float64(others)
		var unequal float64
		for _, in := range heavy {
			served := float64(sumOf(r.Streams[in[0]:in[1]]).Served)
			unequal = max(unequal, 100*math.Abs(served-share)/share)
		}
		got := sumOf(r.Streams[from:to])
		recorded.Figures(t, "%d of %d requests served, shares within %.1f %%, %.1f %% of the limit used", got.Served, got.Requests, unequal, 100*r.Used)
		atMost(t, "percent off an equal share", unequal, 10)    // seen: up to 1.8
		atLeast(t, "percent served", got.ServedPercent(), 97)   // seen: from 99.6
		atLeast(t, "percent of the limit used", 100*r.Used, 90) // seen: from 95.9
	})
}

// "Its base is unused until the node returns", and "each side can use the bases of its own nodes".
func TestTheReachableNodesServeTheSumOfTheirBases(t *testing.T) {
	eachSeed(t, 9, func(t *testing.T, seed uint64) {
		s := newRandomSite(t, 400+seed, 2, "")
		away, weights := s.Setup.Nodes-1, s.Setup.Document().Budgets[0].Spec.Weights
		var all int64
		for _, w := range weights {
			all += w
		}
		s.Streams = []service.Stream{{Request: engine.Request{Class: int(seed % 2), Cost: 1}, Node: s.random.IntN(away), Rate: 2 * s.limit}}
		configure := s.Prepare
		s.Prepare = func(w *engine.World) {
			configure(w)
			w.At(int64(4*time.Second), engine.Custom, func() {
				w.Net.Cut = func(from, to int) bool { return from == away || to == away }
				if seed%3 == 0 {
					w.Hosts[away].Kill()
				}
			})
		}
		used, bases := 100*s.run(t).Used, 100-100*float64(weights[away])/float64(all)
		recorded.Figures(t, "%.1f %% of the limit used, with %.1f %% of the bases", used, bases)
		atLeast(t, "percent of the bases used", 100*used/bases, 97)      // seen: from 100
		atMost(t, "points of the limit beyond the bases", used-bases, 5) // invariant: one burst is 5 % of the span
	})
}
