package doors

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/epoch"
)

// Strays warns of this node's rules whose budget or class is missing from doc.
func (ds *Doors) Strays(doc *epoch.Document) (warnings []string) {
	if doc == nil {
		return nil
	}
	known := func(budget, class string) bool {
		at := slices.IndexFunc(doc.Budgets, func(b epoch.Budget) bool { return b.Name == budget })
		return at >= 0 && slices.ContainsFunc(doc.Budgets[at].Spec.Classes, func(c allocator.ClassSpec) bool { return c.Name == class })
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, l := range ds.cfg.Listeners {
		for i, r := range l.Rules {
			if !known(r.Budget, r.Class) {
				warnings = append(warnings, fmt.Sprintf("listener %s of this node: rules[%d] sends to %s/%s, which is not in the file: its requests are handled by on_unknown", l.Name, i, r.Budget, r.Class))
			}
		}
		if t := l.Default; t.Budget != "" && !known(t.Budget, t.Class) {
			warnings = append(warnings, fmt.Sprintf("listener %s of this node: its default is %s/%s, which is not in the file: unmatched requests will be refused", l.Name, t.Budget, t.Class))
		}
	}
	for i := range ds.cfg.Envoy {
		warnings = append(warnings, envoyStrays(&ds.cfg.Envoy[i], known)...)
	}
	return warnings
}

// envoyStrays is Strays for a door for Envoys.
func envoyStrays(c *config.Envoy, known func(budget, class string) bool) (warnings []string) {
	stray := func(what, budget, class, then string) {
		if budget+class != "" && !known(budget, class) {
			warnings = append(warnings, fmt.Sprintf("envoy door %s of this node: %s %s/%s, which is not in the file: %s", c.Name, what, budget, class, then))
		}
	}
	const unknown = "its descriptors are handled by on_unknown"
	for _, d := range c.Domains {
		for i, r := range d.Rules {
			stray(fmt.Sprintf("rules[%d] of domain %s sends to", i, d.Name), cmp.Or(r.Budget, d.Budget), cmp.Or(r.Class, d.Class), unknown)
		}
		if d.Class != "" {
			stray("domain "+d.Name+" sends to", d.Budget, d.Class, unknown)
		}
	}
	stray("its default is", c.Default.Budget, c.Default.Class, "unmatched descriptors will be refused")
	return warnings
}
