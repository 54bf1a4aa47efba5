package schedule

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// drawTakeover gives a new epoch its weights and takeover. Half of the edits keep the latter.
func (w *world) drawTakeover(rng *sim.Rand, e, parent *ledger.Epoch) {
	e.Roster[rng.IntN(len(e.Roster))].Weight++ // it breaks ties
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

// countTakeover notes what p is doing as it publishes.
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
		saw(&w.seenTakeover.Returned, v != ledger.NoVote && q != nil && !q.leaving)
	}
}

// expireCommitments drops what is committed of budget u and has ended by time alone since each
// process last installed its schedule.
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

// absence is a scene that the other habits rarely produce: nodes talk steadily for terms on
// end, while some of them are cut off or stop and come back.
func (w *world) absence() {
	p := w.anyone()
	if p == nil {
		return
	}
	n := uint8(p.name)
	w.rewire(100)
	if w.rng.Chance(70) {
		w.recuperate()
	}
	w.demand(uint8(w.rng.IntN(w.nodes)))
	w.talkFor(3, 50)
	switch w.rng.IntN(5) {
	case 0, 1:
		w.plannedStop(n)
	case 2:
		w.rewire(sim.Pick(&w.rng, 60, 80))
		w.talkFor(9, 800)
	default:
		w.cut()
		w.talkFor(9, 800)
	}
	for range 1 + w.rng.IntN(2) {
		w.disturb(uint8(w.rng.IntN(w.nodes)))
		if w.rng.Chance(60) {
			w.cut()
		} else {
			w.rewire(sim.Pick(&w.rng, 70, 100))
		}
		w.talkFor(3+w.rng.IntN(4), sim.Pick[int64](&w.rng, 50, 900))
	}
}

// recuperate resumes all processes and lets quarantines and old votes run out.
func (w *world) recuperate() {
	for i, p := range w.procs[:w.nodes] {
		if p == nil {
			w.startAgain(uint8(i))
		} else if p.paused {
			w.do(Action{Kind: Resume, Node: uint8(i)})
		}
	}
	for range 6 {
		w.talkFor(1, 1)
		w.do(Action{Kind: Pass, Arg: 750e6})
	}
}

// talkFor runs rounds that are up to gap ms apart.
func (w *world) talkFor(rounds int, gap int64) {
	for range rounds {
		w.step += int64(w.nodes)
		w.round(w.names())
		w.do(Action{Kind: Pass, Arg: w.rng.Int64N(gap * 1e6)})
		if w.rng.Chance(25) {
			w.do(Action{Kind: Wake, Node: uint8(w.rng.IntN(w.nodes)), Arg: gap * 1e6})
		}
	}
}

// disturb restarts a voter or changes the configuration, while votes are in use.
func (w *world) disturb(n uint8) {
	switch w.rng.IntN(6) {
	case 0, 1:
		w.restartNow(n)
	case 2:
		if w.disks[n] != nil && !w.spoilsDisk(n) {
			w.do(Action{Kind: Crash, Node: n})
			w.do(Action{Kind: Lose, Node: n})
			w.startWith(n, w.idOf(w.greatest), 0)
			w.do(Action{Kind: Publish, Node: n})
			w.restartNow(n)
		}
	case 3:
		w.editBy(n)
		w.talkFor(w.rng.IntN(5), 50)
	}
}

func (w *world) restartNow(n uint8) {
	if !w.spoils(n) {
		w.do(Action{Kind: Crash, Node: n})
		w.startWith(n, w.idOf(w.greatest), w.habit.regress)
	}
}

// plannedStop lets n leave, at times just after a restart or beyond a cut, and start again.
func (w *world) plannedStop(n uint8) {
	if w.spoils(n) {
		return
	}
	if w.rng.Chance(30) {
		w.isolateBorrowerOf(n)
	}
	if w.rng.Chance(25) {
		w.restartNow(n)
	}
	w.do(Action{Kind: Leave, Node: n})
	w.talkFor(3+w.rng.IntN(4), 50)
	if w.rng.Chance(25) {
		w.editBy(uint8(w.rng.IntN(w.nodes)))
		w.talkFor(w.rng.IntN(5), 50)
	}
	w.do(Action{Kind: Crash, Node: n})
	if w.rng.Chance(80) {
		w.startAgain(n)
	}
	if w.rng.Chance(15) {
		w.repeatHandover(n)
	}
}

// isolateBorrowerOf keeps a node that uses a loan of n from hearing anything.
func (w *world) isolateBorrowerOf(n uint8) {
	for i, q := range w.procs[:w.nodes] {
		if q != nil && q.l.HeldFrom(ledger.NodeID(n)) > 0 {
			for from := range w.nodes {
				w.up[from] &^= 1 << i
			}
			return
		}
	}
	w.cut()
}

// repeatHandover waits until n is back. Then the others restart, and hear the last row of
// its former life but nothing of the present one.
func (w *world) repeatHandover(n uint8) {
	var last int32
	for _, m := range w.pool {
		if m.row.Node == ledger.NodeID(n) {
			last = m.id
		}
	}
	w.cut()
	w.recuperate()
	w.talkFor(2, 50)
	w.rewire(100)
	w.up[n] = 0
	for i := range uint8(w.nodes) {
		if q := w.procs[i]; i != n && q != nil && w.disks[i] == nil && q.l.VoteOf(q.name, ledger.NodeID(n)) == ledger.Alive {
			w.do(Action{Kind: Crash, Node: i})
			w.startWith(i, w.idOf(w.greatest), 0)
			w.deliverTo(last, OwnBody, i)
		}
	}
	w.recuperate()
}

// stopLeavers ends the processes that are leaving, and reports whether all of them could end.
func (w *world) stopLeavers() (all bool) {
	all = true
	for p := range w.running {
		if p.leaving && w.mayForget(p.name, false) {
			w.kill(p)
		} else if p.leaving {
			all = false
		}
	}
	return all
}
