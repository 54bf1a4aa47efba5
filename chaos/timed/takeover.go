package timed

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
)

const takeoverProfile = "takeover"

// drawForTakeover derives the setup of a run with takeover. Clusters are small, because a single
// vote then often decides a majority, and because their runs are cheap. Faults last longer than a
// loan term, because otherwise no takeover vote would change.
func drawForTakeover(seed uint64, mode chaos.Mode) (Setup, *profile, sim.Rand) {
	r := sim.NewRand(seed * 2)
	p := &profile{
		name: takeoverProfile, nodes: []int{3, 3, 3, 4, 4, 5}, places: []distance{sameRack, sameRack, sameCountry, apart}, extremePercent: 40, gap: 900, span: 4000,
		faults: weights(30, Demand, Split, Leave, Crash).and(20, Edit).and(10, OneWay, Link, Deaf, Mute, Pause, Stall, DieInPublish).
			and(4, Loss, Duplicates, Late, Jitter, Flap, Slow, Drift, Wall, DiskFull, Burst, Freeze, Poison),
	}
	s := drawSetup(seed, mode, p, &r)
	s.Budgets = min(s.Budgets, 2)
	s.Limits = s.Limits[:s.Budgets]
	drawn := [...]*int64{drawTakeover(&r), drawTakeover(&r)}
	s.Amend = func(d *epoch.Document) {
		for b := range d.Budgets {
			d.Budgets[b].TakeoverPPM = drawn[b]
		}
	}
	return s, p, r
}

func drawTakeover(r *sim.Rand) *int64 {
	if r.Chance(10) {
		return nil
	}
	ppm := sim.Pick(r, 1e6, 1e6, 1e6, 5e5, 5e5, r.Int64N(1e6), 0)
	return &ppm
}

func (w *world) hasTakeover() bool { return w.drawn.Profile == takeoverProfile }

// stoppedWithoutState reports whether this run uses takeover and any node, running or stopped, has
// lost its state. allHaveState checks only running nodes, which is not enough in takeover runs
// because they keep nodes down for longer.
func (w *world) stoppedWithoutState() bool {
	return w.hasTakeover() && slices.ContainsFunc(w.hosts, func(h *host) bool { return !h.hasState() })
}

// trialStuck reports whether a canary trial outlasted a recovery period, because no node could end
// the trial when the period began. Many restarts in a small cluster can cause that, with or without
// takeover. Recovery then needs an operator, and is not checked.
func (w *world) trialStuck() bool {
	return slices.ContainsFunc(w.hosts, func(h *host) bool { return h.Up && h.Core.Progress(h.Reading()).Canary != "" })
}

// takeoverHealLimit returns the time allowed for recovery in a run with takeover. It is the sum of
// three parts: a start-up quarantine or a loan term without gossip, the lifetime of a takeover vote
// cast at the end of that wait, and one second for propagation.
func takeoverHealLimit(s *Setup) int64 { return 2*s.LeaseWait() + int64(time.Second) }

// countTakeover updates the takeover counters from h's state for the first budget.
func (h *host) countTakeover() {
	now, seen := h.Reading(), &h.w.seenTakeover
	parts := h.Ledger.Parts(now, 0)
	if parts.GivenUp > 0 && !h.leaving && !h.Ledger.Tenure(now).Returning {
		seen.SoftGivenUp = 1
	}
	if parts.Taken == 0 {
		return
	}
	seen.PortionUsed = 1
	if _, unlent := h.Ledger.Own(now, 0); unlent < parts.Taken {
		seen.PortionLent = 1
	}
	for _, m := range h.Core.Epoch().Roster {
		if h.Ledger.Verdict(now, m.ID) == ledger.Left {
			seen.WholeBaseUsed = 1
		}
	}
}
