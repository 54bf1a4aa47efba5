package serving

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/tier/recorded"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/topology"
)

// steadySite is five distant nodes whose clients send single requests, and do not wait for tokens.
type steadySite struct {
	*engine.World
	setup           engine.Setup
	random          sim.Rand
	offered, served [2]float64 // by class
	stalledTo       [5]int64   // by node; requests are read only then
}

func newSteadySite(t *testing.T, seed uint64, limit int64) *steadySite {
	seed = recorded.Seed(seed)
	five := topology.Five()
	setup := engine.DefaultSetup(seed, limit, engine.Matrix(5, func(i, j int) int64 { return int64(five.OneWay[i][j]) }))
	setup.Weights = five.Weights()
	setup.Burst = time.Second / 2
	setup.InsurancePPM = 100_000
	s := &steadySite{World: engine.New(setup), setup: setup, random: sim.NewRand(seed)}
	s.Start()
	s.Run(5 * time.Second)
	t.Cleanup(func() {
		s.CheckAdmissions()
		if s.Err() != nil {
			t.Errorf("seed %d: %v", seed, s.Err())
		}
	})
	return s
}

// weight returns a node's part of the limit.
func (s *steadySite) weight(node int) float64 {
	var sum int64
	for _, w := range s.setup.Weights {
		sum += w
	}
	return float64(s.setup.Weights[node]) / float64(sum)
}

// share returns the rate that a node enforces, as a part of the limit.
func (s *steadySite) share(node int) float64 {
	return float64(s.Hosts[node].Share("b0")) / float64(allocator.Unit) / float64(s.setup.Limits[0])
}

// send starts random arrivals at one node, whose rate is a part of the limit.
func (s *steadySite) send(node, class int, part float64) {
	gap := -math.Log(float64(s.random.Uint64()>>11+1)/(1<<53)) / (part * float64(s.setup.Limits[0]))
	s.At(s.Now+int64(gap*1e6)*1000, engine.Custom, func() {
		s.send(node, class, part)
		s.At(max(s.Now, s.stalledTo[node]), engine.Custom, func() {
			s.offered[class]++
			s.Hosts[node].Serve(engine.Request{Class: class, Cost: 1, NoWait: true}, func(served bool, _ time.Duration) {
				if served {
					s.served[class]++
				}
			})
		})
	})
}

// sendEverywhere spreads a part of the limit for each class over the nodes, by their weights.
func (s *steadySite) sendEverywhere(parts ...float64) {
	for node := range s.Hosts {
		for class, part := range parts {
			s.send(node, class, part*s.weight(node))
		}
	}
}

// lowestShare runs for a time, and returns a node's lowest share as a part of its base.
func (s *steadySite) lowestShare(node int, span time.Duration) float64 {
	const step = 50 * time.Millisecond
	lowest := math.Inf(1)
	for range span / step {
		s.Run(step)
		lowest = min(lowest, s.share(node)/s.weight(node))
	}
	return lowest
}

func TestSteadyTrafficGetsItsRateSoonAfterItBeginsBesideAFlood(t *testing.T) {
	t.Parallel()
	var served, offered float64
	for seed := range seeds(6) {
		s := newSteadySite(t, 1+seed, 1800)
		s.sendEverywhere(0.5, 0.3)
		s.send(0, 1, 0.6)
		s.Run(2 * time.Second)
		served, offered = served+s.served[0], offered+s.offered[0]
	}
	recorded.Figures(t, "%.1f %% of the first class are served in its first 2 s", 100*served/offered)
	atLeast(t, "percent served", 100*served/offered, 99.2) // seen: from 99.9
}

func TestSteadyTrafficKeepsItsRateAfterAShortStall(t *testing.T) {
	t.Parallel()
	s := newSteadySite(t, 1, 1800)
	s.sendEverywhere(0.5, 0.3)
	s.send(0, 1, 0.6)
	lowest := math.Inf(1)
	for range 5 { // each stall begins in another part of the meter's windows
		s.Run(3050 * time.Millisecond)
		s.stalledTo[4] = s.Now + int64(220*time.Millisecond)
		s.Run(time.Second)
		lowest = min(lowest, s.lowestShare(4, 2*time.Second))
	}
	recorded.Figures(t, "the share falls to %.2f of the base", lowest)
	atLeast(t, "percent of the base", 100*lowest, 60) // seen: 73 to 81; the traffic is 80
}

func TestANodeThatRestartsInAnOverloadHasItsBaseWithinASecond(t *testing.T) {
	t.Parallel()
	s := newSteadySite(t, 1, 600)
	s.sendEverywhere(1.2, 0.8)
	s.Run(3 * time.Second)
	s.Hosts[0].Kill()
	s.Run(4 * time.Second)
	s.Hosts[0].Start(false)
	s.Run(time.Second)
	atLeast(t, "percent of the base", 100*s.lowestShare(0, 2*time.Second), 99) // invariant: a node that refuses has its base
}
