package share

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Sampler reads the budgets' meters, and puts unused budgets to sleep (sleep.go).
type Sampler struct {
	node     *local.Node
	set      *Set
	turns    *Turns
	sizing   *Sizing
	exchange *Exchange
	sleepers demand.Sleepers
	deferred []*Budget // the budgets whose readings are being deferred; see deferred.go

	// Wakeup is triggered by requests that begin to wait for tokens from peers.
	Wakeup sharedbucket.Wakeup
	// Used is triggered by any request while readings are deferred.
	Used sharedbucket.Wakeup
	// NeverSleep keeps all budgets awake. Tests use it to check that sleeping changes no result.
	NeverSleep bool
}

// Sampled summarizes one reading of all meters.
type Sampled struct {
	Busy    bool // there is demand
	Changed bool // the next row will differ
	Jumped  bool // the next row will differ enough to be sent immediately
}

// PressuresFull is the reason that a node counts when its gossip row has no space for a budget's
// pressure.
const PressuresFull = "pressures-full"

// Sample reads the meters and gives the demand to the ledger.
func (s *Sampler) Sample(now int64, leaving bool) (r Sampled) {
	s.StopDeferring()
	pos, pressures := s.node.Pos, 0
	s.sizing.leaving = leaving
	if leaving {
		s.node.Ledger.DeferHandover(s.sizing.grantsEnd(now, s.set.budgets...))
	}
	awake := s.set.Awake()
	s.sleepers.Skip(now, s.node.Tick) // after Awake, because the woken budgets take this reading themselves
	s.exchange.readStocks(now)
	for _, b := range awake {
		if b.Pace().Kind.HoldsPeriod() {
			r.Busy = s.exchange.stepShared(now, b) || r.Busy
		}
		jumped, busy := b.Read(now, b.Limiter, b.View.Pressures, pos >= 0 && b.Total[pos] < b.View.Ceilings[pos])
		if !b.Pace().Kind.HoldsPeriod() {
			r.Busy = s.exchange.stepBurst(now, b) || r.Busy
		}
		if b.Idle() {
			s.trySleep(now, b)
			continue
		}
		r.Jumped, r.Busy = r.Jumped || jumped && !leaving, r.Busy || busy
		if b.Claim(now, b.Alloc, pos, leaving) {
			r.Changed = true
			s.set.Mark(b.Index)
		}
		b.report(s.node.Ledger)
		if !b.Pressure.None() {
			pressures++
		}
	}
	s.set.dropSleeping()
	if pressures > ledger.MaxPressures {
		s.node.CountDrop(PressuresFull)
	}
	if s.turns.step(now, leaving) {
		r.Changed, r.Jumped = true, true
	}
	return r
}
