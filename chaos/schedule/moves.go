package schedule

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// startAgain starts node n with the configuration file of a random epoch.
func (ad *adversary) startAgain(n uint8) {
	ad.startWith(n, ad.w.list[ad.rng.IntN(len(ad.w.list))].id, ad.params.regress)
}

// restart crashes node n and starts it again immediately.
func (ad *adversary) restart(n uint8) {
	ad.do(Action{Kind: Crash, Node: n})
	ad.startAgain(n)
}

// startUnder starts node n with a correct wall clock. The parameter file selects its configuration:
// it is the ID of the action that created that config epoch.
func (ad *adversary) startUnder(n uint8, file int32) {
	ad.do(Action{Kind: Start, Node: n, Ref: file, Arg: int64(ad.rng.Uint64() &^ 1)})
}

// startWith is like startUnder, but sets the wall clock back with a chance of regress percent.
func (ad *adversary) startWith(n uint8, file int32, regress int) {
	a := Action{Kind: Start, Node: n, Ref: file, Arg: int64(ad.rng.Uint64() &^ 1)}
	if ad.rng.Chance(regress) {
		a.Arg |= 1
	}
	// One start in four follows its stop closely, and most do in the profile about unreachable nodes.
	if (a.Arg>>1&3 == 1) != (ad.w.profile == "outage") {
		a.Then = uint8(soon)
	}
	ad.do(a)
}

// revive starts a random stopped node, and reports whether there was one.
func (ad *adversary) revive() bool {
	n, ok := ad.find(func(n uint8) bool { return ad.w.procs[n] == nil })
	if ok {
		ad.startAgain(n)
	}
	return ok
}

func (ad *adversary) crashOrRevive(n uint8) {
	if ad.rng.IntN(3) > 0 && ad.revive() {
		ad.spreadUpdates()
		return
	}
	if ad.crashLosesQuorum(n) {
		return
	}
	ad.do(Action{Kind: Crash, Node: n})
	if ad.rng.Chance(ad.params.back) {
		ad.startAgain(n)
	}
	ad.aftermath()
}

// crashLosesQuorum reports whether the adversary should skip a crash of node n. It should if the
// crash would leave half of the members without state, because the rest of the run could then test
// little. One such crash in 32 is allowed anyway.
func (ad *adversary) crashLosesQuorum(n uint8) bool {
	if ad.w.disks[n] != nil || ad.rng.IntN(32) == 0 {
		return false
	}
	return ad.halfWouldLackState(n)
}

func (ad *adversary) diskLossLosesQuorum(n uint8) bool {
	return ad.rng.IntN(32) > 0 && ad.halfWouldLackState(n)
}

// halfWouldLackState reports whether, if n lost its state, at most half of the members of the
// greatest epoch would still have theirs.
func (ad *adversary) halfWouldLackState(n uint8) bool {
	left := 0
	for _, m := range ad.w.greatest.Roster {
		p := ad.w.procs[m.ID]
		hasState := ad.w.disks[m.ID] != nil || p != nil && !p.l.Standing().Recovering // on its disk, or in its process
		if m.ID != ledger.NodeID(n) && hasState {
			left++
		}
	}
	return 2*left <= len(ad.w.greatest.Roster)
}

// bounce restarts node n once or twice, without any time passing.
func (ad *adversary) bounce(n uint8) {
	if ad.crashLosesQuorum(n) {
		return
	}
	for range 1 + ad.rng.IntN(2) {
		ad.restart(n)
	}
	if ad.rng.IntN(2) == 0 {
		ad.deliverFormerLoans(n)
	}
	ad.aftermath()
}

// deliverFormerLoans delivers old rows with loans to a previous incarnation of n. The new
// incarnation first publishes some rows, so that its sequence numbers overlap with those of the
// previous one.
func (ad *adversary) deliverFormerLoans(n uint8) {
	for range 1 + ad.rng.IntN(6) {
		ad.do(Action{Kind: Publish, Node: n})
	}
	found := 0
	for k := len(ad.w.pool) - 1; k >= max(0, len(ad.w.pool)-200) && found < 3; k-- {
		if lends(ad.w.pool[k].row, ledger.NodeID(n)) && ad.rng.IntN(3) == 0 {
			ad.deliverTo(ad.w.pool[k].id, ad.body(), n)
			found++
		}
	}
}

