package schedule

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// The two profiles in this file let only a few peers see a node's restart, and then erase the state
// of exactly those peers. The other profiles rarely reach this situation: their gossip rounds soon
// reveal a restart to all nodes, and they avoid losing the state of half of a roster.

// witnessProfiles returns the profiles in which the peers that confirmed a restart (its witnesses)
// lose their state. Half of the seeds use them in the mode forced-removal.
func witnessProfiles(b Profile) []Profile {
	b.Nodes = []int{3, 3, 4, 5, 5, 5, 5, 6, 7}
	b.Members = []int{100, 100, 66}
	b.Budgets = []int{1}
	b.Disks = []int{0, 50, 100}
	b.Force = []int{70}
	b.Roster = []int{0, 0, 50}
	return []Profile{
		// The scripted hiddenRestart scene, with all its details chosen at random.
		b.with("lost-witnesses", 0, func(p *Profile) {
			p.Opening = hiddenRestart
			p.Weights[hides], p.Weights[rounds] = 4, 10
		}),
		// Restarts, state loss and edits happen at random. Gossip rows travel between only two
		// nodes at a time, so few peers see each restart.
		b.with("pairs", 0, func(p *Profile) {
			p.Weights = [moveCount]int{pairs: 300, recovers: 25, bounces: 20, crashes: 10, edits: 15, waitsLong: 60,
				publishes: 100, delivers: 150, replays: 20, wakes: 60, demands: 20, rewires: 10}
			p.Links, p.Rush = []int{0, 30}, []int{0}
		}),
	}
}

// exchange lets two nodes gossip with each other: a sends a new row to b, and then b sends one to
// a.
func (ad *adversary) exchange(a, b uint8) {
	ad.w.step++
	ad.sendRow(a, b)
	ad.sendRow(b, a)
}

// restartUnder restarts node n with the config epoch created by the action whose ID is file. It may
// set n's wall clock back only if all running nodes have seen n's latest incarnation, because the
// protocol assumes that clocks are not set back otherwise.
func (ad *adversary) restartUnder(n uint8, file int32, loseDisk bool) {
	ad.do(Action{Kind: Crash, Node: n})
	if loseDisk {
		ad.do(Action{Kind: Lose, Node: n})
	}
	regress := ad.params.regress
	for p := range ad.w.running {
		if r := p.l.PeerRow(ledger.NodeID(n)); r == nil || r.Inc < ad.w.lastIn[n] {
			regress = 0
		}
	}
	ad.startWith(n, file, regress)
}

// mayRestart, with a chance of 15 %, restarts node n without any peer seeing the restart, and then
// lets n's start-up quarantine pass.
func mayRestart(ad *adversary, n uint8, file int32) {
	if ad.rng.Chance(15) {
		ad.restartUnder(n, file, false)
		ad.passTerm()
	}
}

// recoverAmong restarts n without its persisted state, and lets it exchange rows with the given
// peers.
func (ad *adversary) recoverAmong(n uint8, peers uint64) {
	ad.restartUnder(n, ad.w.list.idOf(ad.w.greatest), true)
	for peer := range each(peers &^ (1 << n)) {
		ad.exchange(n, peer)
	}
}

// changeRosterFor makes a roster change that all nodes acknowledge, but that only x activates.
func changeRosterFor(ad *adversary, editor, x uint8) {
	ad.do(Action{Kind: Edit, Node: editor, Ref: Roster, Arg: int64(ad.rng.Uint64() >> 1), Then: ad.outsider(0)})
	for k := range uint8(ad.w.nodes) {
		ad.sendRow(editor, k)
		ad.sendRow(k, x)
	}
}

// hiddenRestart restarts a node x, and lets the minimum number of peers confirm the restart. Those
// peers crash or lose their state, during the confirmation or after it. A node that has not seen
// the restart then gives x's base share to other nodes. It either forces x out of the roster, or
// relies on an acknowledgement that x sent before the restart.
func hiddenRestart(ad *adversary) {
	for ad.w.failed == nil && ad.revive() {
		ad.w.step++
	}
	ad.calmDown()
	names := ad.shuffledNodes()
	editor, x := names[0], names[1]
	if ad.rng.Chance(40) {
		changeRosterFor(ad, editor, x)
	}
	file := ad.w.list.idOf(ad.w.greatest)
	var before []int32 // rows with which x can activate the current epoch again
	for _, k := range names {
		before = append(before, ad.sendRow(k, x))
	}
	acknowledged := ad.rng.Chance(40)
	if acknowledged {
		mayRestart(ad, x, file)
		ad.editWith(editor, Heavy|OnTop, 0)
		ad.exchange(editor, x)
	}
	ad.restartUnder(x, file, acknowledged)

	unaware := ad.everybody() &^ (1 << x)
	var witnesses []uint8
	for _, k := range names[2:] {
		if p := ad.w.procs[x]; p == nil || p.l.Standing().Proved {
			break
		}
		mayRestart(ad, k, file)
		ad.exchange(x, k)
		if ad.rng.Chance(35) {
			ad.recoverAmong(k, unaware)
		} else {
			witnesses, unaware = append(witnesses, k), unaware&^(1<<k)
		}
	}
	ad.passTerm()
	for _, row := range before {
		ad.do(Action{Kind: Deliver, Node: x, Ref: row, Arg: NoBody, Then: thenControl | thenInstall})
	}
	for _, k := range witnesses {
		switch ad.rng.IntN(8) {
		case 0: // this witness keeps its state
		case 1, 2:
			ad.do(Action{Kind: Crash, Node: k})
		default:
			ad.recoverAmong(k, sim.Pick(&ad.rng, 0, unaware))
			unaware |= 1 << k
		}
	}

	if !acknowledged {
		ad.editWith(editor, ForceOut|OnTop, 0)
	}
	others := ad.everybody() &^ (1 << x)
	ad.meet(others, 1)
	ad.passTerm()
	ad.meet(others, 2)
}
