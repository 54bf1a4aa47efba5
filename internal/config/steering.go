package config

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/orca"
)

// Address returns the backend's host and port.
func (b Backend) Address() string {
	u, err := url.Parse(b.URL)
	if err != nil {
		return b.URL
	}
	return strings.ToLower(gate.Backend{URL: u}.Address())
}

// Label returns the backend's name, or its address if it has none.
func (b Backend) Label() string { return cmp.Or(b.Name, b.Address()) }

// PerSecond returns the backend's capacity, or 0 if it has none.
func (b Backend) PerSecond() float64 {
	if b.Capacity == nil {
		return 0
	}
	return units(b.Capacity.Rate)
}

// Metric returns the listener's load_metric, or its default.
func (l *Listener) Metric() orca.Metric { return cmp.Or(orca.Metric(l.LoadMetric), orca.Auto) }

// charged lists the budgets of the listener's default and rules.
func (l *Listener) charged() (budgets []string) {
	if l.OnUnknown == ToDefault {
		budgets = append(budgets, l.Default.Budget)
	}
	for _, r := range l.Rules {
		if !r.Allow && !slices.Contains(budgets, r.Budget) {
			budgets = append(budgets, r.Budget)
		}
	}
	return budgets
}

// SteeredBudget returns the first budget that a listener charges and whose unit is requests. exact
// is true if each unit of that budget is one request to the listener's backends. If the listener
// has export_weights, other frontends without backends may charge the budget too: they are assumed
// to check requests for the external proxy, which then sends those requests to the same backends.
func (c *Config) SteeredBudget(l *Listener) (name string, exact bool) {
	budgets := l.charged()
	at := slices.IndexFunc(budgets, func(name string) bool { return c.budget(name) != nil && c.budget(name).Limit.Unit == Requests })
	if at < 0 {
		return "", false
	}
	name, exact = budgets[at], len(budgets) == 1
	for i := range c.Listeners {
		other := &c.Listeners[i]
		elsewhere := other.Name != l.Name && (l.ExportWeights == nil || len(other.Backends) > 0)
		if elsewhere && slices.Contains(other.charged(), name) || other.variesCost(name) {
			exact = false
		}
	}
	return name, exact && (l.ExportWeights != nil || !c.envoyCharges(name))
}

// variesCost reports whether a request may cost anything other than one unit of the budget.
func (l *Listener) variesCost(budget string) bool {
	names := func(c Charge) bool { return c.Budget == budget }
	return slices.ContainsFunc(l.Charges, names) || slices.ContainsFunc(l.BackendCharges(), names) || slices.ContainsFunc(l.Rules, func(r ClassRule) bool {
		return r.Budget == budget && r.Cost != 1 || slices.ContainsFunc(r.Charges, names)
	})
}

func (c *Config) envoyCharges(budget string) bool {
	var all []string
	for i := range c.Envoy {
		all = append(all, c.Envoy[i].Default.Budget)
		for _, d := range c.Envoy[i].Domains {
			all = append(all, d.Budget)
			for _, r := range d.Rules {
				all = append(all, r.Budget)
			}
		}
	}
	return slices.Contains(all, budget)
}
