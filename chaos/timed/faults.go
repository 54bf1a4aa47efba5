package timed

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// maxBurst is the maximum size of a burst, in units.
const maxBurst = 1_000_000

// ofNetwork reports whether a fault affects the network rather than a node.
func (k FaultKind) ofNetwork() bool { return k <= Mute }

func (w *world) begin(i int) {
	f := w.schedule[i]
	w.noteFault("begins", f)
	w.state[i] = inForce
	h := w.hosts[max(f.Who, 0)] // unused if the fault affects no particular node
	lasts := true
	switch f.Kind {
	case Loss, Duplicates, Late, Jitter, Split, OneWay, Link, Flap, Deaf, Mute:
		defer w.rewire()
	case Slow:
		h.Slow = max(h.Slow, f.Arg)
	case Crash:
		lasts = w.crash(h, f)
	case DieInPublish:
		if lasts = h.Up && w.mayDie(h, false); lasts {
			h.stage, h.killer = int(f.With), i
			w.state[i] = armed
		}
	case Pause:
		if !h.Up {
			lasts = false
		} else if f.Arg&(CutDelivery|CutTurn|CutGrant) != 0 && h.Paused == 0 && h.Stalled == 0 {
			h.armed = i
			w.state[i] = armed
		} else {
			h.pause(i)
		}
	case Stall:
		if lasts = h.Up; lasts {
			w.stall(h, i)
		}
	case DiskFull:
		h.DiskFull = true
	case Freeze:
		if lasts = h.Runs(); lasts {
			w.freeze(h, true)
		}
	case Leave:
		lasts = w.leave(h, i)
	case Poison:
		w.At(w.Now+1, poisons, func() { w.poison(i) })
	default:
		w.applyInstantFault(h, f)
		lasts = false
	}
	if !lasts {
		w.state[i] = over
		return
	}
	w.active = append(w.active, i)
	if w.state[i] == inForce {
		w.finishAfter(f.For, i)
	}
}

// applyInstantFault applies a fault that has no duration.
func (w *world) applyInstantFault(h *host, f Fault) {
	switch f.Kind {
	case Drift:
		// The running timer is not adjusted to the new rate, so the next wake-up is early or
		// late.
		h.Clock.SetRate(w.Now, f.Arg)
	case Wall:
		h.Wall += f.Arg
	case Demand:
		h.Feed()
		h.Load[f.With/8][f.With%8] = f.Arg
	case Burst:
		if h.Up && h.Paused == 0 {
			h.CheckExpiry()
			for b := range h.Load {
				for k := range h.Load[b] {
					h.Offer(b, k, min(f.Arg, maxBurst))
				}
			}
			w.visit(h, f.Arg)
		}
	case Batch:
		w.batch(h, f)
	case Delegate:
		w.delegate(h, f)
	case Edit:
		w.edit(h, f.Arg)
	case Heal:
		w.heal(f)
	}
}

// visit sends a page to a host whose buckets a burst has just emptied, so that the node fetches tokens
// from its peers during whatever faults are active. arg selects the page, its budget and its class.
func (w *world) visit(h *host, arg int64) {
	pages := visitors.Typical()
	r := engine.Request{Budget: int(arg) % len(h.Load), Class: int(arg/8) % w.Setup.Classes, Cost: w.Setup.MaxCost}
	for _, offset := range pages[int(arg/64)%len(pages)] {
		w.At(w.Now+int64(offset), visits, func() {
			if w.Now < w.recoveryEnd { // a recovery period gets no extra requests
				return
			}
			h.Serve(r, w.countWait)
		})
	}
}

// finish ends fault i, if it is not over.
func (w *world) finish(i int) {
	if w.state[i] != armed && w.state[i] != inForce {
		return
	}
	f := w.schedule[i]
	h, was := w.hosts[max(f.Who, 0)], w.state[i]
	// A graceful stop ends after one second, so kill the process now. If the node has crashed and
	// restarted in the meantime, kill the new process only if the cluster can tolerate that.
	graceEnds := f.Kind == Leave && was == armed && h.Up
	if graceEnds && (h.leaving || w.mayDie(h, false)) {
		w.dropFaults(h)
		h.kill()
		w.state[i] = inForce
		w.finishAfter(f.For, i)
		return
	}
	w.state[i] = over
	w.active = slices.DeleteFunc(w.active, func(x int) bool { return x == i })
	w.noteFault("ends", f)
	if f.Kind.ofNetwork() {
		w.rewire()
		return
	}
	switch f.Kind {
	case Slow:
		h.Slow = 0
		h.ResetStarvationCheck()
	case Crash, Leave:
		w.restart(h)
	case DieInPublish:
		if was == armed {
			h.stage = -1
		} else {
			w.restart(h)
		}
	case Pause:
		if was == armed {
			h.armed = -1
		} else if h.Paused > 0 {
			h.resume(&f)
		}
	case Stall:
		if h.Stalled > 0 {
			h.resume(&f)
		}
	case DiskFull:
		h.DiskFull = false
	case Freeze:
		if h.Runs() {
			w.freeze(h, false)
		}
	}
}

