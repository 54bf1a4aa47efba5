package timed

import (
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	inboxMax   = 1024 // packets queued for a stopped process
	hourMillis = int64(3_600_000)
)

// host is a simulated host together with the state of the faults that affect it.
type host struct {
	*engine.Host
	w *world

	inbox   []engine.Packet // packets that arrived while the control loop was stopped
	pending *interrupted
	old     []oldRequest

	armed   int // index of the Pause fault that begins at the next suitable moment; -1 for none
	stage   int // the stage of a pending DieInPublish; -1 for none
	killer  int // index of the pending DieInPublish fault
	dying   bool
	leaving bool
	targets []recentRates  // recent target shares, by budget
	history []shareHistory // by budget

	byRate bool  // the latest process sizes its buckets by its rate
	diedAt int64 // when the previous process ended
}

// interrupted is a packet, or a timer, for which the clock was read just before a pause.
type interrupted struct {
	engine.Packet
	reading int64
	// requestsFirst makes requests run after the pause before the control loop does.
	requestsFirst bool
}

// oldRequest is a request that read the clock just before a pause.
type oldRequest struct {
	budget, class int
	reading       int64
}

func newHost(w *world, e *engine.Host) *host {
	h := &host{Host: e, w: w, armed: -1, stage: -1, targets: make([]recentRates, w.Setup.Budgets), history: make([]shareHistory, w.Setup.Budgets)}
	h.Hooks = engine.Hooks{
		Outbox: h, Intercept: h.intercept, Receiving: h.receiving, Died: h.died, Turned: h.turned, Expired: h.countExpiry,
		Configure: h.configure,
	}
	return h
}

func (h *host) receiving(p engine.Packet) {
	h.noteRow(p)
	h.countDelegatedGrant(p)
}

func (h *host) configure(c *core.Config) {
	c.CountDrop = h.countDrop
	h.chooseSizing(c)
}

// kill ends the process at once. Packets and requests that wait for it are lost.
func (h *host) kill() {
	h.w.seen.Crashed++
	if lends, borrows := h.Loans(); lends || borrows {
		h.w.seen.CrashedWithLoans++
	}
	h.dying = false
	h.leaving = false
	h.stage = -1
	h.armed = -1
	h.inbox = h.inbox[:0]
	h.pending = nil
	h.old = h.old[:0]
	h.diedAt = h.w.Now
	h.Kill()
}

// intercept filters the host's packets and timers. It queues packets while the control loop is
// stopped, and begins a pending Pause fault that was waiting for this kind of event.
func (h *host) intercept(p engine.Packet) bool {
	timer := p.From == nil
	switch {
	case !h.Runs():
		if !timer && len(h.inbox) < inboxMax {
			h.inbox = append(h.inbox, p)
		}
	case timer && h.cuts(CutTurn), !timer && h.cuts(CutDelivery):
		h.interrupt(interrupted{Packet: p, reading: h.Reading()})
	case h.cuts(CutGrant) && p.GrantsTokens():
		h.w.seenFetching.PausedAtGrant++
		h.interrupt(interrupted{Packet: p, reading: h.Reading(), requestsFirst: true})
	}
	return !h.Runs()
}

func (h *host) countExpiry() {
	h.w.seen.Lapsed++
	if !h.Runs() || h.pending != nil {
		h.w.seen.LapsedWhilePaused++
	}
}

func (h *host) countDrop(reason string) {
	switch reason {
	case "own-name-higher":
		h.w.seen.Superseded++
	case "state-not-saved":
		h.w.seen.NotSaved++
	default:
		h.w.seen.Refused++
	}
	h.Logf("drops: %s", reason)
}

// hasState reports whether the node has not lost its protocol state. It examines the running
// process or, if there is none or it is about to exit, the disk.
func (h *host) hasState() bool {
	if h.Up && h.stage < 0 && !h.leaving {
		return !h.Ledger.Standing().Recovering
	}
	return h.Disk != nil && !h.Disk.Recovering
}

