package schedule

import (
	"iter"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// Scenes are sequences of steps that single random steps would rarely produce. Roles and
// omissions within a scene are still random.

// everybody is the set of all names.
func (w *world) everybody() uint64 { return 1<<w.nodes - 1 }

// some is a random set of names.
func (w *world) some() uint64 { return w.rng.Uint64() & w.everybody() }

// chat is some steps in which the nodes in who publish to those in hearers. One row in ten
// misses one of them.
func (w *world) chat(steps int, who, hearers uint64) {
	old := w.up
	for ; steps > 0 && w.failed == nil; steps-- {
		w.step++
		for i := range w.nodes {
			w.up[i] = hearers
			if w.rng.IntN(10) == 0 {
				w.up[i] &^= 1 << w.rng.IntN(w.nodes)
			}
		}
		w.round(who)
	}
	w.up = old
}

// hot lets one name want everything of every budget, and the others nothing.
func (w *world) hot(n uint8) {
	for u := range w.budgets {
		for p := range w.running {
			w.do(Action{Kind: Demand, Node: uint8(p.name), Ref: int32(u), Arg: w.hotDemand(p, n, u)})
		}
	}
}

func (w *world) hotDemand(p *process, hot uint8, u int) int64 {
	if uint8(p.name) != hot {
		return 0
	}
	return int64(w.limits[u])
}

// lendTo calms everybody down, and lets n borrow all it can in some steps.
func (w *world) lendTo(n uint8, steps int) {
	w.calmDown()
	w.hot(n)
	w.chat(steps, w.everybody(), w.everybody())
}

// calmDown lets everybody know everything, and often somebody borrow.
func (w *world) calmDown() {
	all := w.everybody()
	for p := range w.running {
		if p.paused {
			w.do(Action{Kind: Resume, Node: uint8(p.name)})
		}
	}
	if q := w.anyone(); q != nil && w.rng.IntN(2) == 0 {
		w.hot(uint8(q.name))
	}
	w.chat(1+w.rng.IntN(3), all, all)
}

// outlast lets a quarantine and every loan run out.
func (w *world) outlast() {
	w.do(Action{Kind: Pass, Arg: 2_000_000_000 + w.rng.Int64N(2_500_000_000)})
}

// scene: news has spread; then a cut, and within it restarts, edits and changed
// demand; then time, and in the end it heals. Most mutants about epochs and
// proof need several of these at once.
func (w *world) scene() {
	w.rewire(100)
	w.rush()
	side := w.cut()
	for range 1 + w.rng.IntN(5) {
		p := w.anyone()
		if p == nil || w.failed != nil {
			return
		}
		w.step++
		n := uint8(p.name)
		switch w.rng.IntN(8) {
		case 0, 1:
			if w.spoils(n) {
				continue
			}
			w.do(Action{Kind: Crash, Node: n})
			if w.rng.Chance(70) {
				w.startAgain(n)
			}
		case 2, 3:
			w.editBy(n)
		case 4:
			w.demand(n)
		case 5:
			w.revive()
		case 6:
			w.do(Action{Kind: Wake, Node: n, Arg: 4_000_000_000})
		case 7:
			w.do(Action{Kind: Pass, Arg: w.rng.Int64N(3_000_000_000)})
		}
		if w.rng.IntN(2) == 0 {
			w.step++
			w.round(sim.Pick(&w.rng, side, w.everybody()&^side, w.everybody()))
		}
	}
	if w.rng.IntN(3) > 0 {
		w.rewire(sim.Pick(&w.rng, w.habit.links...))
		w.rush()
	}
}

// outsider returns a name that is not a member, plus one; 0 if there is none.
func (w *world) outsider(not uint8) uint8 {
	if n, ok := w.find(func(n uint8) bool { return w.greatest.Position(ledger.NodeID(n)) < 0 && n+1 != not }); ok {
		return n + 1
	}
	return 0
}

// race makes two edits whose acknowledgements reach few nodes, so that one node may
// activate the first while others move on to the second.
func (w *world) race() {
	all := w.everybody()
	w.calmDown()
	one := w.outsider(0)
	two := w.outsider(one)
	pickFirst := func(joiner uint8) uint64 {
		if joiner > 0 && w.rng.IntN(3) > 0 {
			return 1 << (joiner - 1)
		}
		return 1 << w.rng.IntN(w.nodes)
	}
	first, second := pickFirst(one), pickFirst(two)
	for turn := range 2 {
		p := w.anyone()
		if p == nil {
			return
		}
		joiner, deaf, only := one, second, first
		flags := int32(Heavy)
		if turn == 1 {
			joiner, deaf, only = two, sim.Pick(&w.rng, first, first, w.some()), second
			flags |= sim.Pick[int32](&w.rng, OnTop, 0)
		}
		if w.rng.IntN(3) == 0 {
			joiner, flags = 0, flags|Roster
		}
		w.editWith(uint8(p.name), flags, joiner)
		hearers := all &^ deaf
		w.chat(1, hearers, hearers)
		w.chat(1, hearers, only)
		if w.rng.IntN(2) == 0 {
			w.chat(1, hearers|only, hearers|only)
			w.chat(1, hearers|only, only)
		}
	}
	w.chat(1, all, all)
}

// comeback adds a forced-out node again and restarts it with its memory, while the node
// that received its base has not heard of that.
func (w *world) comeback(n uint8) {
	all, self := w.everybody(), uint64(1)<<n
	if w.spoils(n) {
		return
	}
	w.calmDown()
	w.do(Action{Kind: Crash, Node: n})
	editor := w.anyone()
	if editor == nil {
		return
	}
	w.editWith(uint8(editor.name), ForceOut|sim.Pick[int32](&w.rng, Heavy, 0), 0)
	w.chat(1, all, all)
	w.outlast()
	w.chat(2, all, all)
	if w.rng.IntN(3) == 0 {
		w.startAgain(n)
	}
	deaf := uint64(1) << w.rng.IntN(w.nodes) &^ self
	if q := w.anyone(); q != nil {
		w.editWith(uint8(q.name), sim.Pick[int32](&w.rng, Heavy, 0), n+1)
	}
	w.chat(1, all&^deaf, all&^deaf)
	if w.procs[n] == nil {
		w.startAgain(n)
	}
	w.chat(3, all&^deaf, all&^deaf)
	w.outlast()
	w.chat(2, all&^deaf, all&^deaf)
	w.chat(1, all, all)
}

// lenderDeath: a lender dies while its loans are in use; it comes back or not; an
// operator who knows of the death, and not of the return, forces it out or edits
// otherwise.
func (w *world) lenderDeath(n uint8) {
	all, dead := w.everybody(), uint64(1)<<n
	q := w.anyone()
	if q == nil || w.spoils(n) {
		return
	}
	borrower := uint8(q.name)
	w.lendTo(borrower, 2)
	w.do(Action{Kind: Crash, Node: n})
	editor := w.anyone()
	if editor == nil {
		return
	}
	unaware := uint64(1) << editor.name
	hidden := sim.Pick(&w.rng, 0, uint64(1)<<borrower, unaware) // does not hear the new life
	if w.rng.IntN(3) > 0 {
		w.startAgain(n)
		for range w.rng.IntN(4) {
			w.chat(1, all, all&^hidden)
			w.chat(1, all&^dead, unaware)
		}
		if w.rng.IntN(3) == 0 {
			w.outlast()
			w.chat(1, all, all&^hidden)
		}
	}
	w.editWith(uint8(editor.name), Heavy|sim.Pick[int32](&w.rng, ForceOut, ForceOut, 0), 0)
	deaf := sim.Pick(&w.rng, dead, 0) // does not hear of the edit
	apart := hidden != 0 && w.rng.IntN(2) == 0
	for range 2 + w.rng.IntN(2) {
		if apart { // the new life hears all, and the hidden one hears all but it
			w.chat(1, all&^dead, all)
			w.chat(1, dead, all&^hidden)
		} else {
			w.chat(1, all&^deaf, all&^deaf)
		}
	}
	if w.rng.IntN(3) == 0 {
		w.outlast()
		w.chat(1, all&^deaf, all&^deaf)
	}
	w.chat(1, all, all)
}

// earlyEdit restarts a lender and edits the epoch while a borrower, unaware of the restart,
// still uses the former life's loan.
func (w *world) earlyEdit(n uint8) {
	all, self := w.everybody(), uint64(1)<<n
	q := w.anyone()
	if q == nil || uint8(q.name) == n || w.spoils(n) {
		return
	}
	borrower := uint64(1) << q.name
	w.lendTo(uint8(q.name), 3)
	w.do(Action{Kind: Crash, Node: n})
	w.startAgain(n)
	if p := w.anyone(); p != nil {
		w.editWith(uint8(p.name), sim.Pick[int32](&w.rng, Heavy, Heavy|Roster, 0), 0)
	}
	for range 3 + w.rng.IntN(4) {
		w.chat(1, all&^self, all)
		w.chat(1, self, all&^borrower)
	}
	w.chat(1, all, all)
}

// namesake restarts a node with its memory. An operator forces the former life out at a
// node that hears of the new life only indirectly.
func (w *world) namesake(n uint8) {
	all, self := w.everybody(), uint64(1)<<n
	p := w.anyone()
	if p == nil || uint8(p.name) == n || w.spoils(n) {
		return
	}
	editor := uint64(1) << p.name
	w.calmDown()
	w.do(Action{Kind: Crash, Node: n})
	w.startAgain(n)
	rest := all &^ editor
	w.chat(1, rest, rest)
	w.outlast()
	w.chat(2, rest, rest)
	w.editWith(uint8(p.name), ForceOut|Heavy, 0)
	others := all &^ self
	w.chat(2, others, others)
	w.outlast()
	w.chat(2, others, others)
	w.chat(1, all, all)
}

// leaver: a borrower leaves the roster, and its lender restarts before the loan
// has run out and without the borrower's having heard of that.
func (w *world) leaver(n uint8) {
	all, self := w.everybody(), uint64(1)<<n
	q := w.anyone()
	if q == nil || uint8(q.name) == n || w.spoils(n) {
		return
	}
	borrower := uint64(1) << q.name
	w.lendTo(uint8(q.name), 2)
	w.editWith(n, 0, leaves+uint8(q.name))
	w.chat(w.rng.IntN(3), all, all)
	w.do(Action{Kind: Publish, Node: n})
	w.do(Action{Kind: Crash, Node: n})
	w.startAgain(n)
	for range 3 {
		w.chat(1, self, all&^borrower)
		w.chat(1, all, all&^borrower)
	}
	w.chat(1, all, all)
}

// lapse lets a node acknowledge an edit to the editor alone, forget it, and restart among
// nodes that never heard of it.
func (w *world) lapse(n uint8) {
	all, self := w.everybody(), uint64(1)<<n
	p := w.anyone()
	if p == nil || uint8(p.name) == n || w.spoils(n) {
		return
	}
	w.calmDown()
	editor := uint64(1) << p.name
	old, before := w.lastOf(uint8(p.name)), w.greatest
	w.editWith(uint8(p.name), Heavy, 0)
	w.chat(1, editor, self)
	w.chat(1, self, editor)
	w.do(Action{Kind: Crash, Node: n})
	if w.rng.IntN(2) == 0 && !w.spoilsDisk(n) {
		w.do(Action{Kind: Lose, Node: n})
	}
	if w.rng.IntN(4) > 0 {
		w.do(Action{Kind: Start, Node: n, Ref: w.idOf(before), Arg: int64(w.rng.Uint64() &^ 1)})
	}
	w.startAgain(n) // if it does not run yet
	rest := all &^ editor
	w.outlast()
	for range 3 {
		w.chat(1, rest, rest)
		w.deliverTo(old, OwnBody, n)
	}
	w.chat(1, rest, self)
	others := sim.Pick(&w.rng, all&^self, all&^self, all)
	for range 2 {
		w.chat(1, editor, all&^self)
		w.chat(1, others, editor)
	}
	w.chat(1, all, all)
}

// lastOf returns the newest row of a name, 0 if none is left.
func (w *world) lastOf(n uint8) int32 {
	for _, m := range slices.Backward(w.pool[max(0, len(w.pool)-99):]) {
		if uint8(m.row.Node) == n {
			return m.id
		}
	}
	return 0
}

// oblivion: an epoch is in force everywhere; then nearly all forget it at once
// and come back among themselves with an older file, and hear old rows of the
// one who remembers.
func (w *world) oblivion(n uint8) {
	all, keeper := w.everybody(), uint64(1)<<n
	before := w.greatest
	w.calmDown()
	old := w.lastOf(n)
	w.editWith(n, Heavy, 0)
	w.chat(3, all, all)
	for i := range w.nodes {
		if i == int(n) || w.rng.IntN(12) == 0 {
			continue
		}
		w.do(Action{Kind: Crash, Node: uint8(i)})
		w.do(Action{Kind: Lose, Node: uint8(i)})
		w.do(Action{Kind: Start, Node: uint8(i), Ref: w.idOf(before), Arg: int64(w.rng.Uint64() &^ 1)})
	}
	rest := all &^ keeper
	w.outlast()
	for range 3 {
		w.chat(1, rest, rest)
		for i := range w.nodes {
			if i != int(n) {
				w.deliverTo(old, OwnBody, uint8(i))
			}
		}
	}
	w.outlast()
	w.chat(2, rest, rest)
	w.chat(1, all, all)
}

// each yields the names in a set.
func each(set uint64) iter.Seq[uint8] {
	return func(yield func(uint8) bool) {
		for m := set; m != 0 && yield(uint8(bits.TrailingZeros64(m))); m &= m - 1 {
		}
	}
}
