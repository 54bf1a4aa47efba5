package envoy

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

func isMethod(key string) bool { return key == "method" || key == ":method" }

// resolve finds what descriptor i of a call is charged to. Another reading of its path, or a method override such as
// X-HTTP-Method-Override, can select further rules. For those it appends copies of the descriptor. The call is
// charged for the original and the copies, but the response has no status for the copies.
func (s *Service) resolve(c *call, i int) {
	pairs := c.pairs[c.descriptors[i].from:c.descriptors[i].to]
	c.found = s.matcher.findAll(c.domain, pairs, &c.paths, c.found[:0])
	if s.matcher.readsMethods {
		for _, method := range overridesIn(pairs) {
			c.found = s.matcher.findAll(c.domain, withMethod(pairs, method), &c.paths, c.found)
		}
	}
	for k, f := range merged(c.found) {
		if k == 0 {
			c.descriptors[i].found = f
			continue
		}
		other := c.descriptors[i]
		other.found = f
		c.descriptors = append(c.descriptors, other)
	}
}

func withMethod(pairs []Pair, method string) []Pair {
	other := slices.Clone(pairs)
	for i := range other {
		if isMethod(other[i].Key) {
			other[i].Value = method
		}
	}
	return other
}

// merged keeps the most expensive finding of each class, so that a class is charged once. It reuses all.
func merged(all []finding) []finding {
	kept := all[:1]
	for _, f := range all[1:] {
		switch at := slices.IndexFunc(kept, f.sameClass); {
		case at < 0:
			kept = append(kept, f)
		case f.to != nil && f.to.Cost > kept[at].to.Cost:
			kept[at] = f
		}
	}
	return kept
}

func (f finding) sameClass(o finding) bool {
	if f.to == nil || o.to == nil {
		return f.to == o.to && f.malformed == o.malformed
	}
	return f.to.Budget == o.to.Budget && f.to.Class == o.to.Class
}

// overridesIn returns the method overrides in a descriptor: those in entries named like an override
// header, and those in the query of the path.
func overridesIn(pairs []Pair) (methods []string) {
	for _, p := range pairs {
		if methodoverride.IsHeader(p.Key) {
			methods = methodoverride.Append(methods, p.Value)
		} else if isPath(p.Key) {
			_, query, _ := strings.Cut(p.Value, "?")
			methods = append(methods, methodoverride.Of(nil, query)...)
		}
	}
	slices.Sort(methods)
	return slices.Compact(methods)
}