func (w *world) freeze(h *host, on bool) {
	if on {
		w.seen.Froze++
	}
	h.CheckExpiry()
	h.Core.Freeze(h.Reading(), h.WallMillis(), on)
	if h.died() {
		return
	}
	h.Turn(h.Reading(), true)
}

func (w *world) stall(h *host, i int) {
	w.seen.Stalled++
	h.Stalled++
	h.Logf("its loop stands still")
	if after := w.schedule[i].Arg; after > 0 {
		w.At(w.Now+after, watches, func() { w.watch(h, i) })
	}
}

// leave starts a graceful stop; the process ends a second later.
func (w *world) leave(h *host, i int) bool {
	if !h.Runs() || h.leaving || !w.mayDie(h, false) {
		return false
	}
	w.seen.Left++
	h.CheckExpiry()
	h.Core.Leave(h.Reading(), h.WallMillis())
	if h.died() {
		return false
	}
	h.Turn(h.Reading(), true)
	h.leaving = true
	w.state[i] = armed
	w.finishAfter(int64(time.Second), i)
	return true
}

// crash ends a process and applies the fault's flags, unless that would break an assumption of
// the protocol.
func (w *world) crash(h *host, f Fault) bool {
	if !h.Up || !w.mayDie(h, f.Arg&LoseDisk != 0) {
		return false
	}
	w.dropFaults(h)
	h.kill()
	if f.Arg&LoseDisk != 0 {
		h.Disk = nil
	}
	if f.Arg&Reboot != 0 {
		ppm := w.Setup.DrawRate(&h.Rand)
		h.Clock = sim.NewClock(w.Now, h.Rand.Int64N(int64(time.Hour)))
		h.Clock.SetRate(w.Now, ppm)
	}
	if f.Arg&SetBack != 0 {
		h.Wall -= hourMillis
	}
	return true
}

// dropFaults ends the faults that no longer apply once h's process is dead.
func (w *world) dropFaults(h *host) {
	w.active = slices.DeleteFunc(w.active, func(i int) bool {
		f := w.schedule[i]
		suspendsProcess := f.Kind == Pause || f.Kind == Stall || f.Kind == Freeze
		isPendingCrash := f.Kind == DieInPublish && w.state[i] == armed
		gone := int(f.Who) == h.ID && (suspendsProcess || isPendingCrash)
		if gone {
			w.state[i] = over
		}
		return gone
	})
}

// mayDie reports whether h may crash without breaking an assumption of rule "witness-has-state". In
// every roster, enough other nodes must keep their state to form the majority that confirms h's
// restart.
func (w *world) mayDie(h *host, losesDisk bool) bool {
	restartsWithState := !losesDisk && h.Disk != nil && !h.Disk.Recovering
	if restartsWithState || !h.hasState() { // the crash destroys no state
		return true
	}
	quorum := 0 // use the largest quorum of any roster, because the parent epoch's roster also counts until a change is activated
	for _, c := range w.Epochs {
		quorum = max(quorum, len(c.Nodes)/2+1)
	}
	for _, c := range w.Epochs {
		members, others := len(c.Nodes), 0
		for _, o := range w.hosts {
			if o != h && engine.InRoster(c, o.Name) && o.hasState() {
				others++
			}
		}
		if others < min(quorum, members-1) {
			return false
		}
	}
	return true
}

// restart starts the node again, unless another fault keeps it down.
func (w *world) restart(h *host) {
	for _, i := range w.active {
		f := w.schedule[i]
		keepsNodeDown := f.Kind == Crash || f.Kind == Leave || f.Kind == DieInPublish
		if int(f.Who) == h.ID && w.state[i] == inForce && keepsNodeDown {
			return
		}
	}
	if h.Up {
		return
	}
	w.seen.Quarantined++
	if h.hasState() {
		w.seen.Restored++
	} else {
		w.seen.LostState++
	}
	h.Start(false)
}
