package schedule

import (
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// outageEvery says which seeds use the profile "outage": one in so many.
const outageEvery = 16

// outageProfile returns the profile in which changes stay pending, because some member never takes
// part. It targets the rules under which a node uses capacity without an activation.
func outageProfile(b Profile) Profile {
	return b.with("outage", 0, func(p *Profile) {
		p.Opening = outage
		p.Nodes = []int{3, 3, 3, 4, 5, 5}
		p.Members = []int{100, 100, 100, 66}
		p.Budgets = []int{2, 2, 3}
		p.Disks, p.Regress = []int{100, 100, 100, 50}, []int{0}
	})
}

// outage removes a budget, and then runs random steps of small groups of nodes: edits that add the
// budget again, rival edits, forced removals and restarts.
func outage(ad *adversary) {
	ad.meetForATerm(ad.everybody())
	ad.do(Action{Kind: Edit, Ref: Amend | Budgets, Arg: ad.detail()})
	ad.meet(ad.everybody(), 3)
	for range 30 {
		s := ad.shuffledNodes()
		n, group := s[0], uint64(0)
		for _, k := range s[:2+ad.rng.IntN(len(s)-2)] {
			group |= 1 << k
		}
		if ad.w.Takeover && ad.rng.Chance(15) {
			maintenance(ad, s)
			continue
		}
		switch ad.rng.IntN(12) {
		case 0, 1, 2, 3:
			ad.do(Action{Kind: Edit, Node: n, Ref: Amend | sim.Pick[int32](&ad.rng, 0, Budgets, Budgets) | sim.Pick[int32](&ad.rng, 0, OnTop, OnTop), Arg: ad.detail()})
		case 4, 5:
			forceOutBehindAnEdit(ad, s)
		case 6:
			ad.do(Action{Kind: Edit, Node: n, Ref: sim.Pick[int32](&ad.rng, Roster, Budgets), Arg: ad.detail()})
		case 7, 8:
			ad.restartNow(n)
			ad.meetForATerm(group)
		case 9:
			disturb(ad, n)
		case 10:
			ad.meetForATerm(group)
		case 11:
			ad.replay()
			ad.demand(n)
			group = sim.Pick(&ad.rng, group, ad.everybody())
		}
		ad.meet(group, ad.rng.IntN(4))
	}
}

// forceOutBehindAnEdit crashes the first node of s, often just after an edit of its own. The second
// node forces it out, which the others may miss. The first node then returns.
func forceOutBehindAnEdit(ad *adversary, s []uint8) {
	x, editor := s[0], s[1]
	if ad.crashLosesQuorum(x) {
		return
	}
	edit := func(n uint8, flags int32) { ad.do(Action{Kind: Edit, Node: n, Ref: flags, Arg: ad.detail()}) }
	if ad.rng.Chance(70) {
		edit(x, Amend|OnTop)
		edit(x, Amend|OnTop)
	}
	ad.do(Action{Kind: Crash, Node: x})
	edit(editor, ForceOut|sim.Pick[int32](&ad.rng, 0, DropForced))
	others := ad.everybody() &^ (1 << x)
	witnesses := ad.some()
	if ad.rng.Chance(50) {
		ad.meetForATerm(sim.Pick(&ad.rng, others, others&ad.some()))
	} else { // all acknowledge the removal, but only the editor activates it
		ad.meet(others, 3)
		ad.do(Action{Kind: Pass, Arg: 4_500_000_000})
		ad.do(Action{Kind: Control, Node: editor})
		witnesses = others &^ (1 << editor)
	}
	if ad.rng.Chance(30) {
		edit(s[2], Amend|OnTop)
	}
	ad.startUnder(x, 0)
	for n := range each(witnesses &^ (1 << x)) {
		ad.sendRow(x, n)
	}
	ad.meetForATerm(1<<x | witnesses)
}

func (ad *adversary) detail() int64 { return int64(ad.rng.Uint64() >> 1) }

// amend makes the new epoch e resemble the epoch from, as an operator's next edit would. It keeps
// the weights, and for most budgets also the takeover and the proportions of the bases.
func amend(rng *sim.Rand, e, from *ledger.Epoch) {
	if !slices.EqualFunc(e.Roster, from.Roster, func(x, y ledger.Member) bool { return x.ID == y.ID }) {
		return
	}
	e.Roster = from.Roster
	e.Scales = e.ID.Hash%4 < 3
	for i := range e.Budgets {
		b, at := &e.Budgets[i], placeOf(from, e.Budgets[i].Name)
		if at < 0 || rng.Chance(30) {
			continue
		}
		old := from.Budgets[at]
		b.Base = slices.Clone(old.Base)
		if rng.Chance(80) {
			b.Takeover, b.SoftPPM = old.Takeover, old.SoftPPM
		}
		halve := sumOf(b.Base) > 2400 && rng.Chance(30)
		double := e.ID.Hash>>2%3 == 0
		for k := range b.Base {
			if halve {
				b.Base[k] /= 2
			} else if double {
				b.Base[k] *= 2
			}
		}
	}
}

// noteAdoption records that p has adopted e, which may raise the bound of a budget that e adds.
func (w *world) noteAdoption(p *process, e *ledger.Epoch) {
	for i := range w.list {
		if w.list[i].epoch == e && e.Position(p.name) >= 0 {
			w.list[i].adopters |= 1 << p.name
		}
	}
	w.limit()
}

// countPending updates the counters of the capacity that p uses while its epoch is not active.
func (w *world) countPending(p *process) {
	e, active := p.l.Epoch(), w.list.epochOf(p.l.Active())
	if active == nil || active == e {
		return
	}
	for b := range e.Budgets {
		switch {
		case p.l.Ceiling(p.clock.At(w.t), b) == 0:
		case placeOf(active, e.Budgets[b].Name) < 0:
			w.seen.ServedAdded++
		case p.l.Ceiling(math.MaxInt64, b) > baseOf(active, e.Budgets[b].Name, p.name):
			w.seen.ServedScaled++
		case p.startedUnder == e && len(e.Roster) > 2:
			w.seen.ResumedPending++
		}
	}
}

// baseOf returns a node's base in a budget that e has.
func baseOf(e *ledger.Epoch, budget string, node ledger.NodeID) allocator.Rate {
	at := e.Position(node)
	if at < 0 {
		return 0
	}
	return e.Budgets[placeOf(e, budget)].Base[at]
}
