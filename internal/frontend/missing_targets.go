package frontend

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// classNames has the classes of each budget, highest priority first.
type classNames map[string][]string

func classesInForce(budgets gate.Budgets) classNames {
	names := classNames{}
	for _, b := range budgets {
		names[b.Name] = b.Classes
	}
	return names
}

func classesOf(doc *epoch.Document) classNames {
	names := classNames{}
	for _, b := range doc.Budgets {
		if b.Tenant != nil { // no rule or caller can name it
			continue
		}
		for _, c := range b.Spec.Classes {
			names[b.Name] = append(names[b.Name], c.Name)
		}
	}
	return names
}

// frontendTargets lists the classes that one frontend charges.
type frontendTargets struct {
	name      string
	onUnknown config.OnUnknown
	fallback  []config.Target // what a request pays that matches no rule
	rules     []config.Target
	backends  []config.Target
}

func listenerTargets(l *config.Listener) frontendTargets {
	f := frontendTargets{name: "listener " + l.Name, onUnknown: l.OnUnknown}
	f.fallback = targetsOf(l.Default, l.Egress, l.Charges)
	for _, r := range l.Rules {
		f.rules = append(f.rules, targetsOf(config.Target{Budget: r.Budget, Class: r.Class}, r.Egress, r.Charges)...)
	}
	f.backends = targetsOf(config.Target{}, nil, l.BackendCharges())
	return f
}

func envoyTargets(e *config.Envoy) frontendTargets {
	f := frontendTargets{name: "envoy frontend " + e.Name, onUnknown: e.OnUnknown, fallback: targetsOf(e.Default, nil, nil)}
	for _, d := range e.Domains {
		if d.Class != "" {
			f.rules = append(f.rules, config.Target{Budget: d.Budget, Class: d.Class})
		}
		for _, r := range d.Rules {
			if !r.Allow {
				f.rules = append(f.rules, config.Target{Budget: cmp.Or(r.Budget, d.Budget), Class: cmp.Or(r.Class, d.Class)})
			}
		}
	}
	return f
}

func targetsOf(first config.Target, egress *config.Target, charges []config.Charge) []config.Target {
	all := []config.Target{first}
	if egress != nil {
		all = append(all, *egress)
	}
	for _, c := range charges {
		all = append(all, config.Target{Budget: c.Budget, Class: c.Class})
	}
	return slices.DeleteFunc(all, func(t config.Target) bool { return t.Budget == "" })
}

// lostTargets describes what happens to the requests for each class that the frontends of cfg charge,
// and that is not in names.
func lostTargets(cfg *config.Config, names classNames, renamed renames) (problems []string) {
	for i := range cfg.Listeners {
		problems = append(problems, listenerTargets(&cfg.Listeners[i]).lost(names, renamed)...)
	}
	for i := range cfg.Envoy {
		problems = append(problems, envoyTargets(&cfg.Envoy[i]).lost(names, renamed)...)
	}
	return problems
}

// CheckBudgets returns an error if the frontends of cfg charge a budget or class that doc lacks.
func CheckBudgets(cfg *config.Config, doc *epoch.Document) error {
	if problems := lostTargets(cfg, classesOf(doc), nil); len(problems) > 0 {
		return errors.New("with this file, " + problems[0])
	}
	return nil
}

func (f frontendTargets) lost(names classNames, renamed renames) (problems []string) {
	seen := map[config.Target]bool{}
	for _, t := range slices.Concat(f.rules, f.fallback, f.backends) {
		if !seen[t] && !slices.Contains(names[t.Budget], t.Class) {
			problems = append(problems, fmt.Sprintf("%s charges %s/%s, which is not in force, so %s", f.name, t.Budget, t.Class, f.consequence(t, names, renamed)))
		}
		seen[t] = true
	}
	return problems
}

// consequence says what happens to the requests for a missing class; see [gate.Deps].Missing.
func (f frontendTargets) consequence(t config.Target, names classNames, renamed renames) string {
	budgetGone := func(t config.Target) bool { return names[renamed.inForce(t.Budget)] == nil }
	budget := renamed.inForce(t.Budget)
	switch classes := names[budget]; {
	case slices.Contains(classes, t.Class):
		return fmt.Sprintf("those requests pay in %s/%s", budget, t.Class)
	case f.onUnknown.Gate() == gate.UnknownDefault && classes != nil:
		return fmt.Sprintf("those requests pay in %s/%s", budget, classes[len(classes)-1])
	case slices.Contains(f.backends, t):
		return "its backend gets no requests"
	case f.onUnknown == config.Allow:
		return "on_unknown: allow decides those requests"
	case f.onUnknown == config.Deny || slices.ContainsFunc(f.fallback, budgetGone):
		return "those requests are refused"
	}
	return "those requests count as matching no rule"
}

// ruleAlarms reports the rules whose class is not in force, here or in a proxy's snippet. The caller
// holds the manager's lock.
func (m *Manager) ruleAlarms() []api.Alarm {
	if len(m.ruleProblems) > 0 {
		return api.AlarmOf(api.AlarmRule, fault.Join(api.Also, fault.Whole(m.ruleProblems)).
			WithFix("if a deploy is under way, finish it; otherwise, to restore the classes, run subak apply -f FILE --revert with this node's file; to do without them, edit its rules and reload"))
	}
	var gone []string
	for _, p := range m.allPlanners() {
		gone = append(gone, p.GoneClasses()...)
	}
	if len(gone) == 0 {
		return nil
	}
	return api.AlarmOf(api.AlarmRule, fault.New("a proxy asks for quotas of classes that have gone (%.300q), so those requests pay in their budget's lowest class",
		strings.Join(gone, ", ")).WithFix("run subak snippet again, and reload the proxy"))
}

// CheckChange returns warnings about what this node's frontends would lack if next replaced present.
// disrupts reports whether requests would then be refused or lose their class, and are not now.
func (m *Manager) CheckChange(present, next *epoch.Document) (warnings []string, disrupts bool) {
	warnings = m.KnownTenants().UnusedEntries(next.KeyLimits...)
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.unserved(present)
	for _, problem := range m.unserved(next) {
		warnings = append(warnings, "after this change, this node's "+problem)
		disrupts = disrupts || !slices.Contains(before, problem)
	}
	// Programs name their classes themselves. They use the limit API, or embed a node that has no frontends.
	callers := len(m.apis) > 0 || len(m.listeners)+len(m.envoys) == 0
	if removed := classesOf(present).without(classesOf(next)); callers && len(removed) > 0 {
		return append(warnings, "programs that ask for these classes will get an error: "+strings.Join(api.Abbreviate(removed, 5), ", ")), true
	}
	return warnings, disrupts
}

// unserved describes the requests that the frontends cannot charge as configured under doc. The caller
// holds the manager's lock.
func (m *Manager) unserved(doc *epoch.Document) []string {
	problems := lostTargets(m.cfg, classesOf(doc), m.deps.renamesIn(m.cfg, doc))
	for _, l := range doc.KeyLimits {
		if l.CostOf == policy.Priced && !l.OnlyCallers() && m.cfg.Prices == nil && len(m.listeners) > 0 {
			problems = append(problems, fmt.Sprintf("file has no prices, so calls that match the key limit %s are refused", l.Name))
		}
	}
	return problems
}

// without returns the classes that other lacks, as BUDGET/CLASS.
func (n classNames) without(other classNames) (lacking []string) {
	for _, budget := range slices.Sorted(maps.Keys(n)) {
		for _, class := range n[budget] {
			if !slices.Contains(other[budget], class) {
				lacking = append(lacking, budget+"/"+class)
			}
		}
	}
	return lacking
}
