package schedule

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// act records and executes the action a. An action whose target does not exist does nothing.
func (w *world) act(a Action) {
	w.nextID = a.ID
	if w.failed != nil {
		return
	}
	if w.record {
		w.done = append(w.done, a)
	}
	w.acted++
	w.hash.Add(uint64(a.Kind)<<56 | uint64(a.Node)<<48 | uint64(a.Then)<<40 | uint64(uint32(a.Ref)))
	w.hash.Add(uint64(a.Arg))
	w.logAction(a)
	w.apply(a)
	w.hash.Add(uint64(w.sum[0])<<20 ^ uint64(w.committed[0]) ^ uint64(w.t))
}

func (w *world) apply(a Action) {
	if int(a.Node) >= w.nodes {
		return
	}
	p := w.procs[a.Node]
	switch a.Kind {
	case Pass:
		w.pass(max(0, a.Arg))
	case Start:
		if p == nil {
			w.start(ledger.NodeID(a.Node), w.list.epochBy(a.Ref), uint64(a.Arg), min(startKind(a.Then), soon), false)
		}
	case Amnesia:
		w.amnesia(ledger.NodeID(a.Node), uint64(a.Arg))
	case Lose:
		w.lose(ledger.NodeID(a.Node))
	case Fill:
		w.full |= 1 << a.Node
	case Empty:
		w.empty(a.Node)
	case Heal:
		w.heal()
	default:
		if p != nil {
			w.applyRunning(a, p)
		}
	}
}

// applyRunning executes the actions that require a running process.
func (w *world) applyRunning(a Action, p *process) {
	switch a.Kind {
	case Demand:
		p.demand[uint(a.Ref)%maxBudgets] = allocator.Rate(max(0, a.Arg))
	case Skew:
		p.clock.SetRate(w.t, a.Arg)
		w.advance(p)
	case Pause:
		p.paused = true
		//mutant:suspend-clock set true
		if w.broken == jumpsClock {
			p.clock.SetRate(w.t, -999_999)
		}
	case Resume:
		p.paused = false
		//mutant:suspend-clock set true
		if w.broken == jumpsClock {
			p.clock.SetRate(w.t, 0)
		}
	case Crash:
		if w.mayLoseState(p.name, false) {
			w.kill(p)
		}
	case Hang:
		w.hang(p)
	case Watchdog:
		p.paused = true
		w.takeOver(p)
		w.check()
	case Edit:
		w.edit(a, p)
	default:
		if !p.paused {
			w.applyAwake(a, p)
		}
	}
}

// applyAwake executes the actions that require a process whose control loop is not paused.
func (w *world) applyAwake(a Action, p *process) {
	switch a.Kind {
	case Publish:
		w.publish(a, p)
	case Deliver:
		if at, ok := slices.BinarySearchFunc(w.pool, a.Ref, func(m message, id int32) int { return cmp.Compare(m.id, id) }); ok {
			w.deliver(&w.pool[at], a, p)
		}
	case Wake:
		w.wake(p, a.Arg)
	case Control:
		w.control(p)
		w.install(p)
	case Freeze:
		if w.lending(p) {
			w.seen.Frozen++
		}
		p.l.Freeze(true)
	case Leave:
		p.leaving = true
		p.l.Leave()
	case Thaw:
		p.l.Freeze(false)
	}
}
