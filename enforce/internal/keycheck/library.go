package keycheck

import (
	"context"
	"slices"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/forwarding"
)

// PayFor adds the keys of an HTTP request that a Go program serves, and calls Pay.
func (h *Check) PayFor(ctx context.Context, r keyapi.Request, attempt Attempt) (result keyapi.Result, ok bool) {
	var f match.Request
	f.Read(r.HTTP, &match.Trust{Hops: r.TrustedHops})
	if f.Problem != "" {
		return keyapi.Result{Problem: f.Problem}, false
	}
	f.Header = r.HTTP.Header // include the hop-by-hop headers, since the program's handler sees them too
	if r.Budget != "" {
		h.AddCost(Cost{Budget: r.Budget, Units: max(r.Cost, 1)})
	}
	h.AddRequest(&f, Tenant{Name: r.Tenant})
	h.watchForwarding(forwarding.Program, &f, "")
	if r.Continued {
		h.items = slices.DeleteFunc(h.items, func(it item) bool { return len(it.CountStatus) > 0 })
	} else {
		h.HoldFor = RenewedTTL
	}
	ok = h.Pay(ctx, attempt)
	return h.Outcome().Result(), ok
}
