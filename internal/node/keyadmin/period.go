package keyadmin

import (
	"context"
	"slices"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// resetPeriod resets a key's count for one period. An override record would reset all periods, so
// the count is deleted at its owner instead.
func (mgr *Manager) resetPeriod(ctx context.Context, s *subject, r *api.KeyRequest) (done api.KeyChange, err error) {
	named, err := config.ParseKeyAllowed("", "1/"+r.Period)
	if err != nil || len(named.Amounts) != 1 {
		return done, refuse(web.ErrInvalid, "that is not a period; fix: write the part after the slash of an amount, such as min, 15min, day or month")
	}
	inPeriod := func(a policy.Amount) bool {
		return a.Period == named.Amounts[0].Period && a.Calendar == named.Amounts[0].Calendar
	}
	noAmount := refuse(web.ErrInvalid, "the key has no amount for that period; fix: see subak key show")
	allowed, reset := s.entry.AllowedFor(s.key, r.Plan)
	switch {
	case s.caller.Rule != nil && slices.ContainsFunc(allowed.Amounts, inPeriod):
		return mgr.resetCaller(ctx, s)
	case s.caller.Rule != nil:
		return done, noAmount
	case s.entry.Strict:
		return done, refuse(web.ErrInvalid, "a strict limit cannot reset a single period; fix: reset all periods, or raise that amount for a while")
	case s.lacksFormerCounts():
		return done, refuse(web.ErrInvalid, "nothing was reset: %s", formerUnknown)
	}
	// The charges of a request come first, because they also end a ban. The others cover all plans.
	var charges []keylimit.Charge
	for _, c := range append(s.charges(r.Plan), s.entry.PossibleCharges(s.key, reset)...) {
		if inPeriod(c.Amount) && !slices.ContainsFunc(charges, func(earlier keylimit.Charge) bool { return earlier.ID == c.ID }) {
			charges = append(charges, c)
		}
	}
	if len(charges) == 0 {
		return done, noAmount
	}
	if err := s.limits.keyLimits.Reset(ctx, charges); err != nil {
		return done, err
	}
	peers := mgr.deps.Peers()
	return api.KeyChange{Changed: true, Nodes: len(peers) + 1, Missing: mgr.missingNodes(peers)}, nil
}
