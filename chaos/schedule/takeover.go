package schedule

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// drawTakeover gives a new epoch random weights and takeover settings. Half of the edits keep the
// parent's takeover settings.
func (w *world) drawTakeover(rng *sim.Rand, e, parent *ledger.Epoch) {
	e.Roster[rng.IntN(len(e.Roster))].Weight++ // the weight breaks ties between equal halves
	keep := parent != nil && rng.Chance(50)
	for i := range e.Budgets {
		b := &e.Budgets[i]
		ppm := sim.Pick[int64](rng, 1e6, 1e6, 1e6, 5e5, 5e5, rng.Int64N(1e6), 0, -1)
		b.Takeover, b.SoftPPM = ppm >= 0, max(0, ppm)
		if !keep {
			continue
		}
		if at := placeOf(parent, b.Name); at >= 0 {
			b.Takeover, b.SoftPPM = parent.Budgets[at].Takeover, parent.Budgets[at].SoftPPM
		}
	}
}

// countTakeover updates the takeover counters from p's state when p publishes.
func (w *world) countTakeover(p *process) {
	saw := func(counter *int64, is bool) {
		if is {
			*counter = 1
		}
	}
	now, e := p.clock.At(w.t), p.l.Epoch()
	parts := p.l.Parts(now, 0)
	saw(&w.seenTakeover.TenureLost, parts.GivenUp > 0)
	saw(&w.seenTakeover.HandedOver, p.leaving && p.l.Tenure(now).HandedOver)
	if first := w.list[0].epoch; p.l.Active() == e.ID && e != first {
		saw(&w.seenTakeover.TurnedOn, e.HasTakeover() && !first.HasTakeover())
		saw(&w.seenTakeover.TurnedOff, !e.HasTakeover() && first.HasTakeover())
	}
	if parts.Taken == 0 {
		return
	}
	_, unlent := p.l.Own(now, 0)
	saw(&w.seenTakeover.Portion, true)
	saw(&w.seenTakeover.PortionLent, unlent < parts.Taken)
	saw(&w.seenTakeover.PortionInChange, p.l.Active() != e.ID)
	for _, m := range e.Roster {
		v, q := p.l.Verdict(now, m.ID), w.procs[m.ID]
		saw(&w.seenTakeover.WholeBase, v == ledger.Left)
		saw(&w.seenTakeover.WholeBaseInChange, v == ledger.Left && p.l.Active() != e.ID)
		saw(&w.seenTakeover.Returned, v != ledger.NoVote && q != nil && !q.leaving)
	}
}

// expireCommitments updates each process's committed rate of budget u, which is the part of its
// base share that it uses or has lent. It subtracts the amounts that have expired since the process
// last installed its rates.
func (w *world) expireCommitments(u int) {
	for p := range w.running {
		committed := p.planes[u].rate
		if b := p.place(u); b >= 0 {
			committed = p.l.Claim(p.clock.At(w.t), b)
		} else if n := len(p.planes[u].steps); n > 0 {
			committed = p.planes[u].steps[n-1].Rate
		}
		committed = min(committed, p.committed[u])
		w.committed[u] += committed - p.committed[u]
		p.committed[u] = committed
	}
}

// stopLeavers ends the processes that are leaving, and reports whether all of them could end.
func (w *world) stopLeavers() (all bool) {
	all = true
	for p := range w.running {
		if p.leaving && w.mayLoseState(p.name, false) {
			w.kill(p)
		} else if p.leaving {
			all = false
		}
	}
	return all
}
