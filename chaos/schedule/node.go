package schedule

import (
	"errors"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
)

// publish runs one control cycle of a process and sends the resulting gossip row.
func (w *world) publish(a Action, p *process) {
	w.cycle(p)
	if a.Arg&LowerFirst != 0 {
		w.install(p)
	}
	now := p.clock.At(w.t)
	if w.hasDisk[p.name] && p.l.Remember(now) {
		w.save(p)
	}
	r := p.l.Publish(now, 0)
	if r == nil {
		w.install(p)
		return
	}
	if a.Arg&DieUnwritten != 0 && w.mayLoseState(p.name, false) {
		w.seen.Unwritten++
		w.kill(p)
		return
	}
	saved := w.persist(p)
	if w.broken != lowersLate || a.ID%2 == 0 {
		w.install(p)
	}
	if !saved {
		w.seen.Unsaved++
		return
	}
	if a.Arg&DieUnsent != 0 && w.mayLoseState(p.name, false) {
		w.seen.Unsent++
		w.kill(p)
		return
	}
	w.post(a.ID, r, p)
}

// post adds a sent gossip row to the pool of deliverable messages.
func (w *world) post(id int32, r *ledger.Row, p *process) {
	w.seen.Published++
	w.logRow(r)
	w.countPending(p)
	if w.Takeover {
		w.countTakeover(p)
	}
	e := p.l.Epoch()
	if slices.ContainsFunc(r.Sections, func(s ledger.Section) bool { return len(s.Loans) > 0 }) {
		w.seen.Lent++
	}
	if slices.ContainsFunc(r.Extra, func(x ledger.NodeID) bool { return e.Position(x) < 0 && !isParent(e, x) }) {
		w.seen.Extra++
	}
	if w.mode == chaos.NoRelease {
		r = chaos.WithoutReleases(r)
	}
	w.pool = append(w.pool, message{id, w.travel(r, e), e})
}

func isParent(e *ledger.Epoch, x ledger.NodeID) bool { return slices.Contains(e.ParentRoster, x) }

// deliver delivers a gossip row to p.
func (w *world) deliver(m *message, a Action, p *process) {
	if a.Arg != NoBody {
		e := m.epoch
		if a.Arg != OwnBody {
			e = w.list.epochBy(int32(a.Arg))
		}
		if a.Then&learnOnly == 0 {
			w.adopt(p, e)
		} else if err := p.l.Learn(e); err != nil {
			w.fail("learn", "n%d: %v", p.name, err)
		}
	}
	w.merge(m, a, p)
	if a.Then&thenControl != 0 {
		w.control(p)
	}
	if a.Then&thenInstall != 0 {
		w.install(p)
	}
}

func (w *world) merge(m *message, a Action, p *process) {
	r := m.row
	if a.Then&copyForOne != 0 && r.Node != p.name {
		r = copyFor(r, p.name)
	}
	got := p.l.Merge(p.clock.At(w.t), r)
	w.hash.Add(uint64(got))
	if w.log != nil {
		w.logf("n%d: %v; enforced in all %d", p.name, got, w.sum[:w.budgets])
	}
	switch got {
	case ledger.Applied:
		w.seen.Applied++
		w.applied(r, p)
	case ledger.Stale:
		w.seen.Stale++
	case ledger.BelowFloor:
		w.seen.BelowFloor++
	case ledger.UnknownEpoch:
		w.seen.UnknownEpoch++
	case ledger.Unsaved:
		w.seen.UnknownIncarnation++
	case ledger.Malformed:
		w.seen.Malformed++
		w.fail("well-formed", "n%d refuses row %d/%d of n%d, published by action %d", p.name, r.Inc, r.Seq, r.Node, m.id)
	case ledger.OwnNameHigher:
		w.seen.OwnHigher++
		w.logf("n%d (%d) sees its name higher", p.name, p.l.Incarnation())
		if err := p.l.Restart(p.clock.At(w.t), w.incarnation(p.name, p.l.HighestOwn(), false)); err != nil {
			w.fail("restart", "n%d: %v", p.name, err)
		}
		w.install(p)
	}
}

// copyFor returns the copy of gossip row r that is sent to the peer id. Of the row's
// acknowledgements, it keeps only the one for that peer.
func copyFor(r *ledger.Row, id ledger.NodeID) *ledger.Row {
	c := *r
	c.Heard, c.Only = nil, &ledger.Entry{Of: id}
	if int(id) < len(r.Heard) {
		c.Only.Heard = r.Heard[id]
	}
	return &c
}

