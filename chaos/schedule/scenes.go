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
func (ad *adversary) everybody() uint64 { return 1<<ad.w.nodes - 1 }

// some is a random set of names.
func (ad *adversary) some() uint64 { return ad.rng.Uint64() & ad.everybody() }

// gossipRounds is some steps in which the nodes in who publish to those in hearers. One row in ten
// misses one of them.
func (ad *adversary) gossipRounds(steps int, who, receivers uint64) {
	old := ad.up
	for ; steps > 0 && ad.w.failed == nil; steps-- {
		ad.w.step++
		for i := range ad.w.nodes {
			ad.up[i] = receivers
			if ad.rng.IntN(10) == 0 {
				ad.up[i] &^= 1 << ad.rng.IntN(ad.w.nodes)
			}
		}
		ad.round(who)
	}
	ad.up = old
}

// hot lets one name want everything of every budget, and the others nothing.
func (ad *adversary) hot(n uint8) {
	for u := range ad.w.budgets {
		for p := range ad.w.running {
			ad.do(Action{Kind: Demand, Node: uint8(p.name), Ref: int32(u), Arg: ad.hotDemand(p, n, u)})
		}
	}
}

func (ad *adversary) hotDemand(p *process, hot uint8, u int) int64 {
	if uint8(p.name) != hot {
		return 0
	}
	return int64(ad.w.limits[u])
}

// lendTo calms everybody down, and lets n borrow all it can in some steps.
func (ad *adversary) lendTo(n uint8, steps int) {
	ad.calmDown()
	ad.hot(n)
	ad.gossipRounds(steps, ad.everybody(), ad.everybody())
}

// calmDown lets everybody know everything, and often somebody borrow.
func (ad *adversary) calmDown() {
	all := ad.everybody()
	for p := range ad.w.running {
		if p.paused {
			ad.do(Action{Kind: Resume, Node: uint8(p.name)})
		}
	}
	if q := ad.anyone(); q != nil && ad.rng.IntN(2) == 0 {
		ad.hot(uint8(q.name))
	}
	ad.gossipRounds(1+ad.rng.IntN(3), all, all)
}

// passTerm lets a quarantine and every loan run out.
func (ad *adversary) passTerm() {
	ad.do(Action{Kind: Pass, Arg: 2_000_000_000 + ad.rng.Int64N(2_500_000_000)})
}

// scene: news has spread; then a cut, and within it restarts, edits and changed
// demand; then time, and in the end it heals. Most mutants about epochs and
// proof need several of these at once.
func scene(ad *adversary) {
	ad.rewire(100)
	ad.spreadUpdates()
	side := ad.cut()
	for range 1 + ad.rng.IntN(5) {
		p := ad.anyone()
		if p == nil || ad.w.failed != nil {
			return
		}
		ad.w.step++
		n := uint8(p.name)
		switch ad.rng.IntN(8) {
		case 0, 1:
			if ad.crashLosesQuorum(n) {
				continue
			}
			ad.do(Action{Kind: Crash, Node: n})
			if ad.rng.Chance(70) {
				ad.startAgain(n)
			}
		case 2, 3:
			ad.editBy(n)
		case 4:
			ad.demand(n)
		case 5:
			ad.revive()
		case 6:
			ad.do(Action{Kind: Wake, Node: n, Arg: 4_000_000_000})
		case 7:
			ad.do(Action{Kind: Pass, Arg: ad.rng.Int64N(3_000_000_000)})
		}
		if ad.rng.IntN(2) == 0 {
			ad.w.step++
			ad.round(sim.Pick(&ad.rng, side, ad.everybody()&^side, ad.everybody()))
		}
	}
	if ad.rng.IntN(3) > 0 {
		ad.rewire(sim.Pick(&ad.rng, ad.params.links...))
		ad.spreadUpdates()
	}
}

// outsider returns a name that is not a member, plus one; 0 if there is none.
func (ad *adversary) outsider(not uint8) uint8 {
	if n, ok := ad.find(func(n uint8) bool { return ad.w.greatest.Position(ledger.NodeID(n)) < 0 && n+1 != not }); ok {
		return n + 1
	}
	return 0
}

// race makes two edits whose acknowledgements reach few nodes, so that one node may
// activate the first while others move on to the second.
func race(ad *adversary) {
	all := ad.everybody()
	ad.calmDown()
	one := ad.outsider(0)
	two := ad.outsider(one)
	pickFirst := func(joiner uint8) uint64 {
		if joiner > 0 && ad.rng.IntN(3) > 0 {
			return 1 << (joiner - 1)
		}
		return 1 << ad.rng.IntN(ad.w.nodes)
	}
	first, second := pickFirst(one), pickFirst(two)
	for turn := range 2 {
		p := ad.anyone()
		if p == nil {
			return
		}
		joiner, deaf, only := one, second, first
		flags := int32(Heavy)
		if turn == 1 {
			joiner, deaf, only = two, sim.Pick(&ad.rng, first, first, ad.some()), second
			flags |= sim.Pick[int32](&ad.rng, OnTop, 0)
		}
		if ad.rng.IntN(3) == 0 {
			joiner, flags = 0, flags|Roster
		}
		ad.editWith(uint8(p.name), flags, joiner)
		receivers := all &^ deaf
		ad.gossipRounds(1, receivers, receivers)
		ad.gossipRounds(1, receivers, only)
		if ad.rng.IntN(2) == 0 {
			ad.gossipRounds(1, receivers|only, receivers|only)
			ad.gossipRounds(1, receivers|only, only)
		}
	}
	ad.gossipRounds(1, all, all)
}

