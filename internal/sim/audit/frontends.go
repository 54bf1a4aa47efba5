package audit

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/config"
)

const noClass = -1

// frontends summarizes all listener and Envoy rules that charge requests to one class. For each
// strategy, the attacker uses the rule with the weakest protection.
type frontends struct {
	count             int
	pacesOnly         bool
	envoyDefault      bool // Envoy requests that match no rule are charged to this class
	retryBy           config.RetryBy
	cheapest, largest int64 // minimum and maximum cost of a request in this class
	bucketCost        int64 // maximum cost of a request in any class of the budget
	measured          *config.Charge
}

func (g *classAudit) readFrontends() {
	d := &g.frontends
	paces := func(t *config.Target) { d.pacesOnly = d.pacesOnly || t != nil && t.Budget == g.budget.Name }
	for i := range g.cfg.Listeners {
		l := &g.cfg.Listeners[i]
		rules := slices.DeleteFunc(slices.Clone(l.Rules), func(r config.ClassRule) bool { return r.Allow })
		if l.OnUnknown == config.ToDefault {
			rules = append(rules, config.ClassRule{Budget: l.Default.Budget, Class: l.Default.Class, Cost: 1})
		}
		for _, r := range rules {
			paces(cmp.Or(r.Egress, l.Egress))
			g.readRule(l, r)
		}
	}
	for _, e := range g.cfg.Envoy {
		d.envoyDefault = d.envoyDefault || e.OnUnknown == config.ToDefault && g.classOf(e.Default.Budget, e.Default.Class) == g.class
		for _, domain := range e.Domains {
			d.envoyDefault = d.envoyDefault || g.classOf(domain.Budget, domain.Class) == g.class
			for _, r := range domain.Rules {
				if !r.Allow && g.addFrontend(cmp.Or(r.Budget, domain.Budget), cmp.Or(r.Class, domain.Class), r.Cost) {
					g.policy.anonymous = g.policy.anonymous || r.Tenant == ""
					g.policy.inventsNames = g.policy.inventsNames || r.TenantKey == "" || r.Tenant == "remote_address"
					g.policy.keyless = g.policy.keyless || r.TenantKey == ""
					if e.ClientKey == "" {
						d.retryBy = "off"
					}
				}
			}
		}
	}
	d.pacesOnly = d.pacesOnly && d.count == 0
	if d.count == 0 {
		g.addFrontend(g.budget.Name, g.budget.Classes[g.class].Name, g.budget.TypicalCost)
		d.count = 0
		g.policy.inventsNames = true
		g.policy.anonymous = d.envoyDefault
	}
}

func (g *classAudit) readRule(l *config.Listener, r config.ClassRule) {
	d, p := &g.frontends, &g.policy
	charges := r.Charges
	if charges == nil {
		charges = l.Charges
	}
	own := config.Charge{Budget: cmp.Or(r.Budget, l.Budget), Class: r.Class, Cost: r.Cost}
	if !slices.ContainsFunc(charges, func(c config.Charge) bool { return c.Budget == own.Budget && c.Class == own.Class }) {
		charges = append(slices.Clone(charges), own)
	}
	open := l.NamesNoProxy() && !l.Listen.Addr().IsLoopback()
	source := cmp.Or(r.Tenant, l.Tenant, &config.TenantSource{})
	for _, c := range charges {
		if k := g.classOf(c.Budget, c.Class); open && len(r.Match.Header)+len(r.Match.WithoutHeader) > 0 && len(r.Match.Network) == 0 && k != noClass && k < g.class {
			p.picksClass = k
		}
		if !g.addFrontend(c.Budget, c.Class, c.Cost) {
			continue
		}
		p.keyless = p.keyless || source.Header == "" && source.Key == ""
		p.open = p.open || open
		p.forgesNames = p.forgesNames || open && source.Header != ""
		p.inventsNames = p.inventsNames || source.Header == "" || source.Key == ""
		p.unidentified = p.unidentified || source.Header == "" && !source.Client
		if d.retryBy != "off" {
			d.retryBy = l.RetryBy
		}
		if c.Rule().Measure != cost.None {
			d.measured = &c
		} else if g.budget.Limit.Unit != config.Requests {
			p.unmeasuredCost = true
		}
	}
}

// addFrontend records the request cost of one rule, and reports whether the rule charges the
// audited class.
func (g *classAudit) addFrontend(budget, class string, price int64) bool {
	d, k := &g.frontends, g.classOf(budget, class)
	price = max(price, 1)
	if k != noClass {
		d.bucketCost = max(d.bucketCost, price)
	}
	if k != g.class {
		return false
	}
	d.count++
	d.cheapest, d.largest = min(cmp.Or(d.cheapest, price), price), max(d.largest, price)
	return true
}

func (g *classAudit) classOf(budget, class string) int {
	if budget != g.budget.Name {
		return noClass
	}
	return slices.IndexFunc(g.budget.Classes, func(c config.Class) bool { return class == "" || c.Name == class })
}
