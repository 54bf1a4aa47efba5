package schedule

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
)

// The other profiles spread news in rounds, so that a restart is soon known to all,
// and they avoid losses of memory that leave half of a roster without. These two
// keep a restart known to a few witnesses, and then take the memory of just those.

// witnessProfiles get half of the seeds of the mode forced-removal.
func witnessProfiles(b Profile) []Profile {
	b.Nodes, b.Members, b.Budgets = []int{3, 3, 4, 5, 5, 5, 5, 6, 7}, []int{100, 100, 66}, []int{1}
	b.Disks, b.Force, b.Roster = []int{0, 50, 100}, []int{70}, []int{0, 0, 50}
	return []Profile{
		// One story, with every part of it left to chance.
		b.with("lost-witnesses", 0, func(p *Profile) {
			p.Opening = (*world).hiddenRestart
			p.Weights[hides], p.Weights[rounds] = 4, 10
		}),
		// The same events without a story: news travels between two nodes at a time.
		b.with("pairs", 0, func(p *Profile) {
			p.Weights = [habitCount]int{pairs: 300, recovers: 25, bounces: 20, crashes: 10, edits: 15, waitsLong: 60,
				publishes: 100, delivers: 150, replays: 20, wakes: 60, demands: 20, rewires: 10}
			p.Links, p.Rush = []int{0, 30}, []int{0}
		}),
	}
}

// exchange lets b hear a, and a hear the answer.
func (w *world) exchange(a, b uint8) {
	w.step++
	w.sendRow(a, b)
	w.sendRow(b, a)
}

// restartUnder restarts n with the config file that action file made. Its wall clock is
// set back only behind a life that the others have heard: the ledger assumes that.
func (w *world) restartUnder(n uint8, file int32, loseDisk bool) {
	w.do(Action{Kind: Crash, Node: n})
	if loseDisk {
		w.do(Action{Kind: Lose, Node: n})
	}
	regress := w.habit.regress
	for p := range w.running {
		if r := p.l.PeerRow(ledger.NodeID(n)); r == nil || r.Inc < w.lastIn[n] {
			regress = 0
		}
	}
	w.startWith(n, file, regress)
}

// mayRestart sometimes gives n a life that nobody has heard of, past its quarantine.
func (w *world) mayRestart(n uint8, file int32) {
	if w.rng.Chance(15) {
		w.restartUnder(n, file, false)
		w.outlast()
	}
}

// recoverAmong restarts n without memory and lets it talk to the given names.
func (w *world) recoverAmong(n uint8, peers uint64) {
	w.restartUnder(n, w.idOf(w.greatest), true)
	for peer := range each(peers &^ (1 << n)) {
		w.exchange(n, peer)
	}
}

// changeRosterFor makes a change of the roster that all acknowledge and x alone activates.
func (w *world) changeRosterFor(editor, x uint8) {
	w.do(Action{Kind: Edit, Node: editor, Ref: Roster, Arg: int64(w.rng.Uint64() >> 1), Then: w.outsider(0)})
	for k := range uint8(w.nodes) {
		w.sendRow(editor, k)
		w.sendRow(k, x)
	}
}

// hiddenRestart: x restarts and is proved by as few witnesses as will do. They die
// or lose their memory, during the proof or after it. An editor that has not heard
// of the restart then gives x's base away: by forcing x out, or on the strength of
// what x acknowledged before it restarted.
func (w *world) hiddenRestart() {
	for w.failed == nil && w.revive() {
		w.step++
	}
	w.calmDown()
	names := w.cast()
	editor, x := names[0], names[1]
	if w.rng.Chance(40) {
		w.changeRosterFor(editor, x)
	}
	file := w.idOf(w.greatest)
	var before []int32 // rows by which x can activate that epoch again
	for _, k := range names {
		before = append(before, w.sendRow(k, x))
	}
	acknowledged := w.rng.Chance(40)
	if acknowledged {
		w.mayRestart(x, file)
		w.editWith(editor, Heavy|OnTop, 0)
		w.exchange(editor, x)
	}
	w.restartUnder(x, file, acknowledged)

	unaware := w.everybody() &^ (1 << x)
	var witnesses []uint8
	for _, k := range names[2:] {
		if p := w.procs[x]; p == nil || p.l.Standing().Proved {
			break
		}
		w.mayRestart(k, file)
		w.exchange(x, k)
		if w.rng.Chance(35) {
			w.recoverAmong(k, unaware)
		} else {
			witnesses, unaware = append(witnesses, k), unaware&^(1<<k)
		}
	}
	w.outlast()
	for _, row := range before {
		w.do(Action{Kind: Deliver, Node: x, Ref: row, Arg: NoBody, Then: thenControl | thenInstall})
	}
	for _, k := range witnesses {
		switch w.rng.IntN(8) {
		case 0: // it remembers
		case 1, 2:
			w.do(Action{Kind: Crash, Node: k})
		default:
			w.recoverAmong(k, sim.Pick(&w.rng, 0, unaware))
			unaware |= 1 << k
		}
	}

	if !acknowledged {
		w.editWith(editor, ForceOut|OnTop, 0)
	}
	others := w.everybody() &^ (1 << x)
	w.meet(others, 1)
	w.outlast()
	w.meet(others, 2)
}
