package keyadmin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// A key's usage is not its amount minus what is left. That difference includes tokens that other
// nodes have leased, and stops at the amount, which may belong to a smaller plan than the key's. So
// the key's owner is asked.

const (
	usedMethod  = "keys.used"
	usedTimeout = time.Second
)

func (mgr *Manager) ownUsed(requests []replication.Request) (used []int64, err error) {
	limits := mgr.deps.Limits()
	if limits == nil {
		return nil, errNoLimits
	}
	for _, r := range requests {
		if r.ID == 0 || !r.Rule.Valid() {
			return nil, errors.New("the request names an invalid count")
		}
		limits.With(func(core *replication.Core, now int64) { used = append(used, core.Used(now, &r)) })
	}
	return used, nil
}

// usedOf returns the usage for each inspected charge of one key. It falls back on the verdicts if
// the owner cannot tell, because there are several hash secrets or countings.
func (mgr *Manager) usedOf(ctx context.Context, s *subject, charges []keylimit.Charge) []int64 {
	used, requests := make([]int64, len(charges)), make([]replication.Request, len(charges))
	for i, c := range charges {
		used[i] = c.Total()
		requests[i] = c.Request
	}
	if len(charges) == 0 || s.entry.HasFormerCounts() || slices.ContainsFunc(charges, func(c keylimit.Charge) bool { return c.Remaining < 0 || c.HasFormerCounts() }) {
		return used
	}
	var owner string
	s.limits.keyLimits.With(func(core *replication.Core, _ int64) { owner = core.OwnerOf(charges[0].ID) })
	if exact, err := mgr.usedQuery.Ask(ctx, owner, requests); err == nil && len(exact) == len(used) {
		return exact
	}
	return used
}