func (h *host) turned() {
	if h.w.hasTakeover() {
		h.countTakeover()
	}
	h.poll()
	h.edges()
}

// edges sometimes schedules requests and a control loop iteration for 1 ns before, exactly at, and
// 1 ns after the expiry of a loan.
func (h *host) edges() {
	w := h.w
	if w.drawn.EdgePPM == 0 || h.Rand.Int64N(1_000_000) >= w.drawn.EdgePPM/8 {
		return
	}
	now := h.Reading()
	b := h.Rand.IntN(len(h.Core.Budgets()))
	w.steps = h.Ledger.Steps(now, b, w.steps)
	until := w.steps[0].Until
	if until-now > 2*int64(w.Setup.Term) {
		return
	}
	at := h.Clock.When(w.Now, until)
	for d := int64(-1); d <= 1; d++ {
		w.At(at+d, edge, func() { w.edge(h, d) })
	}
}

// cuts reports whether a pending Pause fault has the given flag, and must therefore begin now.
func (h *host) cuts(flag int64) bool {
	return h.armed >= 0 && h.w.schedule[h.armed].Arg&flag != 0
}

// interrupt begins the pending pause. p is handled after the pause, with the clock reading from
// before it.
func (h *host) interrupt(p interrupted) {
	w, i := h.w, h.armed
	h.armed = -1
	h.pending = &p
	w.seen.PausedAfterClockRead++
	w.finishAfter(w.schedule[i].For, i)
	h.pause(i)
}

func (h *host) pause(i int) {
	h.w.state[i] = inForce
	h.Paused++
	h.w.seen.Paused++
	now := h.Reading()
	for b := range h.Load {
		for k := range h.Load[b] {
			if h.Load[b][k] > 0 && len(h.old) < oldMax {
				h.old = append(h.old, oldRequest{b, k, now})
			}
		}
	}
	h.Logf("pauses for %s", time.Duration(h.w.schedule[i].For))
}

// resume ends one pause or stall of the process. Once no other pause or stall is active, the
// process continues where it stopped.
func (h *host) resume(f *Fault) {
	if f.Kind == Pause {
		h.Paused--
		if f.Arg&InboxLost != 0 {
			h.inbox = h.inbox[:0]
		}
	} else {
		h.Stalled--
	}
	if h.Paused > 0 {
		return
	}
	w := h.w
	h.ResetStarvationCheck()
	h.CheckExpiry()
	for _, o := range h.old {
		w.seen.OldReading++
		if h.Decide(o.reading, o.budget, o.class, 1) {
			w.seen.OldAdmitted++
		}
	}
	h.old = h.old[:0]
	if h.Stalled > 0 {
		return
	}
	h.Logf("goes on")
	if p := h.pending; p != nil {
		h.pending = nil
		h.handleInterrupted(p)
	}
	for i := 0; i < len(h.inbox) && h.Up; i++ {
		h.Receive(h.inbox[i], h.Reading())
	}
	h.inbox = h.inbox[:0]
	if h.Up {
		h.Turn(h.Reading(), true)
	}
}

// handleInterrupted handles the packet or timer at which the process was paused.
func (h *host) handleInterrupted(p *interrupted) {
	if p.requestsFirst {
		h.drain()
		h.Receive(p.Packet, p.reading)
		return
	}
	if p.Data != nil {
		h.Receive(p.Packet, p.reading)
	}
	h.Turn(p.reading, true)
}

// died kills the process if a DieInPublish fault was triggered during the last call to its core,
// and reports whether it did.
func (h *host) died() bool {
	if !h.dying {
		return false
	}
	w, i := h.w, h.killer
	*[dieStages]*int64{&w.seen.DiedInSave, &w.seen.DiedUnsent, &w.seen.DiedHalfSent}[h.stage]++
	h.kill()
	w.state[i] = inForce
	w.finishAfter(w.schedule[i].For, i)
	return true
}
