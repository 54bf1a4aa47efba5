package schedule

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// absence scripts a situation that random moves rarely produce: the nodes gossip steadily for
// several loan terms, while some of them are partitioned, or stop and return.
func absence(ad *adversary) {
	p := ad.anyone()
	if p == nil {
		return
	}
	n := uint8(p.name)
	ad.rewire(100)
	if ad.rng.Chance(70) {
		resumeAll(ad)
	}
	ad.demand(uint8(ad.rng.IntN(ad.w.nodes)))
	ad.gossipFor(3, 50)
	switch ad.rng.IntN(5) {
	case 0, 1:
		plannedStop(ad, n)
	case 2:
		ad.rewire(sim.Pick(&ad.rng, 60, 80))
		ad.gossipFor(9, 800)
	default:
		ad.cut()
		ad.gossipFor(9, 800)
	}
	for range 1 + ad.rng.IntN(2) {
		disturb(ad, uint8(ad.rng.IntN(ad.w.nodes)))
		if ad.rng.Chance(60) {
			ad.cut()
		} else {
			ad.rewire(sim.Pick(&ad.rng, 70, 100))
		}
		ad.gossipFor(3+ad.rng.IntN(4), sim.Pick[int64](&ad.rng, 50, 900))
	}
}

// resumeAll starts or resumes all processes, and lets enough time pass for start-up quarantines and
// old takeover votes to expire.
func resumeAll(ad *adversary) {
	for i, p := range ad.w.procs[:ad.w.nodes] {
		if p == nil {
			ad.startAgain(uint8(i))
		} else if p.paused {
			ad.do(Action{Kind: Resume, Node: uint8(i)})
		}
	}
	for range 6 {
		ad.gossipFor(1, 1)
		ad.do(Action{Kind: Pass, Arg: 750e6})
	}
}

// gossipFor runs gossip rounds that are up to gap ms apart.
func (ad *adversary) gossipFor(rounds int, gap int64) {
	for range rounds {
		ad.w.step += int64(ad.w.nodes)
		ad.round(ad.names())
		ad.do(Action{Kind: Pass, Arg: ad.rng.Int64N(gap * 1e6)})
		if ad.rng.Chance(25) {
			ad.do(Action{Kind: Wake, Node: uint8(ad.rng.IntN(ad.w.nodes)), Arg: gap * 1e6})
		}
	}
}

// disturb restarts node n or changes the configuration, while takeover votes are in effect.
func disturb(ad *adversary, n uint8) {
	switch ad.rng.IntN(6) {
	case 0, 1:
		ad.restartNow(n)
	case 2:
		if ad.w.disks[n] != nil && !ad.diskLossLosesQuorum(n) {
			ad.do(Action{Kind: Crash, Node: n})
			ad.do(Action{Kind: Lose, Node: n})
			ad.startWith(n, ad.w.list.idOf(ad.w.greatest), 0)
			ad.do(Action{Kind: Publish, Node: n})
			ad.restartNow(n)
		}
	case 3:
		ad.editBy(n)
		ad.gossipFor(ad.rng.IntN(5), 50)
	}
}

func (ad *adversary) restartNow(n uint8) {
	if !ad.crashLosesQuorum(n) {
		ad.do(Action{Kind: Crash, Node: n})
		ad.startWith(n, ad.w.list.idOf(ad.w.greatest), ad.params.regress)
	}
}

// plannedStop stops node n gracefully and usually starts it again. Sometimes the stop directly
// follows a restart, or happens during a partition.
func plannedStop(ad *adversary, n uint8) {
	if ad.crashLosesQuorum(n) {
		return
	}
	if ad.rng.Chance(30) {
		isolateBorrowerOf(ad, n)
	}
	if ad.rng.Chance(25) {
		ad.restartNow(n)
	}
	ad.do(Action{Kind: Leave, Node: n})
	ad.gossipFor(3+ad.rng.IntN(4), 50)
	if ad.rng.Chance(25) {
		ad.editBy(uint8(ad.rng.IntN(ad.w.nodes)))
		ad.gossipFor(ad.rng.IntN(5), 50)
	}
	ad.do(Action{Kind: Crash, Node: n})
	if ad.rng.Chance(80) {
		ad.startAgain(n)
	}
	if ad.rng.Chance(15) {
		repeatHandover(ad, n)
	}
}

// isolateBorrowerOf cuts all inbound links of a node that uses a loan from n.
func isolateBorrowerOf(ad *adversary, n uint8) {
	for i, q := range ad.w.procs[:ad.w.nodes] {
		if q != nil && q.l.HeldFrom(ledger.NodeID(n)) > 0 {
			for from := range ad.w.nodes {
				ad.up[from] &^= 1 << i
			}
			return
		}
	}
	ad.cut()
}

// repeatHandover tests that an outdated handover (the message with which a stopping node gives its
// capacity to its peers) has no effect. It waits until node n is running again. Other nodes then
// restart, and receive n's old handover but no gossip from its current incarnation.
func repeatHandover(ad *adversary, n uint8) {
	var last int32
	for _, m := range ad.w.pool {
		if m.row.Node == ledger.NodeID(n) {
			last = m.id
		}
	}
	ad.cut()
	resumeAll(ad)
	ad.gossipFor(2, 50)
	ad.rewire(100)
	ad.up[n] = 0
	for i := range uint8(ad.w.nodes) {
		if q := ad.w.procs[i]; i != n && q != nil && ad.w.disks[i] == nil && q.l.VoteOf(q.name, ledger.NodeID(n)) == ledger.Alive {
			ad.do(Action{Kind: Crash, Node: i})
			ad.startWith(i, ad.w.list.idOf(ad.w.greatest), 0)
			ad.deliverTo(last, OwnBody, i)
		}
	}
	resumeAll(ad)
}
