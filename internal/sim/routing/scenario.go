package routing

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator/steer"
)

// Scenario is a pattern of demand changes and faults that is applied to a network.
type Scenario struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	// event modifies p for the current tick. at is the elapsed fraction of the run, from 0 to 1.
	event func(p *steer.Problem, n *Network, at float64)
	// noise is the relative error of a measured latency, and loss the fraction of gossip rows that
	// are lost.
	noise, loss float64
}

// Scenarios returns the scenarios that apply to any network.
func Scenarios() []Scenario {
	return []Scenario{
		{Name: "steady", Title: "each location's demand varies by 10 % around its mean"},
		{Name: "diurnal", Title: "a day passes; demand swings by 40 % with local time", event: day},
		{Name: "flash", Title: "two flash crowds, each 2.5 times the demand at a fifth of the locations", event: crowds},
		{Name: "half-lost", Title: "the largest backend loses half of its capacity", event: halfLost},
		{Name: "slow-link", Title: "the routes to the largest backend take 100 ms longer", event: slowLink},
		{Name: "noisy", Title: "each measured latency is off by 30 %", noise: 0.3},
		{Name: "loss", Title: "the flash crowds, with 20 % of the rows lost", event: crowds, loss: 0.2},
	}
}

func during(at float64) bool { return at >= 1.0/3 && at < 2.0/3 }

func day(p *steer.Problem, n *Network, at float64) {
	for i, l := range n.Locations {
		p.Rate[i] *= 1 + 0.4*math.Sin(2*math.Pi*(at+l.UTC/24))
	}
}

// crowds raises the demand around the largest backend, and later around the smallest.
func crowds(p *steer.Problem, _ *Network, at float64) {
	var center int
	switch int(5 * at) {
	case 1:
		center = floats.MaxIdx(capacities(p))
	case 3:
		center = floats.MinIdx(capacities(p))
	default:
		return
	}
	near := ascending(len(p.Rate), func(i int) float64 { return p.Delay[i][center] })
	for _, i := range near[:max(1, len(near)/5)] {
		p.Rate[i] *= 2.5
	}
}

func halfLost(p *steer.Problem, _ *Network, at float64) {
	if during(at) {
		p.Backends[floats.MaxIdx(capacities(p))].Capacity /= 2
	}
}

func slowLink(p *steer.Problem, _ *Network, at float64) {
	if during(at) {
		largest := floats.MaxIdx(capacities(p))
		for _, routes := range p.Delay {
			routes[largest] += 0.1
		}
	}
}

func capacities(p *steer.Problem) (all []float64) {
	for _, b := range p.Backends {
		all = append(all, b.Capacity)
	}
	return all
}

// ascending returns the indexes below n whose key is finite, by rising key.
func ascending(n int, key func(int) float64) []int {
	order := make([]int, 0, n)
	for i := range n {
		if !math.IsInf(key(i), 1) {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(key(a), key(b)) })
	return order
}

// tickState is the state of the network in one tick, which is the same for every method. Its Rate
// is the demand that the budget admits.
type tickState struct {
	*steer.Problem
	offered, share []float64
	// measured is each location's smoothed measurement of its round trips.
	measured [][]float64
}

// world is one run of a scenario. Its first ticks are a warm-up that is not scored.
type world struct {
	Scenario
	ticks         []tickState
	warmUp, stale int
	seed          uint64
}

func newWorld(c Case, stale int, seed uint64) *world {
	w := &world{Scenario: c.Scenario, warmUp: c.Ticks / 4, stale: stale, seed: seed}
	random, usual := rand.New(rand.NewPCG(seed, 1)), c.Network.Problem()
	errors := rand.New(rand.NewPCG(seed, 4))
	drift, measured := make([]float64, len(usual.Rate)), usual.Delay
	for t := range w.warmUp + c.Ticks {
		m := tickState{Problem: c.Network.Problem(), measured: steer.Matrix(len(usual.Rate), len(usual.Backends))}
		if w.event != nil {
			w.event(m.Problem, c.Network, float64(max(0, t-w.warmUp))/float64(c.Ticks))
		}
		for i := range m.Rate {
			drift[i] = 0.8*drift[i] + 0.06*random.NormFloat64()
			m.offered = append(m.offered, m.Rate[i]*math.Exp(drift[i]))
			for j, d := range m.Delay[i] {
				m.measured[i][j] = 0.8*measured[i][j] + 0.2*w.measure(d, errors)
			}
		}
		w.ticks = append(w.ticks, m)
		measured = m.measured
		w.admit(t, usual.Rate)
	}
	return w
}

func (w *world) measure(latency float64, random *rand.Rand) float64 {
	if w.noise == 0 {
		return latency
	}
	return latency * math.Exp(w.noise*(random.NormFloat64()-w.noise/2))
}

// admit models the budget that limits traffic before any routing method sees it. Each location's
// share follows the demand in its latest gossip row, and the unused part of the limit is spread by
// weight.
func (w *world) admit(t int, weights []float64) {
	m, limit := &w.ticks[t], steer.Admissible(w.ticks[max(0, t-1)].Backends)
	m.share = slices.Clone(w.ticks[max(0, t-1-w.stale)].offered)
	if demand := floats.Sum(m.share); demand > limit {
		floats.Scale(limit/demand, m.share)
	} else {
		floats.AddScaled(m.share, (limit-demand)/floats.Sum(weights), weights)
	}
	for i := range m.Rate {
		m.Rate[i] = min(m.offered[i], m.share[i])
	}
}

// receiveRows simulates the delivery of gossip rows to one receiver in tick t. It updates
// newest[i], the tick of the newest row received from location i.
func (w *world) receiveRows(t int, newest []int, random *rand.Rand) {
	for i := range newest {
		if w.loss == 0 || random.Float64() >= w.loss {
			newest[i] = max(0, t-w.stale)
		}
	}
}
