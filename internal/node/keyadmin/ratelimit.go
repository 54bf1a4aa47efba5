package keyadmin

import (
	"context"
	"errors"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// The callers of a ratelimit listener have overrides like other keys, but their counts are plain
// sums in wall-clock windows. This file shows and resets those counts.

const (
	callerUnknown = "a fingerprint leads to a count only at a node that has refused or logged the caller lately; give the key itself"
	// ownLimit is displayed in place of a limit for a ratelimit domain's catch-all rule, because
	// each request to that rule carries its own limit.
	ownLimit = "the limit that its calls state"
)

// callerAmounts returns the remaining units of a ratelimit caller, which has at most one amount.
func callerAmounts(ctx context.Context, s *subject, allowed *policy.Allowed) []api.KeyAmount {
	amounts := []api.KeyAmount{}
	for _, amount := range allowed.Amounts {
		a := api.KeyAmount{Amount: amount.String(), Units: amount.Units, Kind: "window", Most: amount.Units, Left: -1}
		if hits, renews, ok := s.caller.Count(ctx); ok {
			a.Used, a.Left = &hits, max(0, a.Units-hits)
			if hits > 0 {
				a.RenewsSeconds = renews.Seconds()
			}
			if a.Left == 0 {
				a.RetrySeconds = a.RenewsSeconds
			}
		} else if !s.caller.Countable() {
			a.Unknown = callerUnknown
		}
		amounts = append(amounts, a)
	}
	return amounts
}

// resetCaller resets one key of a ratelimit listener by lowering its cluster-wide count directly,
// so it needs no override record. The change is not reported as saved: it reaches the disk with the
// next periodic save, and only on the nodes that hold the count.
func (mgr *Manager) resetCaller(ctx context.Context, s *subject) (api.KeyChange, error) {
	switch {
	case !s.caller.Countable():
		return api.KeyChange{}, refuse(web.ErrInvalid, "nothing was reset: %s", callerUnknown)
	case !s.caller.Reset(ctx):
		return api.KeyChange{}, errors.New("the node that counts this key did not answer; try again")
	}
	peers := mgr.deps.Peers()
	return api.KeyChange{Changed: true, Nodes: len(peers) + 1, Missing: mgr.missingNodes(peers)}, nil
}
