package schedule

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// epochSpec describes the content of an epoch to create.
type epochSpec struct {
	members uint64
	limits  [maxBudgets]allocator.Rate // a limit of 0 means that the epoch lacks the budget
	classes [maxBudgets]int
	forced  map[ledger.NodeID]uint64
	version uint64
	heavy   bool // one member gets nearly the entire budget, preferably a new member
}

func someRate(rng *sim.Rand) allocator.Rate { return allocator.Rate(12+rng.IntN(50)) * 1000 }

func budgetName(u int) string { return "b0b1b2b3b4"[2*u : 2*u+2] }

// makeEpoch creates a child of parent, or the first epoch if parent is nil. id is the action that
// creates it.
func (w *world) makeEpoch(rng *sim.Rand, id int32, parent *ledger.Epoch, r epochSpec) *ledger.Epoch {
	e := &ledger.Epoch{Root: 1, ID: ledger.EpochID{Version: 1, Hash: 1}, Forced: r.forced}
	if parent != nil {
		e.ID = ledger.EpochID{Version: r.version, Hash: rng.Uint64()}
		e.Parent = parent.ID
		e.Scales = e.ID.Hash%4 == 0 // the others stand for trials, and have the tighter bound
		for _, m := range parent.Roster {
			e.ParentRoster = append(e.ParentRoster, m.ID)
		}
	}
	e.Roster = make([]ledger.Member, 0, w.nodes)
	for i := range w.nodes {
		if r.members>>i&1 == 1 {
			e.Roster = append(e.Roster, ledger.Member{ID: ledger.NodeID(i), Weight: 1})
		}
	}
	favourite := -1
	if r.heavy {
		favourite = rng.IntN(len(e.Roster))
		for i, m := range e.Roster {
			if !isParent(e, m.ID) {
				favourite = i
			}
		}
	}
	for u := range w.budgets {
		if r.limits[u] > 0 {
			e.Budgets = append(e.Budgets, ledger.BudgetBase{Name: budgetName(u), Classes: r.classes[u], Base: bases(rng, r.limits[u], len(e.Roster), favourite)})
		}
	}
	if w.Takeover {
		w.drawTakeover(rng, e, parent)
	}
	w.list = append(w.list, madeEpoch{id: id, epoch: e})
	return e
}

// bases splits limit unevenly over n members. The member at position favourite (-1 for
// none) gets nearly everything.
func bases(rng *sim.Rand, limit allocator.Rate, n, favourite int) []allocator.Rate {
	const parts = 12
	base := make([]allocator.Rate, n)
	if favourite >= 0 {
		base[favourite] = limit / parts * (parts - 1)
		base[rng.IntN(n)] += limit / parts
		return base
	}
	bits := rng.Uint64()
	for range parts {
		base[(bits&63)%uint64(n)] += limit / parts
		bits >>= 5
	}
	if rng.IntN(2) == 0 { // one member's entire base moves to another member
		x, y := rng.IntN(n), rng.IntN(n)
		if x != y {
			base[y] += base[x]
			base[x] = 0
		}
	}
	return base
}

// madeEpochs lists all epochs of a run, in the order of their creation.
type madeEpochs []madeEpoch

// madeEpoch is an epoch and the ID of the action that created it.
type madeEpoch struct {
	id       int32
	epoch    *ledger.Epoch
	adopters uint64 // the members that have ever adopted the epoch
}

func (x madeEpoch) hasMajority() bool { return 2*bits.OnesCount64(x.adopters) > len(x.epoch.Roster) }

// last returns the newest entry for which fits returns true, or the zero value.
func (list *madeEpochs) last(fits func(madeEpoch) bool) madeEpoch {
	for _, x := range slices.Backward(*list) {
		if fits(x) {
			return x
		}
	}
	return madeEpoch{}
}

// epochBy returns the epoch that action id created, or the first epoch if there is none.
func (list *madeEpochs) epochBy(id int32) *ledger.Epoch {
	return cmp.Or(list.last(func(x madeEpoch) bool { return x.id == id }).epoch, (*list)[0].epoch)
}

// epochOf returns the epoch with the given ID, or nil if it does not exist.
func (list *madeEpochs) epochOf(id ledger.EpochID) *ledger.Epoch {
	return list.last(func(x madeEpoch) bool { return x.epoch.ID == id }).epoch
}

// idOf returns the ID of the action that created e.
func (list *madeEpochs) idOf(e *ledger.Epoch) int32 {
	return list.last(func(x madeEpoch) bool { return x.epoch == e }).id
}

