package envoy

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

func isMethod(key string) bool { return key == "method" || key == ":method" }

// addOverridden handles method overrides such as X-HTTP-Method-Override. For each overriding method
// that selects a different rule, it appends a copy of the descriptor with that method. The call is
// charged for the original and the copies, but the response has no status for the copies.
func (s *Service) addOverridden(c *call, d descriptor) {
	pairs := c.pairs[d.from:d.to]
	methods := overridesIn(pairs)
	if len(methods) == 0 {
		return
	}
	own, _ := s.matcher.Find(c.domain, pairs)
	charged, other := []*Target{own}, slices.Clone(pairs)
	for _, method := range methods {
		for i := range other {
			if isMethod(other[i].Key) {
				other[i].Value = method
			}
		}
		if to, _ := s.matcher.Find(c.domain, other); !slices.Contains(charged, to) {
			charged = append(charged, to)
			d.from = len(c.pairs)
			c.pairs = append(c.pairs, other...)
			d.to = len(c.pairs)
			c.descriptors = append(c.descriptors, d)
		}
	}
}

// overridesIn returns the method overrides in a descriptor: those in entries named like an override
// header, and those in the query of the path.
func overridesIn(pairs []Pair) (methods []string) {
	for _, p := range pairs {
		if methodoverride.IsHeader(p.Key) {
			methods = methodoverride.Append(methods, p.Value)
		} else if p.Key == "path" || p.Key == ":path" {
			_, query, _ := strings.Cut(p.Value, "?")
			methods = append(methods, methodoverride.Of(nil, query)...)
		}
	}
	slices.Sort(methods)
	return slices.Compact(methods)
}
