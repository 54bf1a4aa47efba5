package keyadmin

import (
	"context"
	"errors"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// The callers of ratelimit have overrides as other keys do, but their counts are sums in windows
// of the wall clock. So they are shown and reset in another way.

const (
	callerUnknown = "a fingerprint leads to a count only at a node that has refused or logged the caller lately; give the key itself"
	// ownLimit stands for the limit of a domain's own rule.
	ownLimit = "the limit that its calls state"
)

// callerAmounts returns what is left of a caller's one amount, if it has one.
func callerAmounts(ctx context.Context, s *subject, allowed *policy.Allowed) []api.KeyAmount {
	amounts := []api.KeyAmount{}
	for _, amount := range allowed.Amounts {
		a := api.KeyAmount{Amount: amount.String(), Units: amount.Units, Kind: "window", Most: amount.Units, Left: -1}
		if hits, renews, ok := s.caller.Count(ctx); ok {
			if a.Left = max(0, a.Units-hits); hits > 0 {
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

// resetCaller needs no record: the count itself is lowered, and all nodes read that. The change
// is not reported as saved: it reaches a disk with the next regular save, and only at the nodes that hold the count.
func (d *Manager) resetCaller(ctx context.Context, s *subject) (api.KeyChange, error) {
	switch {
	case !s.caller.Countable():
		return api.KeyChange{}, refuse(web.ErrInvalid, "nothing was reset: %s", callerUnknown)
	case !s.caller.Reset(ctx):
		return api.KeyChange{}, errors.New("the node that counts this key did not answer; try again")
	}
	peers := d.deps.Peers()
	return api.KeyChange{Changed: true, Nodes: len(peers) + 1, Missing: d.missingNodes(peers)}, nil
}
