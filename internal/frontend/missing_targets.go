package frontend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

// MissingTargets returns a warning for each of this node's rules whose budget or class is missing
// from doc, and for each key limit entry in doc that names a team unknown to this node.
func (m *Manager) MissingTargets(doc *epoch.Document) (warnings []string) {
	if doc == nil {
		return nil
	}
	known := func(budget, class string) bool {
		at := slices.IndexFunc(doc.Budgets, func(b epoch.Budget) bool { return b.Name == budget })
		return at >= 0 && slices.ContainsFunc(doc.Budgets[at].Spec.Classes, func(c allocator.ClassSpec) bool { return c.Name == class })
	}
	checkTarget := func(name, what, budget, class, then string) {
		if budget+class != "" && !known(budget, class) {
			warnings = append(warnings, fmt.Sprintf("%s of this node: %s %s/%s, which is not in the file: %s", name, what, budget, class, then))
		}
	}
	warnings = m.KnownTenants().UnusedEntries(doc.KeyLimits...)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.cfg.Listeners {
		name := "listener " + l.Name
		for i, r := range l.Rules {
			checkTarget(name, fmt.Sprintf("rules[%d] sends to", i), r.Budget, r.Class, "its requests are handled by on_unknown")
		}
		for _, own := range l.BackendCharges() {
			checkTarget(name, "a backend pays", own.Budget, own.Class, "it gets no requests")
		}
		checkTarget(name, "its default is", l.Default.Budget, l.Default.Class, "unmatched requests will be refused")
	}
	const unknown = "its descriptors are handled by on_unknown"
	for _, c := range m.cfg.Envoy {
		name := "envoy frontend " + c.Name
		for _, d := range c.Domains {
			for i, r := range d.Rules {
				if !r.Allow {
					checkTarget(name, fmt.Sprintf("rules[%d] of domain %s sends to", i, d.Name), cmp.Or(r.Budget, d.Budget), cmp.Or(r.Class, d.Class), unknown)
				}
			}
			if d.Class != "" {
				checkTarget(name, "domain "+d.Name+" sends to", d.Budget, d.Class, unknown)
			}
		}
		checkTarget(name, "its default is", c.Default.Budget, c.Default.Class, "unmatched descriptors will be refused")
	}
	return warnings
}
