package config

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"slices"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/gateway/llm"
)

func (b Backend) hasBudgets() bool { return b.Budget != "" || len(b.Charges) > 0 }

// deployment returns the model that the backend's URL selects, or "".
func (b *Backend) deployment() string {
	u, err := url.Parse(b.URL)
	if err != nil {
		return ""
	}
	return llm.ModelInPath(u.Path)
}

// ownCharges lists the budgets and classes charged for requests sent to this backend.
func (b *Backend) ownCharges() []Charge {
	if b.Budget == "" {
		return b.Charges
	}
	return append([]Charge{{Budget: b.Budget, Class: b.Class}}, b.Charges...)
}

// withBackendCharges returns charges followed by the backends' own charges.
func withBackendCharges(charges []Charge, backends []Backend) []Charge {
	for _, b := range backends {
		charges = slices.Concat(charges, b.ownCharges())
	}
	return charges
}

// allHaveBudgets reports whether the list is not empty and every backend in it has its own budget
// or charges.
func allHaveBudgets(list []Backend) bool { return len(list) > 0 && every(list, Backend.hasBudgets) }

func (l *Listener) backendsOf(r *ClassRule) []Backend {
	if len(r.Backends) > 0 {
		return r.Backends
	}
	return l.Backends
}

// eachBackend yields the backends of a listener and of its rules, with their paths.
func (l *Listener) eachBackend(path string) iter.Seq2[string, *Backend] {
	return func(yield func(string, *Backend) bool) {
		each := func(path string, list []Backend) bool {
			for i := range list {
				if !yield(fmt.Sprintf("%s.backends[%d]", path, i), &list[i]) {
					return false
				}
			}
			return true
		}
		for i, more := 0, each(path, l.Backends); more && i < len(l.Rules); i++ {
			more = each(fmt.Sprintf("%s.rules[%d]", path, i), l.Rules[i].Backends)
		}
	}
}

// BackendCharges lists the charges of all backends of the listener and its rules.
func (l *Listener) BackendCharges() (all []Charge) {
	for _, b := range l.eachBackend("") {
		all = append(all, b.ownCharges()...)
	}
	return all
}

// resolvedRule is a rule, or the listener's default, with inherited listener settings filled in.
type resolvedRule struct {
	path     string
	model    string // the rule's model pattern, if any
	budget   string
	charges  []Charge
	backends []Backend
}

// resolvedRules returns the listener's default and every rule that charges requests. It also works
// on an unvalidated listener.
func (l *Listener) resolvedRules(path string) (all []resolvedRule) {
	if l.OnUnknown == ToDefault || l.OnUnknown == "" {
		all = append(all, resolvedRule{path, "", cmp.Or(l.Default.Budget, l.Budget), l.Charges, l.Backends})
	}
	for i, r := range l.Rules {
		c := resolvedRule{fmt.Sprintf("%s.rules[%d]", path, i), r.Match.Model, cmp.Or(r.Budget, l.Budget), r.Charges, l.backendsOf(&r)}
		if len(c.charges) == 0 {
			c.charges = l.Charges
		}
		if !r.Allow {
			all = append(all, c)
		}
	}
	return all
}

// backendCosts calls charge for each backend that has its own budgets, once with the rule's budget
// and once with the backend's. Both calls get the charges of the rule and the backend together.
func (l *Listener) backendCosts(charge func(own string, charges []Charge)) {
	for _, c := range l.resolvedRules("") {
		for _, b := range c.backends {
			both := slices.Concat(c.charges, b.Charges)
			if b.hasBudgets() {
				charge(c.budget, both)
				charge(b.Budget, both)
			}
		}
	}
}

func gateBackends(list []Backend) (out []gate.Backend, err error) {
	for _, b := range list {
		one := gate.Backend{Weight: int(b.Weight), SetHeaders: b.ownHeaders(), Name: b.account()}
		if one.URL, err = url.Parse(b.URL); err != nil { // validated at load time
			return nil, fmt.Errorf("backend %q: %w", b.URL, err)
		}
		if b.hasBudgets() {
			one.Budgets = &gate.BackendBudgets{Target: gate.Target{Budget: b.Budget, Class: b.Class}, Charges: gateCharges(b.Charges)}
		}
		out = append(out, one)
	}
	return out, nil
}

