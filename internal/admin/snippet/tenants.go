package snippet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/config"
)

// tenants describes how a proxy counts and limits the tenants of a class. The zero value ignores
// tenants.
//
// The node enforces the limits. They are in nginx's snippet only for the server blocks of earlier releases,
// which cannot ask the node, and must not lose those limits when the snippet is generated again.
type tenants struct {
	each    *tenantLimit // the default limit of every tenant, or nil
	named   []*tenantLimit
	blocked []string
	keys    int
	usage   bool // the proxy reports per-tenant counts to the node
}

// tenantLimit holds the token bucket parameters for a group of tenants. Each tenant has its own
// bucket.
type tenantLimit struct {
	rate   float64 // units per second
	burst  int64   // initial tokens of a new tenant
	policy string  // policy name in the RateLimit header
	names  []string
}

// limits returns the default tenant limit, if there is one, followed by the limits of named
// tenants.
func (t tenants) limits() []*tenantLimit {
	if t.each == nil {
		return t.named
	}
	return append([]*tenantLimit{t.each}, t.named...)
}

func (t tenants) refuses() bool { return len(t.limits())+len(t.blocked) > 0 }

// CountsTenants reports whether the proxy counts the bucket's tenants.
func (t tenants) CountsTenants() bool { return t.usage }

// sizes returns a new tenant's initial tokens and the capacity of its token bucket. The capacity is
// at least two requests, so that jitter does not cause refusals for a client that stays within the
// rate.
func (l *tenantLimit) sizes(b *bucket) (start, depth float64) {
	return float64(max(l.burst, b.Cost)), float64(max(l.burst, 2*b.largestCost))
}

func (w *writer) tenantsOf(budget int, class string) tenants {
	b := &w.cfg.Budgets[budget]
	k := slices.IndexFunc(b.Classes, func(c config.Class) bool { return c.Name == class })
	given, name := b.Classes[k].Tenants, b.Name+"/"+class
	if given == nil {
		return tenants{}
	}
	t := tenants{keys: given.Keys, usage: given.Fair}
	rate := given.Each.Amount.Rate
	if !given.Each.IsRate && given.Each.Percent > 0 {
		rate = allocator.Rate(float64(w.base(budget, k)) * float64(given.Each.Percent) / 1e6)
	}
	if rate > 0 {
		t.each = &tenantLimit{rate: perSecond(rate), burst: wholeUnits(rate, b.TenantBurst(given)), policy: name + "/each"}
	}
	for _, n := range given.Named {
		switch {
		case n.Limit == nil:
		case n.Limit.Blocked():
			t.blocked = append(t.blocked, n.Name)
		default:
			burst := wholeUnits(n.Limit.Rate, cmp.Or(given.Burst, n.Limit.Period, b.BurstInForce()))
			t.addNamed(n.Name, tenantLimit{rate: perSecond(n.Limit.Rate), burst: burst, policy: name + "/tenant"})
		}
	}
	return t
}

// addNamed adds a named tenant's limit. Tenants with equal limits share one entry, so that the
// proxy can match all their names in one lookup.
func (t *tenants) addNamed(name string, l tenantLimit) {
	at := slices.IndexFunc(t.named, func(o *tenantLimit) bool { return o.rate == l.rate && o.burst == l.burst })
	if at < 0 {
		at = len(t.named)
		t.named = append(t.named, &l)
	}
	t.named[at].names = append(t.named[at].names, name)
}

func wholeUnits(rate allocator.Rate, in time.Duration) int64 {
	units, _ := wide.Earned(int64(rate), in)
	return units
}

// base returns a class's base share at this node, or the average over all nodes if the
// configuration names no node.
func (w *writer) base(budget, class int) allocator.Rate {
	spec := w.cfg.Specs()[budget]
	if a, err := allocator.New(spec); err == nil {
		for i, n := range w.cfg.Roster() {
			if n.Name == w.cfg.Node.Name && a.Base(class, i) > 0 {
				return a.Base(class, i)
			}
		}
	}
	return spec.Classes[class].Reservation / allocator.Rate(max(1, len(spec.Weights)))
}

// NginxLimits returns the fields of a bucket that describe its tenants' limits.
func (b *bucket) NginxLimits() (lines []string) {
	fields := func(l *tenantLimit) string {
		start, depth := l.sizes(b)
		return fmt.Sprintf("{ rate = %s, start = %s, depth = %s, policy = %q }", number(l.rate), number(start), number(depth), l.policy)
	}
	if b.each != nil {
		lines = append(lines, "limit = "+fields(b.each)+",")
	}
	var named []string
	for _, l := range b.named {
		for _, name := range l.names {
			named = append(named, fmt.Sprintf("    [%s] = %s,", luaString(name), fields(l)))
		}
	}
	for _, name := range b.blocked {
		named = append(named, fmt.Sprintf("    [%s] = { blocked = true, policy = %q },", luaString(name), b.name()+"/tenant"))
	}
	if len(named) > 0 {
		lines = append(append(append(lines, "named = {"), named...), "},")
	}
	return lines
}

// validTenantName reports whether a request could carry this tenant name, which rules out NUL and
// line breaks.
func validTenantName(name string) bool { return !strings.ContainsAny(name, "\x00\r\n") }