// applied runs the loan checks and updates the counters after p has applied a peer's row.
func (w *world) applied(r *ledger.Row, p *process) {
	other := w.procs[r.Node]
	w.cover(other, p)
	w.cover(p, other)
	w.countHiddenIncarnation(r, p)
	s := p.l.Standing()
	if !s.Proved && int(p.name) < len(r.Heard) && r.Heard[p.name].Inc == p.l.Incarnation() {
		if r.Recovering {
			w.seen.RefusedRecovering++
		} else if r.Epoch != p.l.Epoch().ID {
			w.seen.RefusedEpoch++
		}
	}
	for i := range r.Sections {
		for _, c := range r.Sections[i].Caps {
			if c.Lender == p.name {
				w.seen.ReleaseInFlight++
			}
		}
	}
}

// adopt asks p's ledger to switch to the config epoch e, which the ledger may refuse.
func (w *world) adopt(p *process, e *ledger.Epoch) {
	before := p.l.Epoch()
	if e == before || p.refuses(e) {
		return
	}
	now := p.clock.At(w.t)
	lent := false
	for b := range before.Budgets {
		if _, until := p.l.Fallback(b); until > now {
			lent = true
			if placeOf(e, before.Budgets[b].Name) < 0 && before.ID.Less(e.ID) {
				w.seen.BudgetDropped++
			}
		}
	}
	err := p.l.Adopt(now, e)
	if err == nil {
		w.noteAdoption(p, e)
		w.persist(p)
	}
	switch {
	case err == nil && lent:
		w.seen.EpochWithLoans++
	case errors.Is(err, ledger.ErrNotGreater):
		p.noteRefusal(e)
		if e.ID.Version == before.ID.Version {
			w.seen.Sibling++
		}
	case err != nil && !errors.Is(err, ledger.ErrHeld):
		w.fail("adopt", "n%d: %v", p.name, err)
	}
}

func placeOf(e *ledger.Epoch, name string) int {
	return slices.IndexFunc(e.Budgets, func(b ledger.BudgetBase) bool { return b.Name == name })
}

// control runs the control step of p's ledger, and counts the resulting state changes.
func (w *world) control(p *process) {
	s := p.l.Standing()
	act := p.l.Active()
	now := p.clock.At(w.t)
	p.l.Control(now)
	n := p.l.Standing()
	if s.Quarantine && !n.Quarantine {
		if now < s.QuarantineEnd {
			w.seen.QuarantineCut++
		} else {
			w.seen.QuarantineFull++
		}
		w.coverAll(p)
	}
	if !s.Proved && n.Proved {
		w.logf("n%d (%d) is proved at %v", p.name, p.l.Incarnation(), p.l.Epoch().ID)
		w.noteWitnesses(p)
		if s.Recovering {
			w.seen.ProvedAmnesia++
		} else {
			w.seen.ProvedMemory++
		}
	}
	if !n.Acked && !n.Quarantine && !n.Superseded {
		w.seen.AckWithheld++
	}
	if p.l.Active() != act {
		w.logf("n%d (%d) activates %v", p.name, p.l.Incarnation(), p.l.Active())
		w.seen.Activated++
		if len(p.l.Epoch().Forced) > 0 {
			w.seen.Forced++
		}
		if act == (ledger.EpochID{}) {
			w.seen.Joined++
		}
	}
}

// install copies the ledger's rates to the process's data plane. The checkers treat a config epoch
// as activated only from this point, because no node enforces the epoch's base shares earlier.
func (w *world) install(p *process) {
	w.follow(p)
	if w.greatest.ID.Less(p.l.Active()) {
		w.persist(p)
		w.greatest = w.list.epochOf(p.l.Active())
		w.limit()
	}
	w.check()
}

// persist saves the ledger's state if it has changed. It reports whether the state is saved, which
// is required before the next row is sent.
func (w *world) persist(p *process) bool {
	return !w.hasDisk[p.name] || p.written == p.l.StoredVersion() || w.save(p)
}

// save writes the ledger's state. If the disk is full, it tells the ledger that saves are failing,
// and returns false.
func (w *world) save(p *process) bool {
	ok := w.full>>p.name&1 == 0
	if ok {
		s := p.l.Stored()
		//mutant:save-first sometimes at 1
		if w.broken != skipsSave || w.disks[p.name] == nil {
			w.disks[p.name] = &s
		}
		p.written = p.l.StoredVersion()
		p.l.Saved()
	}
	p.l.Hold(!ok)
	return ok
}

// empty makes a full disk writable again, and lets the process retry its save.
func (w *world) empty(n uint8) {
	w.full &^= 1 << n
	if p := w.procs[n]; p != nil && w.hasDisk[n] && !p.paused {
		w.save(p)
	}
}

// wake advances time exactly to the next deadline of p's ledger, if that is within limit, and runs
// the control step.
func (w *world) wake(p *process, limit int64) {
	now := p.clock.At(w.t)
	next := p.l.NextEvent(now)
	if next-now > limit {
		return
	}
	w.pass(p.clock.When(w.t, next) - w.t)
	w.seen.Woke++
	w.control(p)
	w.install(p)
	w.coverAll(p)
}
