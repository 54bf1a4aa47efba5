package demo

import (
	"cmp"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/load"
)

// Indexes of the demo's two traffic classes, named confirmed and uncleared, in order of priority.
// Both the nodes and the origin take the class from the first segment of the URL path.
const (
	confirmed = iota
	uncleared
)

type classPlan struct {
	name    string
	percent int64 // the class's reservation, in percent of the limit
}

type nodePlan struct {
	name   string
	weight int64
	host   string // loopback address
}

type phasePlan struct {
	name   string
	length time.Duration
	rates  [][]float64 // offered requests/s [class][node]
}

// plan describes the cluster and the phases of a run. It contains no network ports.
type plan struct {
	limit   int64         // requests/s over all nodes
	burst   time.Duration // bucket size, as time at the bucket's rate
	pages   bool          // the first class's requests are the pages of visitors
	term    time.Duration // duration of a loan (capacity lease)
	tick    time.Duration
	nodes   []nodePlan
	first   int // how many nodes the cluster begins with; 0 for all
	classes []classPlan
	phases  []phasePlan
}

// seriesBin is the bin width of the time series of offered requests. Every phase lasts a whole
// number of bins.
const seriesBin = 100 * time.Millisecond

// Indexes of the node that is flooded, and of the node that gets the flash crowd.
const (
	floodAt = 0 // ams
	crowdAt = 4 // sin
)

// File returns the configuration that subak demo drills: the nodes and classes of [script], with a limit in requests/s.
func File(limit int64) []byte {
	p := script(limit, 1)
	text := fmt.Appendf(nil, "cluster: {name: demo, data_dir: data}\ngossip: {seeds: [\"127.0.0.1:7946\"]}\nnodes:\n")
	for _, n := range p.nodes {
		text = fmt.Appendf(text, "  - {name: %s, weight: %d}\n", n.name, n.weight)
	}
	text = fmt.Appendf(text, "budgets:\n  - name: origin\n    limit: %d/s\n    classes:\n", limit)
	for _, c := range p.classes {
		text = fmt.Appendf(text, "      - {name: %s, reserve: %d%%}\n", c.name, c.percent)
	}
	return text
}

// script returns the demo's plan. Visitors load pages in the high class (confirmed) at 15 % of the
// limit, and the low class (uncleared) offers 20 % in single requests. Both are split over the nodes
// by weight. The flood adds 150 % of the limit in the low class at one node, and the flash crowd
// doubles the visitors, with all new ones at another node. scale multiplies the length of every phase.
//
// The budget has the default settings.
func script(limit int64, scale float64) plan {
	p := plan{
		limit: limit, burst: time.Second, term: 2 * time.Second, tick: 200 * time.Millisecond, pages: true,
		classes: []classPlan{{"confirmed", 60}, {"uncleared", 40}},
		nodes: []nodePlan{
			{"ams", 55, "127.0.0.1"}, {"fra", 80, "127.0.0.2"}, {"iad", 95, "127.0.0.3"},
			{"gru", 45, "127.0.0.4"}, {"sin", 45, "127.0.0.5"},
		},
	}
	const visitors, others, flood, crowd = 0.15, 0.2, 1.5, 0.15
	add := func(name string, seconds, flood, crowd float64) {
		length := time.Duration(seconds * scale * float64(time.Second)).Round(seriesBin)
		ph := phasePlan{name: name, length: length, rates: p.byWeight(visitors, others)}
		ph.rates[uncleared][floodAt] += flood * float64(limit)
		ph.rates[confirmed][crowdAt] += crowd * float64(limit)
		p.phases = append(p.phases, ph)
	}
	add("calm", 8, 0, 0)
	add("flood", 14, flood, 0)
	add("crowd", 14, flood, crowd)
	return p
}

// byWeight returns the rates [class][node] at which each class offers the given fraction of the limit.
func (p *plan) byWeight(fractions ...float64) [][]float64 {
	rates := newCells(len(fractions), len(p.nodes))
	for k, fraction := range fractions {
		for i, n := range p.nodes {
			rates[k][i] = fraction * float64(p.limit*n.weight) / float64(p.weights())
		}
	}
	return rates
}

func newCells(classes, nodes int) [][]float64 {
	c := make([][]float64, classes)
	for k := range c {
		c[k] = make([]float64, nodes)
	}
	return c
}

// initialNodes returns the number of nodes that the cluster starts with.
func (p *plan) initialNodes() int { return cmp.Or(p.first, len(p.nodes)) }

func (p *plan) weights() (sum int64) {
	for _, n := range p.nodes {
		sum += n.weight
	}
	return sum
}

// extra returns the number of requests that the rate bound allows in addition to rate and burst. It
// is one per token bucket, because each bucket holds at least one request, however low its rate.
func (p *plan) extra() int { return len(p.nodes) * len(p.classes) }

// bound is how many requests may be admitted in any window of length w, in
// whole requests.
func (p *plan) bound(w, spread time.Duration) int {
	return int(bound.Config{Limit: allocator.Rate(p.limit) * allocator.Unit, Burst: p.burst, Slots: int64(p.extra()), Spread: spread}.Bound(w))
}

// streams returns one stream per class and node, at index class*nodes + node.
func (p *plan) streams(addresses []string, seed uint64) []load.Stream {
	var all []load.Stream
	for k, c := range p.classes {
		for i, n := range p.nodes {
			s := load.NewClassStream(n.name, c.name, addresses[i])
			for _, ph := range p.phases {
				s.Rates = append(s.Rates, ph.rates[k][i])
			}
			if p.pages && k == confirmed {
				s.Visits, s.Rates = load.DrawVisits(seed, i, p.loadPhases(), s.Rates), nil
			} else {
				s.Conns = 24
			}
			all = append(all, s)
		}
	}
	return all
}

func (p *plan) loadPhases() []load.Phase {
	var all []load.Phase
	for _, ph := range p.phases {
		all = append(all, load.Phase{Name: ph.name, Length: ph.length})
	}
	return all
}

func (p *plan) classNames() []string {
	var names []string
	for _, c := range p.classes {
		names = append(names, c.name)
	}
	return names
}
