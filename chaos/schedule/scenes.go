package schedule

import (
	"iter"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// A scene is a scripted sequence of steps that single random steps would rarely produce. The nodes'
// roles, and the steps that are skipped, are still random.

// everybody returns the set of all nodes.
func (ad *adversary) everybody() uint64 { return 1<<ad.w.nodes - 1 }

// some returns a random set of nodes.
func (ad *adversary) some() uint64 { return ad.rng.Uint64() & ad.everybody() }

// gossipRounds runs rounds in which the nodes in who publish to the nodes in receivers. One row in
// ten misses a random node.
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

// hot gives node n demand for the entire limit of every budget, and the other nodes no demand.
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

// lendTo synchronizes the cluster, and then lets node n borrow as much as it can in the given
// number of rounds.
func (ad *adversary) lendTo(n uint8, steps int) {
	ad.calmDown()
	ad.hot(n)
	ad.gossipRounds(steps, ad.everybody(), ad.everybody())
}

// calmDown resumes paused processes and lets all nodes exchange rows. In half of the calls, one
// node also borrows.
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

// passTerm advances time by 2 to 4.5 s, which is about as long as a quarantine or a loan lasts.
func (ad *adversary) passTerm() {
	ad.do(Action{Kind: Pass, Arg: 2_000_000_000 + ad.rng.Int64N(2_500_000_000)})
}

// scene lets the nodes gossip, and then partitions them. During the partition it restarts nodes,
// edits the configuration, changes demand and lets time pass. The partition then usually heals.
// Catching most mutants of the rules for epochs and restarts requires several of these events
// together.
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

// outsider picks a random node that is not in the roster. It returns the node's number plus 1, as
// Action.Then encodes it, or 0 if there is none. exclude is an earlier result that must not be
// returned again, or 0.
func (ad *adversary) outsider(exclude uint8) uint8 {
	if n, ok := ad.find(func(n uint8) bool { return ad.w.greatest.Position(ledger.NodeID(n)) < 0 && n+1 != exclude }); ok {
		return n + 1
	}
	return 0
}

// race makes two configuration edits whose acknowledgements reach only a few nodes. One node may
// then activate the first edit while other nodes adopt the second.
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
		joiner := one
		deaf := second
		only := first
		flags := int32(Heavy)
		if turn == 1 {
			joiner = two
			deaf = sim.Pick(&ad.rng, first, first, ad.some())
			only = second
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

// comeback forces node n out of the roster, adds it again, and restarts it with its persisted
// state. One other node, which may have received n's base share, does not see that n was added
// again.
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

// lenderDeath crashes a lender while its loans are in use, and may restart it. An operator who has
// seen the crash but not the restart then forces the lender out, or makes another edit.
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
	hidden := sim.Pick(&ad.rng, 0, uint64(1)<<borrower, unaware) // this node receives no row of the new incarnation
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
	deaf := sim.Pick(&ad.rng, dead, 0) // this node does not receive the edit
	apart := hidden != 0 && ad.rng.IntN(2) == 0
	for range 2 + ad.rng.IntN(2) {
		if apart { // only the rows from the restarted lender to the hidden node are dropped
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

// earlyEdit restarts a lender and edits the configuration while a borrower, which has not seen the
// restart, still uses a loan from the previous incarnation.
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

// namesake restarts node n with its persisted state. An operator then forces n's previous
// incarnation out of the roster. The operator does so at a node that has received no gossip row
// from n's new incarnation.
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

// leaver removes a borrower from the roster, and restarts its lender before the loan has expired.
// The borrower does not see the restart.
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

// lapse lets a node acknowledge an edit to the editing node only. The node then crashes, may lose
// its state, and restarts among nodes that never received the edit.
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
	ad.startAgain(n) // has no effect if the node is already running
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

// lastOf returns the ID of node n's newest row, or 0 if none of the recent rows is from n.
func (ad *adversary) lastOf(n uint8) int32 {
	for _, m := range slices.Backward(ad.w.pool[max(0, len(ad.w.pool)-99):]) {
		if uint8(m.row.Node) == n {
			return m.id
		}
	}
	return 0
}

// oblivion activates a new config epoch everywhere. Then nearly all nodes except n lose their state
// at once, restart with an older configuration file, and gossip among themselves. From n they
// receive only a gossip row that predates the new epoch.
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

// each yields the nodes in a set.
func each(set uint64) iter.Seq[uint8] {
	return func(yield func(uint8) bool) {
		for m := set; m != 0 && yield(uint8(bits.TrailingZeros64(m))); m &= m - 1 {
		}
	}
}
