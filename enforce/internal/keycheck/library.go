package keycheck

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// PayFor adds the keys of an HTTP request that a Go program serves, and calls Pay.
func (h *Hold) PayFor(ctx context.Context, r keyapi.Request) (result keyapi.Result, ok bool) {
	var f match.Request
	if f.Read(r.HTTP, &match.Trust{Hops: r.TrustedHops}); f.Problem != "" {
		return keyapi.Result{Problem: f.Problem}, false
	}
	f.Header = r.HTTP.Header // include the hop-by-hop headers, since the program's handler sees them too
	if r.Budget != "" {
		h.AddCost(Cost{Budget: r.Budget, Units: max(r.Cost, 1)})
	}
	h.AddRequest(&f, Tenant{Name: r.Tenant})
	ok = h.Pay(ctx)
	return h.Result(), ok
}

// AddKey adds a key that the Go program extracted itself, and returns the budget name to pass to
// Settle. found reports whether the named limit exists.
func (h *Hold) AddKey(name, plan string, cost Cost, parts []string) (budget string, found bool, err error) {
	at := slices.IndexFunc(h.limits, func(l limit) bool { return l.Name == name })
	if at < 0 {
		return "", false, nil
	}
	l := &h.limits[at]
	if err := h.addParts(l, plan, cost, parts); err != nil {
		return "", true, err
	}
	if l.Outgoing != nil {
		// Ignore an error: during a configuration change, the key's parts may fit only the new
		// version of the limit.
		_ = h.addParts(&h.limits[at+1], plan, cost, parts)
	}
	return l.CostOf, true, nil
}

func (h *Hold) addParts(l *limit, plan string, cost Cost, parts []string) (err error) {
	it, from := item{limit: l, plan: plan, cost: cost}, len(h.text)
	if len(parts) != len(it.per) {
		return fmt.Errorf("a key of %s is made of %s, but %d parts were given", l.Name, it.DescribeKey(), len(parts))
	}
	for k, part := range parts {
		var f match.Request
		if it.per[k].From == policy.Client {
			if f.Client, err = netip.ParseAddr(part); err != nil {
				return fmt.Errorf("a key of %s: %w", l.Name, err)
			}
			part = ""
		}
		h.appendPart(&it, k, &f, part, unambiguous)
	}
	h.add(it, from)
	return nil
}
