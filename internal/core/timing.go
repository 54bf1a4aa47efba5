package core

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/rows"
	"github.com/subak-io/subak/internal/core/share"
)

// sampleEvery is the interval between two readings of the demand meters. A sudden change in demand
// is fully visible only after the first complete interval that follows it, on average 1.5 intervals
// after the change.
const sampleEvery = int64(20 * time.Millisecond)

// After idleAfter without demand, the meters are read only every idleEvery (or every half tick, if
// that is shorter), because wake-ups are the main cost of an idle node. The node's base share
// serves the first requests in the meantime.
const (
	idleAfter = int64(time.Second)
	idleEvery = int64(100 * time.Millisecond)
)

// timing decides when the node measures its demand and when it sends a gossip row.
type timing struct {
	node    *local.Node
	shares  *share.Set
	sampler *share.Sampler
	rows    *rows.Exchange
	gapMin  time.Duration

	stage    epochStage      // as of the last iteration of the control loop
	standing ledger.Standing // as of the last iteration of the control loop

	sampleDue, tickDue int64
	deferredUntil      int64 // the tick until which the readings are deferred
	busyAt             int64 // when the node last had any demand
	published          int64 // when the last row was built
	listenEnd          int64 // deadline for delaying the first row; see listening
}

// takeTick reports whether a tick is due, and if so schedules the next one.
func (t *timing) takeTick(now int64) bool {
	if now < t.tickDue {
		return false
	}
	t.tickDue = max(t.tickDue+t.node.Tick.Nanoseconds(), now+t.node.Tick.Nanoseconds()/2)
	return true
}

func (t *timing) sampleIfDue(now int64, tick, leaving bool) (jumped bool) {
	deferring := t.sampler.Deferring()
	if deferring {
		if !tick && !t.sampler.Used.Triggered() {
			return false
		}
		t.catchUp(now)
	}
	// A node that is idle or defers its readings samples at the tick, to save a wake-up.
	samplesAtTick := tick && (deferring || t.sampleGap(now) > sampleEvery)
	due := t.sampler.Wakeup.Triggered() || now >= t.sampleDue || samplesAtTick
	if !due {
		return false
	}
	jumped = t.sample(now, leaving)
	gap := t.sampleGap(now)
	t.sampleDue = now + gap
	t.sampler.Wakeup.Arm(gap > sampleEvery)
	if gap == sampleEvery && t.rows.Calm() && !leaving {
		t.deferredUntil = t.tickDue
		t.sampler.Defer(now)
	}
	return jumped
}

// catchUp gives the meters the readings that were deferred. It gives none for the time by which the
// loop is late, so that the meters can detect a stall of the process.
func (t *timing) catchUp(now int64) {
	for ; t.sampleDue <= min(now, t.deferredUntil); t.sampleDue += sampleEvery {
		t.sampler.ReadEmpty(t.sampleDue)
	}
	t.sampler.StopDeferring()
}

// nextSample returns when the meters must be read next. It stops deferring the readings if a peer's
// message or a command has given the meters work.
func (t *timing) nextSample(now int64) int64 {
	if !t.sampler.Deferring() {
		return t.sampleDue
	}
	if t.rows.Calm() && t.sampler.KeepDeferring(now) && t.shares.Calm(now) {
		return t.deferredUntil
	}
	t.catchUp(now)
	return t.sampleDue
}

func (t *timing) sample(now int64, leaving bool) (jumped bool) {
	s := t.sampler.Sample(now, leaving)
	if s.Busy {
		t.busyAt = now
	}
	if s.Changed {
		t.rows.Wake(now)
	}
	t.node.Urgent = t.node.Urgent || s.Jumped
	return s.Jumped
}

// sampleGap returns the time until the next reading of the meters.
func (t *timing) sampleGap(now int64) int64 {
	if now-t.busyAt < idleAfter {
		return sampleEvery
	}
	return max(sampleEvery, min(idleEvery, t.node.Tick.Nanoseconds()/2))
}

// rowDue reports whether a gossip row should be sent, and when to check again.
func (t *timing) rowDue(now int64, tick, steers bool) (due bool, wake int64) {
	wake = now + t.node.Tick.Nanoseconds()
	switch {
	case t.listening(now):
		return false, wake
	case tick && (steers || !t.rows.MaySkip(now)):
		return true, wake
	case !t.node.Urgent && !t.rows.ReplyIsDue():
		return false, wake
	}
	if earliest := t.published + max(t.gapMin.Nanoseconds(), t.rows.Gap()); now < earliest {
		return false, min(wake, earliest)
	}
	return true, wake
}

// listening reports whether a node that started from a state file is still delaying its first
// gossip message. The node waits up to two ticks for a peer's message, which reveals whether the
// file is an outdated copy.
func (t *timing) listening(now int64) bool {
	return t.published == 0 && now < t.listenEnd && t.node.Ledger.Unconfirmed()
}

// epochStage is the node's progress in a change of config epoch. Peers wait for each stage, so the
// node sends a row as soon as it reaches a new one.
type epochStage struct {
	epoch, active ledger.EpochID
	acked         bool
	recovering    bool // peers do not count a recovering node's confirmation of their start
}

func (t *timing) currentStage() epochStage {
	return epochStage{t.node.Epoch.ID, t.node.Ledger.Active(), t.node.Ledger.Concurs(0, t.node.ID), t.node.Ledger.Standing().Recovering}
}

// noteStanding marks all budgets for recomputation if the node's progress in a config change, or
// its status in the ledger (such as quarantine), has changed.
func (t *timing) noteStanding() {
	if s := t.currentStage(); s != t.stage {
		if s.active != t.stage.active {
			t.rows.DropLeavers()
		}
		t.stage, t.node.Urgent = s, true
		t.shares.MarkAll()
	}
	if s := t.node.Ledger.Standing(); s != t.standing {
		t.standing = s
		t.shares.MarkAll()
	}
}
