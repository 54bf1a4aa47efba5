package config

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/base/matchspec"
)

// partlyHidden warns if an earlier rule takes some of the requests of rule i, and says nothing about the
// backends or the charge that rule i sets. Its author probably expects both rules to apply.
func (d *linter) partlyHidden(listener string, l *Listener, i int) {
	later := l.Rules[i].Match.Spec()
	for j := range min(i, maxComparedRules) {
		lost := d.lostSetting(listener, l, j, i)
		if lost == "" {
			continue
		}
		both, overlap := new(l.Rules[j].Match.Spec()).Intersect(&later)
		if overlap && !slices.ContainsFunc(l.Rules[:j], func(r ClassRule) bool { return r.covers(&both) }) {
			d.warnf(rulePath(listener, i), "is partly hidden: rules[%d] comes first, and the requests that match both do not get this rule's %s; "+
				"put this rule first, or set %[2]s in rules[%[1]d] too", j, lost)
			return
		}
	}
}

// covers reports whether the rule matches every request that m does.
func (r *ClassRule) covers(m *matchspec.Match) bool { return new(r.Match.Spec()).Covers(m) }

func rulePath(listener string, i int) string { return fmt.Sprintf("%s.rules[%d]", listener, i) }

// lostSetting names the field that rule i sets, and that the earlier rule j leaves to the listener. An
// exemption is meant to hide other rules.
func (d *linter) lostSetting(listener string, l *Listener, j, i int) string {
	earlier, later := &l.Rules[j], &l.Rules[i]
	// The checker has filled in the listener's budget and class, so only the file shows who chose them.
	choosesCharge := func(rule int) bool {
		return d.Given(rulePath(listener, rule)+".budget") || d.Given(rulePath(listener, rule)+".class")
	}
	switch {
	case earlier.Allow:
		return ""
	case len(later.Backends) > 0 && len(earlier.Backends) == 0:
		return "backends"
	case earlier.Budget == later.Budget && earlier.Class == later.Class, choosesCharge(j), !choosesCharge(i):
		return ""
	case earlier.Budget == later.Budget:
		return "class"
	}
	return "budget"
}
