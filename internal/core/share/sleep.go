package share

import (
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// A node may have a thousand budgets, of which few are in use. A budget sleeps while no node has demand
// for it, and this node enforces exactly its base. Sample, Settle and Install would then compute the
// same results again and again, so they skip it. Its limiter keeps deciding requests.
//
// Sleeping must change no result. So a budget is woken by everything that could change one, before the
// step that would have seen the change:
//
//   - Its limiter raises a signal when it is used, and so does the watchdog.
//   - Mark and MarkAll wake it. They cover the peers' rows and liveness, the ledger's standing, the
//     activation of an epoch, the kill switch, and the components that adjust targets.
//   - ReceiveMessage, Explain, Draft, Replace and InstallAll wake the budgets that they use.
//
// Only the expiry of the membership lease reaches a budget while it sleeps; see Install.

// trySleep puts a budget to sleep if it is unused. Call it after a reading that found its meter idle.
// The caller then calls Set.dropSleeping.
func (s *Sampler) trySleep(now int64, b *Budget) {
	// The first budget never sleeps, because its view shows whether the live nodes changed.
	if s.NeverSleep || b.Index == 0 || s.set.isStale(b.Index) || !s.unused(now, b) || !b.CanSleep(now, b.Limiter) {
		return
	}
	if s.node.Ledger.News(b.Index) {
		s.set.Mark(b.Index) // as the next Settle would
		return
	}
	// A request updates its counter and then looks for a signal. Here the order is the reverse. So a
	// concurrent request either raises the signal, or is seen by the check that follows.
	if b.Plane.watch(s.signalOf(b)) && b.Unchanged(now, b.Limiter) && !b.Limiter.Schedule().Delegating() {
		b.Sleep(&s.sleepers)
	} else {
		b.Plane.unwatch()
	}
}

func (s *Sampler) signalOf(b *Budget) *sharedbucket.Signal { return s.set.signals.Of(b.Index, &s.Used) }

// unused reports whether the budget has no demand at any node, and nothing that changes with time:
// no loan, takeover vote that matters, proxy quota, exchange of tokens, or pending change of the configuration.
func (s *Sampler) unused(now int64, b *Budget) bool {
	led := s.node.Ledger
	v := &b.View
	account := b.shared.account
	switch {
	case !b.atRest(now, s.node.Ledger) || !led.Usable() || led.Active() != s.node.Epoch.ID || !slices.Equal(v.Live, s.set.live):
		return false
	case len(v.Pressures) > 0 || slices.ContainsFunc(v.Demand, func(d allocator.Rate) bool { return d != 0 }):
		return false
	case len(b.steps) != 1 || b.steps[0] != ledger.Step{Until: math.MaxInt64, Rate: s.node.Base(b.Index)}:
		return false
	case !account.Quiet() || account.Settling():
		return false
	case s.sizing.byRate && account.Buckets != nil: // the node is changing to buckets that follow its rate
		return false
	}
	return !b.Limiter.Schedule().Delegating() && b.ShedTo() == 0 && !b.Paused()
}

func (b *Budget) resume() {
	b.Plane.unwatch()
	b.Resume()
}