func lends(r *ledger.Row, to ledger.NodeID) bool {
	return slices.ContainsFunc(r.Sections, func(s ledger.Section) bool {
		return slices.ContainsFunc(s.Loans, func(x ledger.Loan) bool { return x.To == to })
	})
}

// aftermath follows up on a crash: sometimes an operator edits the configuration, and sometimes the
// nodes gossip while earlier loans are still in use.
func (ad *adversary) aftermath() {
	if ad.rng.IntN(3) == 0 {
		if q := ad.anyone(); q != nil {
			ad.editBy(uint8(q.name))
		}
	}
	if ad.rng.IntN(2) == 0 {
		ad.spreadUpdates()
	}
}

func (ad *adversary) editBy(n uint8) { ad.editWith(n, 0, 0) }

// editWith edits the configuration at node n, with the given Edit flags plus random ones. joiner
// names a node to add or remove, encoded as in Action.Then, or is 0 for none.
func (ad *adversary) editWith(n uint8, flags int32, joiner uint8) {
	flag := func(percent int, f int32) {
		if ad.rng.Chance(percent) {
			flags |= f
		}
	}
	flag(ad.params.force, ForceOut)
	flag(ad.params.roster, Roster)
	flag(ad.params.budget, Budgets)
	flag(50, DropForced)
	flag(30, OnTop)
	flag(ad.params.heavy, Heavy)
	ad.do(Action{Kind: Edit, Node: n, Ref: flags, Arg: int64(ad.rng.Uint64() >> 1), Then: joiner})
}

// operators edits the configuration at one node, or at two nodes concurrently.
func (ad *adversary) operators(n uint8) {
	ad.editBy(n)
	if ad.rng.Chance(ad.params.concurrentEdit) {
		if q := ad.anyone(); q != nil {
			before := len(ad.w.list)
			ad.editBy(uint8(q.name))
			if uint8(q.name) != n && len(ad.w.list) > before {
				ad.w.seen.ConcurrentEdits++
			}
		}
	}
	ad.spreadUpdates()
}

// spreadUpdates runs a random number of gossip rounds, each of which counts as a step.
func (ad *adversary) spreadUpdates() {
	for range ad.rng.IntN(ad.params.spreadUpdates + 1) {
		if ad.w.failed != nil {
			return
		}
		ad.w.step++
		ad.round(ad.names())
	}
}

// echo delivers one of node n's own gossip rows back to it.
func (ad *adversary) echo(n uint8) {
	for range 8 {
		if len(ad.w.pool) == 0 {
			return
		}
		if m := &ad.w.pool[ad.rng.IntN(len(ad.w.pool))]; m.row.Node == ledger.NodeID(n) {
			ad.deliverTo(m.id, NoBody, n)
			return
		}
	}
}

// replay delivers a few old gossip rows to one process, preferably rows of incarnations that have
// ended.
func (ad *adversary) replay() {
	to := ad.anyone()
	for range 4 {
		if len(ad.w.pool) == 0 || to == nil {
			return
		}
		m := &ad.w.pool[ad.rng.IntN(len(ad.w.pool))]
		if q := ad.w.procs[m.row.Node]; q != nil && q.l.Incarnation() == m.row.Inc && ad.rng.IntN(2) == 0 {
			continue
		}
		ad.deliverTo(m.id, ad.body(), uint8(to.name))
	}
}

// shuffle restarts all running nodes within a short time.
func (ad *adversary) shuffle() {
	for p := range ad.w.running {
		ad.restart(uint8(p.name))
	}
	ad.spreadUpdates()
}

// replaces hangs one process, starts a replacement with the same name, and runs some gossip rounds.
func (ad *adversary) replaces() {
	for p := range ad.w.running {
		if !p.paused && ad.w.mayHang(p) {
			ad.do(Action{Kind: Hang, Node: uint8(p.name)})
			ad.startAgain(uint8(p.name))
			ad.spreadUpdates()
			return
		}
	}
}
