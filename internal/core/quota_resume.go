package core

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/core/share"
)

// If a restarted node knows which quotas its previous incarnation delegated to Envoys, it reserves
// only those quotas and lets the Envoys renew them. That is safe even during the restart
// quarantine. The quarantine protects capacity that the previous incarnation may have lent to
// peers, and capacity that was delegated to an Envoy cannot also have been lent.

// FormerQuotas describes the quotas of one budget that the previous incarnation had delegated to
// proxies when it ended.
type FormerQuotas struct {
	Delegated allocator.Rate // an upper bound on their total
	// Own is a lower bound on the part of Delegated that came from the node's own base rather than
	// from a loan, and that proxies were still renewing. Proxies must not keep more than Own across
	// the restart.
	Own allocator.Rate
}

// resumedQuotas records the result of reserveKnown.
type resumedQuotas struct {
	former map[string]FormerQuotas // by budget name; capped at the base
	epoch  ledger.EpochID
	inc    uint64
	until  int64 // when the reservation ends
	// measuredAt is the time by which the demand of reconnecting Envoys will have been measured.
	measuredAt int64
}

// reserveKnown reserves the previous incarnation's quotas for ttl, instead of the entire base. It
// returns the rate of each budget that the Envoys may carry over.
func (g *quotaGuard) reserveKnown(now int64, former map[string]FormerQuotas, ttl time.Duration) map[string]allocator.Rate {
	own := map[string]allocator.Rate{}
	if g.node.Pos < 0 {
		return own
	}
	r := resumedQuotas{map[string]FormerQuotas{}, g.node.Epoch.ID, g.node.Ledger.Incarnation(), now + int64(ttl), now + int64(ttl)*3/2}
	for _, b := range g.budgets {
		f := former[b.Name]
		f.Delegated = max(0, min(f.Delegated, g.node.Base(b.Index)))
		f.Own = max(0, min(f.Own, f.Delegated))
		r.former[b.Name] = f
		own[b.Name] = f.Own
		b.Limiter.Schedule().Reserve(now, f.Delegated, r.until)
	}
	g.resumed = r
	g.node.Ledger.DeferPortions(r.until)
	return own
}

// Extend implements [share.Quotas]. It adds the previous incarnation's quotas to the schedule of a
// restarted node that peers have confirmed but that is still in quarantine. Until the reservation
// ends, it adds the entire reserved rate, because the limiter subtracts the reservation from the
// schedule.
//
// For a budget with takeover it adds nothing, unless the node has no peers. The previous incarnation
// may have delegated capacity that depends on the peers' votes, and lent its base.
func (g *quotaGuard) Extend(now int64, b *share.Budget, steps []ledger.Step) []ledger.Step {
	r := &g.resumed
	f := r.former[b.Name]
	hasVotes := b.Doc.TakeoverPPM != nil && len(g.node.Epoch.Roster) > 1
	if f.Own == 0 || hasVotes || g.node.Ledger.Incarnation() != r.inc || g.node.Epoch.ID != r.epoch || g.node.Ledger.Active() != r.epoch {
		return steps
	}
	if s := g.node.Ledger.Standing(); !s.Quarantine || !s.Proved || s.Superseded {
		return steps
	}
	if i := slices.IndexFunc(steps, func(s ledger.Step) bool { return s.Until >= r.until }); now < r.until && steps[i].Until > r.until {
		steps = slices.Insert(steps, i, ledger.Step{Until: r.until, Rate: steps[i].Rate})
	}
	for i := range steps {
		if steps[i].Until <= r.until {
			steps[i].Rate += f.Delegated
		} else {
			steps[i].Rate += f.Own
		}
	}
	return steps
}

// keepDelegated lets Envoys renew their current quotas, up to the node's share without borrowed
// capacity.
func keepDelegated(now int64, b *share.Budget, plan []bucket.Step) {
	delegated := make([]allocator.Rate, b.Classes())
	b.Limiter.Schedule().Delegated(now, delegated)
	own := plan[len(plan)-1].Total
	for k, rate := range delegated {
		rate = min(rate, own)
		own -= rate
		for i := range plan {
			plan[i].Carvable[k] = max(plan[i].Carvable[k], rate)
		}
	}
}
