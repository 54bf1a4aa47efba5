package core

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/share"
)

// A new life that knows the former life's quotas reserves only those, and lets the
// Envoys renew them. That is safe even in quarantine: the quarantine waits for capacity
// that the former life lent, and capacity that it assigned from its base was not lent.

// FormerQuotas is what the former life is known to have carved of a budget when it ended.
type FormerQuotas struct {
	Delegated allocator.Rate // at most
	// Own is the part of it that was still being renewed and rested on no loan, at least.
	// Carvers must not take over more.
	Own allocator.Rate
}

// resumedQuotas records the call of ReserveKnown.
type resumedQuotas struct {
	former map[string]FormerQuotas // by budget, within the base
	epoch  ledger.EpochID
	inc    uint64
	until  int64 // of the reserve
	// measuredAt: until then the demand of Envoys that come back may not be measured yet.
	measuredAt int64
}

// reserveKnown reserves the former life's quotas for ttl, instead of the whole base.
// It returns how much of each budget the Envoys may take over.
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
		r.former[b.Name], own[b.Name] = f, f.Own
		b.Limiter.Reserve(now, f.Delegated, r.until)
	}
	g.resumed = r
	g.node.Ledger.DeferPortions(r.until)
	return own
}

// Extend implements [share.Quotas] for a proved node in quarantine. While the reserve
// lasts, the steps include all of it, because the limiter subtracts it again.
// With takeover, the former life may have lent its hard part and assigned its soft part,
// so nothing is added.
func (g *quotaGuard) Extend(now int64, b *share.Budget, steps []ledger.Step) []ledger.Step {
	r := &g.resumed
	f := r.former[b.Name]
	if f.Own == 0 || b.Doc.TakeoverPPM != nil || g.node.Ledger.Incarnation() != r.inc || g.node.Epoch.ID != r.epoch || g.node.Ledger.Active() != r.epoch {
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

// keepDelegated lets Envoys renew their quotas, up to the node's share without loans.
func keepDelegated(now int64, b *share.Budget, plan []enforce.Step) {
	delegated := make([]allocator.Rate, b.Classes())
	b.Limiter.Carved(now, delegated)
	own := plan[len(plan)-1].Total
	for k, rate := range delegated {
		rate = min(rate, own)
		own -= rate
		for i := range plan {
			plan[i].Carvable[k] = max(plan[i].Carvable[k], rate)
		}
	}
}
