package timed

import (
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

// Setup describes the cluster before the first fault. It is derived from a seed.
type Setup struct {
	engine.Setup
	Profile string
	Mode    chaos.Mode
	EdgePPM int64 // how often extra events are scheduled exactly at a loan's expiry
	// ByRatePercent is the chance that a process sizes its buckets by its rate; see host.chooseSizing.
	ByRatePercent int
}

// draw derives a profile and a matching setup from a seed.
func draw(seed uint64, mode chaos.Mode) (Setup, *profile, sim.Rand) {
	r := sim.NewRand(seed*2 + 1)
	p := chooseProfile(&r)
	s := drawSetup(seed, mode, p, &r)
	return s, p, r
}

func drawSetup(seed uint64, mode chaos.Mode, p *profile, r *sim.Rand) Setup {
	s := Setup{Profile: p.name, Mode: mode, EdgePPM: int64(p.extremePercent) * 10_000, Setup: engine.Setup{
		Seed:  seed,
		Nodes: sim.Pick(r, p.nodes...), Budgets: sim.Pick(r, 1, 1, 1, 2, 2, 3, 5), Classes: sim.Pick(r, 2, 2, 3),
		Burst: sim.Pick(r, 50*time.Millisecond, 200*time.Millisecond, time.Second),
		Tick:  200 * time.Millisecond, GapMin: 40 * time.Millisecond,
		Term:   sim.Pick(r, 2*time.Second, 3*time.Second),
		EpsPPM: sim.Pick[int64](r, 10_000, 10_000, 1001, 50_000), Guard: sim.Pick(r, 10*time.Millisecond, 25*time.Millisecond),
		ExtremeDrift: r.Chance(p.extremePercent), RequestInterval: 25 * time.Millisecond,
		Pull: sim.Pick(r, 0, 0, 3*time.Second, 10*time.Second), RelayPPM: sim.Pick[int64](r, 0, 20_000, 100_000),
		TurnLag: sim.Pick[int64](r, 0, 0, 20_000, 1_000_000), CountTokens: true,
	}}
	s.RhoPPM = sim.Rho(s.EpsPPM)
	if s.ExtremeDrift {
		s.Guard, s.TurnLag = 0, 0
	}
	drawPlaces(&s, r, p)
	perNode := sim.Pick[int64](r, 50, 5000, 5000, 20_000)
	for range s.Budgets {
		s.Limits = append(s.Limits, perNode*int64(s.Nodes)+r.Int64N(perNode))
	}
	s.MaxCost = 1 + perNode/500
	for range s.Nodes {
		s.Weights = append(s.Weights, 10+r.Int64N(90))
		s.Disk = append(s.Disk, mode == chaos.FastQuarantine || mode != chaos.NoDurable && r.Chance(60))
	}
	if r.Chance(30) {
		s.LossPPM, s.DuplicatePPM = r.Int64N(50_000), r.Int64N(20_000)
	}
	return s
}

func drawPlaces(s *Setup, r *sim.Rand, p *profile) {
	var maxDelay int64
	switch sim.Pick(r, p.places...) {
	case sameRack:
		maxDelay = int64(sim.Pick(r, 2*time.Microsecond, 100*time.Microsecond))
	case sameCountry:
		maxDelay = int64(10 * time.Millisecond)
		s.Jitter = int64(2 * time.Millisecond)
	case apart:
		maxDelay = int64(140 * time.Millisecond)
		s.Jitter = int64(10 * time.Millisecond)
	case worldwide:
		s.Delay = engine.CityDelays(s.Nodes)
		s.Jitter = int64(5 * time.Millisecond)
		return
	}
	s.Delay = engine.Matrix(s.Nodes, func(int, int) int64 { return maxDelay/2 + r.Int64N(maxDelay/2) })
}