// comeback adds a forced-out node again and restarts it with its memory, while the node
// that received its base has not heard of that.
func comeback(ad *adversary, n uint8) {
	all, self := ad.everybody(), uint64(1)<<n
	if ad.crashLosesQuorum(n) {
		return
	}
	ad.calmDown()
	ad.do(Action{Kind: Crash, Node: n})
	editor := ad.anyone()
	if editor == nil {
		return
	}
	ad.editWith(uint8(editor.name), ForceOut|sim.Pick[int32](&ad.rng, Heavy, 0), 0)
	ad.gossipRounds(1, all, all)
	ad.passTerm()
	ad.gossipRounds(2, all, all)
	if ad.rng.IntN(3) == 0 {
		ad.startAgain(n)
	}
	deaf := uint64(1) << ad.rng.IntN(ad.w.nodes) &^ self
	if q := ad.anyone(); q != nil {
		ad.editWith(uint8(q.name), sim.Pick[int32](&ad.rng, Heavy, 0), n+1)
	}
	ad.gossipRounds(1, all&^deaf, all&^deaf)
	if ad.w.procs[n] == nil {
		ad.startAgain(n)
	}
	ad.gossipRounds(3, all&^deaf, all&^deaf)
	ad.passTerm()
	ad.gossipRounds(2, all&^deaf, all&^deaf)
	ad.gossipRounds(1, all, all)
}

// lenderDeath: a lender dies while its loans are in use; it comes back or not; an
// operator who knows of the death, and not of the return, forces it out or edits
// otherwise.
func lenderDeath(ad *adversary, n uint8) {
	all, dead := ad.everybody(), uint64(1)<<n
	q := ad.anyone()
	if q == nil || ad.crashLosesQuorum(n) {
		return
	}
	borrower := uint8(q.name)
	ad.lendTo(borrower, 2)
	ad.do(Action{Kind: Crash, Node: n})
	editor := ad.anyone()
	if editor == nil {
		return
	}
	unaware := uint64(1) << editor.name
	hidden := sim.Pick(&ad.rng, 0, uint64(1)<<borrower, unaware) // does not hear the new life
	if ad.rng.IntN(3) > 0 {
		ad.startAgain(n)
		for range ad.rng.IntN(4) {
			ad.gossipRounds(1, all, all&^hidden)
			ad.gossipRounds(1, all&^dead, unaware)
		}
		if ad.rng.IntN(3) == 0 {
			ad.passTerm()
			ad.gossipRounds(1, all, all&^hidden)
		}
	}
	ad.editWith(uint8(editor.name), Heavy|sim.Pick[int32](&ad.rng, ForceOut, ForceOut, 0), 0)
	deaf := sim.Pick(&ad.rng, dead, 0) // does not hear of the edit
	apart := hidden != 0 && ad.rng.IntN(2) == 0
	for range 2 + ad.rng.IntN(2) {
		if apart { // the new life hears all, and the hidden one hears all but it
			ad.gossipRounds(1, all&^dead, all)
			ad.gossipRounds(1, dead, all&^hidden)
		} else {
			ad.gossipRounds(1, all&^deaf, all&^deaf)
		}
	}
	if ad.rng.IntN(3) == 0 {
		ad.passTerm()
		ad.gossipRounds(1, all&^deaf, all&^deaf)
	}
	ad.gossipRounds(1, all, all)
}

// earlyEdit restarts a lender and edits the epoch while a borrower, unaware of the restart,
// still uses the former life's loan.
func earlyEdit(ad *adversary, n uint8) {
	all, self := ad.everybody(), uint64(1)<<n
	q := ad.anyone()
	if q == nil || uint8(q.name) == n || ad.crashLosesQuorum(n) {
		return
	}
	borrower := uint64(1) << q.name
	ad.lendTo(uint8(q.name), 3)
	ad.restart(n)
	if p := ad.anyone(); p != nil {
		ad.editWith(uint8(p.name), sim.Pick[int32](&ad.rng, Heavy, Heavy|Roster, 0), 0)
	}
	for range 3 + ad.rng.IntN(4) {
		ad.gossipRounds(1, all&^self, all)
		ad.gossipRounds(1, self, all&^borrower)
	}
	ad.gossipRounds(1, all, all)
}

