package frontend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Strays warns of this node's rules whose budget or class is missing from doc, and of the
// entries in its key limits that name no team of this node.
func (ds *Doors) Strays(doc *epoch.Document) (warnings []string) {
	if doc == nil {
		return nil
	}
	known := func(budget, class string) bool {
		at := slices.IndexFunc(doc.Budgets, func(b epoch.Budget) bool { return b.Name == budget })
		return at >= 0 && slices.ContainsFunc(doc.Budgets[at].Spec.Classes, func(c allocator.ClassSpec) bool { return c.Name == class })
	}
	stray := func(door, what, budget, class, then string) {
		if budget+class != "" && !known(budget, class) {
			warnings = append(warnings, fmt.Sprintf("%s of this node: %s %s/%s, which is not in the file: %s", door, what, budget, class, then))
		}
	}
	warnings = ds.KnownTenants().UnusedEntries(doc.KeyLimits...)
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, l := range ds.cfg.Listeners {
		door := "listener " + l.Name
		for i, r := range l.Rules {
			stray(door, fmt.Sprintf("rules[%d] sends to", i), r.Budget, r.Class, "its requests are handled by on_unknown")
		}
		for _, own := range l.BackendCharges() {
			stray(door, "a backend pays", own.Budget, own.Class, "it gets no requests")
		}
		stray(door, "its default is", l.Default.Budget, l.Default.Class, "unmatched requests will be refused")
	}
	const unknown = "its descriptors are handled by on_unknown"
	for _, c := range ds.cfg.Envoy {
		door := "envoy door " + c.Name
		for _, d := range c.Domains {
			for i, r := range d.Rules {
				if !r.Allow {
					stray(door, fmt.Sprintf("rules[%d] of domain %s sends to", i, d.Name), cmp.Or(r.Budget, d.Budget), cmp.Or(r.Class, d.Class), unknown)
				}
			}
			if d.Class != "" {
				stray(door, "domain "+d.Name+" sends to", d.Budget, d.Class, unknown)
			}
		}
		stray(door, "its default is", c.Default.Budget, c.Default.Class, "unmatched descriptors will be refused")
	}
	return warnings
}
