package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/hostname"
)

// partlyHidden warns if an earlier rule takes some of the requests of rule i, and says nothing about the
// backends or the charge that rule i sets. Its author probably expects both rules to apply.
func (d *linter) partlyHidden(listener string, l *Listener, i int) {
	later := &l.Rules[i]
	for j := range min(i, maxComparedRules) {
		lost := d.lostSetting(listener, l, j, i)
		if lost == "" {
			continue
		}
		both, overlap := l.Rules[j].Match.intersect(&later.Match)
		if overlap && !slices.ContainsFunc(l.Rules[:j], func(r ClassRule) bool { return r.Match.covers(&both) }) {
			d.warnf(rulePath(listener, i), "is partly hidden: rules[%d] comes first, and the requests that match both do not get this rule's %s; "+
				"put this rule first, or set %[2]s in rules[%[1]d] too", j, lost)
			return
		}
	}
}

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

// intersect returns a match for at least the requests that meet both m and o. overlap is false if no
// request can.
func (m *Match) intersect(o *Match) (both Match, overlap bool) {
	overlap = true
	narrower := func(p, q string) string {
		overlap = overlap && patternsOverlap(p, q)
		if patternCovers(p, q) {
			return q
		}
		return p
	}
	merge := func(p, q map[string]string) map[string]string {
		merged := map[string]string{}
		maps.Copy(merged, p)
		for name, pattern := range q {
			merged[name] = narrower(p[name], pattern)
		}
		return merged
	}
	both = Match{
		Path:          narrower(m.Path, o.Path),
		Host:          narrower(hostname.Pattern(m.Host), hostname.Pattern(o.Host)),
		Model:         narrower(strings.ToLower(m.Model), strings.ToLower(o.Model)),
		Header:        merge(m.Header, o.Header),
		Cookie:        merge(m.Cookie, o.Cookie),
		Query:         merge(m.Query, o.Query),
		Cleared:       cmp.Or(m.Cleared, o.Cleared),
		WithoutHeader: slices.Concat(m.WithoutHeader, o.WithoutHeader),
		ExceptNetwork: slices.Concat(m.ExceptNetwork, o.ExceptNetwork),
		Method:        inBoth(m.Method, o.Method, func(a, b string) bool { return a == b }),
		Network:       inBoth(m.Network, o.Network, func(a, b netip.Prefix) bool { return allWithin([]netip.Prefix{a}, []netip.Prefix{b}) }),
	}
	switch {
	case m.Cleared != nil && o.Cleared != nil && *m.Cleared != *o.Cleared,
		len(m.Method) > 0 && len(both.Method) == 0,
		len(m.Network)+len(o.Network) > 0 && allWithin(both.Network, both.ExceptNetwork),
		slices.ContainsFunc(both.WithoutHeader, func(name string) bool { return both.Header[name] != "" }):
		return both, false
	}
	return both, overlap
}

// inBoth returns the elements of each list that lie within an element of the other. An empty list
// stands for everything.
func inBoth[T any](a, b []T, within func(inner, outer T) bool) (both []T) {
	for _, lists := range [][2][]T{{a, b}, {b, a}} {
		for _, inner := range lists[0] {
			if len(lists[1]) == 0 || slices.ContainsFunc(lists[1], func(outer T) bool { return within(inner, outer) }) {
				both = append(both, inner)
			}
		}
	}
	return both
}

// patternsOverlap reports whether some text matches both patterns. If each has a star, only their ends
// can conflict, because the stars can absorb everything between them.
func patternsOverlap(p, q string) bool {
	if !strings.Contains(p, "*") || !strings.Contains(q, "*") {
		return patternCovers(p, q) || patternCovers(q, p)
	}
	start := func(s string) string { return s[:strings.Index(s, "*")] }
	end := func(s string) string { return s[strings.LastIndex(s, "*")+1:] }
	return (strings.HasPrefix(p, start(q)) || strings.HasPrefix(q, start(p))) && (strings.HasSuffix(p, end(q)) || strings.HasSuffix(q, end(p)))
}