// namesake restarts a node with its memory. An operator forces the former life out at a
// node that hears of the new life only indirectly.
func namesake(ad *adversary, n uint8) {
	all, self := ad.everybody(), uint64(1)<<n
	p := ad.anyone()
	if p == nil || uint8(p.name) == n || ad.crashLosesQuorum(n) {
		return
	}
	editor := uint64(1) << p.name
	ad.calmDown()
	ad.restart(n)
	rest := all &^ editor
	ad.gossipRounds(1, rest, rest)
	ad.passTerm()
	ad.gossipRounds(2, rest, rest)
	ad.editWith(uint8(p.name), ForceOut|Heavy, 0)
	others := all &^ self
	ad.gossipRounds(2, others, others)
	ad.passTerm()
	ad.gossipRounds(2, others, others)
	ad.gossipRounds(1, all, all)
}

// leaver: a borrower leaves the roster, and its lender restarts before the loan
// has run out and without the borrower's having heard of that.
func leaver(ad *adversary, n uint8) {
	all, self := ad.everybody(), uint64(1)<<n
	q := ad.anyone()
	if q == nil || uint8(q.name) == n || ad.crashLosesQuorum(n) {
		return
	}
	borrower := uint64(1) << q.name
	ad.lendTo(uint8(q.name), 2)
	ad.editWith(n, 0, leaves+uint8(q.name))
	ad.gossipRounds(ad.rng.IntN(3), all, all)
	ad.do(Action{Kind: Publish, Node: n})
	ad.restart(n)
	for range 3 {
		ad.gossipRounds(1, self, all&^borrower)
		ad.gossipRounds(1, all, all&^borrower)
	}
	ad.gossipRounds(1, all, all)
}

// lapse lets a node acknowledge an edit to the editor alone, forget it, and restart among
// nodes that never heard of it.
func lapse(ad *adversary, n uint8) {
	all, self := ad.everybody(), uint64(1)<<n
	p := ad.anyone()
	if p == nil || uint8(p.name) == n || ad.crashLosesQuorum(n) {
		return
	}
	ad.calmDown()
	editor := uint64(1) << p.name
	old, before := ad.lastOf(uint8(p.name)), ad.w.greatest
	ad.editWith(uint8(p.name), Heavy, 0)
	ad.gossipRounds(1, editor, self)
	ad.gossipRounds(1, self, editor)
	ad.do(Action{Kind: Crash, Node: n})
	if ad.rng.IntN(2) == 0 && !ad.diskLossLosesQuorum(n) {
		ad.do(Action{Kind: Lose, Node: n})
	}
	if ad.rng.IntN(4) > 0 {
		ad.startUnder(n, ad.w.list.idOf(before))
	}
	ad.startAgain(n) // if it does not run yet
	rest := all &^ editor
	ad.passTerm()
	for range 3 {
		ad.gossipRounds(1, rest, rest)
		ad.deliverTo(old, OwnBody, n)
	}
	ad.gossipRounds(1, rest, self)
	others := sim.Pick(&ad.rng, all&^self, all&^self, all)
	for range 2 {
		ad.gossipRounds(1, editor, all&^self)
		ad.gossipRounds(1, others, editor)
	}
	ad.gossipRounds(1, all, all)
}

// lastOf returns the newest row of a name, 0 if none is left.
func (ad *adversary) lastOf(n uint8) int32 {
	for _, m := range slices.Backward(ad.w.pool[max(0, len(ad.w.pool)-99):]) {
		if uint8(m.row.Node) == n {
			return m.id
		}
	}
	return 0
}

// oblivion: an epoch is in force everywhere; then nearly all forget it at once
// and come back among themselves with an older file, and hear old rows of the
// one who remembers.
func oblivion(ad *adversary, n uint8) {
	all, survivor := ad.everybody(), uint64(1)<<n
	before := ad.w.greatest
	ad.calmDown()
	old := ad.lastOf(n)
	ad.editWith(n, Heavy, 0)
	ad.gossipRounds(3, all, all)
	for i := range ad.w.nodes {
		if i == int(n) || ad.rng.IntN(12) == 0 {
			continue
		}
		ad.do(Action{Kind: Crash, Node: uint8(i)})
		ad.do(Action{Kind: Lose, Node: uint8(i)})
		ad.startUnder(uint8(i), ad.w.list.idOf(before))
	}
	rest := all &^ survivor
	ad.passTerm()
	for range 3 {
		ad.gossipRounds(1, rest, rest)
		for i := range ad.w.nodes {
			if i != int(n) {
				ad.deliverTo(old, OwnBody, uint8(i))
			}
		}
	}
	ad.passTerm()
	ad.gossipRounds(2, rest, rest)
	ad.gossipRounds(1, all, all)
}

// each yields the names in a set.
func each(set uint64) iter.Seq[uint8] {
	return func(yield func(uint8) bool) {
		for m := set; m != 0 && yield(uint8(bits.TrailingZeros64(m))); m &= m - 1 {
		}
	}
}