// routing validates rules that match a model, per-rule backends and per-backend budgets.
func (k frontendChecker) routing(path string, l *Listener) {
	for i := range l.Rules {
		k.ruleRouting(fmt.Sprintf("%s.rules[%d]", path, i), l, &l.Rules[i])
	}
	for at, b := range l.eachBackend(path) {
		if b.Budget != "" || b.Class != "" {
			b.Class = k.c.classOrOnly(b.Budget, b.Class)
			k.target(at, b.Budget, b.Class)
		}
		k.charges(at+".charges", l, b.Charges)
		if b.Budget != "" {
			k.requireOwnBackendChoice(at+".budget", l)
		} else if b.hasBudgets() {
			k.requireOwnBackendChoice(at+".charges", l)
		}
	}
	for _, c := range l.resolvedRules(path) {
		k.chargedOnce(c)
	}
	if l.Egress != nil && slices.ContainsFunc(l.resolvedRules(path), func(c resolvedRule) bool { return c.budget == "" && allHaveBudgets(c.backends) }) {
		k.Fault(path+".egress", needsBudget, "add a budget to the listener")
	}
}

const needsBudget = "needs a budget besides those of the backends"

func (k frontendChecker) ruleRouting(path string, l *Listener, r *ClassRule) {
	at := path + ".match.model"
	switch {
	case r.Match.Model == "":
	case len(l.Backends) == 0:
		k.Fault(at, "is read from the request's body, which a listener without backends never sees", "give the listener backends, so that the calls pass through it")
	case l.Check.Enabled:
		k.Fault(at, "is read from the request's body, which a check never sees", "answer checks at another listener")
	}
	if r.Budget == "" && !r.Allow && allHaveBudgets(l.backendsOf(r)) {
		for field, given := range map[string]bool{"class": r.Class != "", "cost": r.Cost != 1, "egress": r.Egress != nil} {
			if given {
				k.Fault(path+"."+field, needsBudget, "add a budget to the rule, or remove "+field)
			}
		}
	}
	if len(r.Backends) == 0 || r.Allow {
		return
	}
	if len(l.Backends) == 0 {
		k.Fault(path+".backends", "needs a listener that has backends of its own", "list there those that get what no rule matches; with on_unknown: deny they get nothing else")
		return
	}
	k.requireOwnBackendChoice(path+".backends", l)
	for j := range r.Backends {
		at := fmt.Sprintf("%s.backends[%d]", path, j)
		k.backend(at, &r.Backends[j])
		if k.Given(at + ".capacity") {
			k.Fault(at+".capacity", "is for steering, which does not choose among a rule's backends", "remove it")
		}
		if r.Backends[j].Penalty != 0 {
			k.Fault(at+".penalty", "is for steering, which does not choose among a rule's backends", "remove it")
		}
	}
}

// requireOwnBackendChoice reports an error for the field at path, which influences the choice of
// backend, if the listener cannot honour it. That is the case if steering or
// concurrency.per_backend chooses the backend, or if the listener serves forward-auth checks.
func (k frontendChecker) requireOwnBackendChoice(path string, l *Listener) {
	switch {
	case l.Steering.On():
		k.Fault(path, "cannot work with steering, which chooses the backend by itself", "remove one of the two")
	case l.Concurrency != nil && l.Concurrency.PerBackend > 0:
		k.Fault(path, "cannot work with concurrency.per_backend, which chooses the backend by itself", "remove one of the two; per_tenant and limits.in_flight work")
	case l.Check.Enabled:
		k.Fault(path, "cannot work with checks, which go to no backend", "answer checks at another listener")
	}
}

// chargedOnce rejects a budget that both a rule and its backend would charge for the same request.
func (k frontendChecker) chargedOnce(c resolvedRule) {
	for _, b := range c.backends {
		for _, own := range b.ownCharges() {
			if own.Budget != "" && (own.Budget == c.budget || slices.ContainsFunc(c.charges, func(o Charge) bool { return o.Budget == own.Budget })) {
				k.Fault(c.path, fmt.Sprintf("charges budget %s, and so does its backend %s", own.Budget, b.Address()), "charge it in one of the two places")
				return
			}
		}
	}
}

// isBackendBudget reports whether any backend charges the budget.
func (c *Config) isBackendBudget(budget string) bool {
	return slices.ContainsFunc(c.Listeners, func(l Listener) bool {
		return slices.ContainsFunc(l.BackendCharges(), func(own Charge) bool { return own.Budget == budget })
	})
}