// edit applies an operator's configuration change at p. The new epoch's parent is p's active epoch
// (rule "active-parent"), even if a newer epoch is pending.
func (w *world) edit(a Action, p *process) {
	parent := w.list.epochOf(p.l.Active())
	if p.l.MayEdit() {
		parent = p.l.Epoch()
	}
	if !p.l.MayForce() {
		a.Ref &^= ForceOut
	}
	s := p.l.Standing()
	if p.paused || !s.Proved || s.Superseded || parent == nil {
		return
	}
	if w.hasDisk[p.name] && !w.save(p) {
		return // the operator gets an error, because the change cannot be persisted
	}
	rng := sim.NewRand(uint64(a.Arg))
	r := w.change(&rng, a.Ref, p, parent)
	if a.Then > 0 && int(a.Then) <= w.nodes {
		r.members |= 1 << (a.Then - 1)
	} else if a.Then >= leaves {
		r.members &^= 1 << (a.Then - leaves)
	}
	if r.members == 0 {
		return
	}
	e := w.makeEpoch(&rng, a.ID, parent, r)
	if a.Ref&Amend != 0 {
		amend(&rng, e, p.l.Epoch())
	}
	for k, inc := range r.forced {
		w.gone[k] = max(w.gone[k], inc)
		if _, entirely := p.l.HasLeft(k); entirely {
			w.seenTakeover.Retired = 1
		} else {
			w.series[k].declareDead(inc)
		}
	}
	if w.log != nil {
		w.logf("n%d edits %v from %v: roster %v, forced %v, budgets %v", p.name, e.ID, parent.ID, e.Roster, e.Forced, e.Budgets)
	}
	w.adopt(p, e)
	w.control(p)
	w.install(p)
}

// change returns the content of a random edit of parent, according to the Edit flags.
func (w *world) change(rng *sim.Rand, flags int32, p *process, parent *ledger.Epoch) epochSpec {
	r := epochSpec{version: parent.ID.Version + 1, heavy: flags&Heavy != 0}
	if flags&OnTop != 0 {
		r.version = max(r.version, p.l.Epoch().ID.Version+1)
	}
	for _, m := range parent.Roster {
		r.members |= 1 << m.ID
	}
	if flags&Roster != 0 {
		for range 1 + rng.IntN(2)*rng.IntN(2) {
			r.members ^= 1 << rng.IntN(w.nodes)
		}
	}
	if flags&ForceOut != 0 {
		r.forced = w.force(p, parent)
		if r.forced != nil && parent.ID != p.l.Active() {
			// Only a mutant without rule "active-parent" can edit an epoch that is not active. The
			// new epoch must keep that parent's pending forced removals.
			maps.Copy(r.forced, parent.Forced)
		}
		for k := range r.forced {
			if flags&DropForced != 0 {
				r.members &^= 1 << k
			}
		}
	}
	from := parent
	if flags&Amend != 0 {
		from = p.l.Epoch()
	}
	for b := range from.Budgets {
		u := budgetOf(from, b)
		sum := sumOf(from.Budgets[b].Base)
		r.limits[u] = sim.Pick(rng, sum, max(1200, sum/2), someRate(rng))
		r.classes[u] = from.Budgets[b].Classes
	}
	if flags&Budgets != 0 {
		if u := rng.IntN(w.budgets); r.limits[u] == 0 {
			r.limits[u], r.classes[u] = someRate(rng), w.classes[u]
			w.seen.BudgetAdded++
		} else if sumOf(r.limits[:]) > r.limits[u] {
			r.limits[u] = 0
		}
	}
	return r
}

// force selects incarnations that are really dead or have handed over, so that p may force them out of
// the roster. It selects fewer than half of the roster's members.
func (w *world) force(p *process, parent *ledger.Epoch) map[ledger.NodeID]uint64 {
	var forced map[ledger.NodeID]uint64
	for _, m := range parent.Roster {
		known := p.l.PeerRow(m.ID)
		if m.ID == p.name || known == nil || 2*(len(forced)+1) >= len(parent.Roster) {
			continue
		}
		inc := known.Inc
		if _, entirely := p.l.HasLeft(m.ID); entirely {
			inc = p.l.HighestOf(m.ID)
		} else if q := w.procs[m.ID]; q != nil && (q.l.Incarnation() <= known.Inc || w.series[m.ID].covers(known.Inc)) {
			continue
		}
		if forced == nil {
			forced = map[ledger.NodeID]uint64{}
		}
		forced[m.ID] = inc
	}
	return forced
}

func sumOf(rates []allocator.Rate) (sum allocator.Rate) {
	for _, r := range rates {
		sum += r
	}
	return sum
}
