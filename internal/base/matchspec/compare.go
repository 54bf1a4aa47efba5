package matchspec

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/base/hostname"
)

// Covers reports whether m matches every HTTP request that o does. It ignores the exceptions of both.
func (m *Match) Covers(o *Match) bool {
	return coversModel(m.Model, o.Model) &&
		PatternCovers(m.Path, o.Path) &&
		PatternCovers(hostname.Pattern(m.Host), hostname.Pattern(o.Host)) &&
		AllPatternsCover(m.Headers, o.Headers) &&
		AllPatternsCover(m.Cookies, o.Cookies) &&
		AllPatternsCover(m.Query, o.Query) &&
		AllPatternsCover(m.Descriptor, o.Descriptor) &&
		coversChoice(m.Methods, o.Methods, equal) &&
		coversChoice(m.Networks, o.Networks, networkWithin) &&
		coversClearance(m.Cleared, o.Cleared) &&
		// These two lists exclude requests, so o must exclude at least what m does.
		allWithin(m.WithoutHeaders, o.WithoutHeaders, equal) &&
		allWithin(m.ExceptNetworks, o.ExceptNetworks, networkWithin)
}

// coversModel differs from PatternCovers in that even the pattern * requires the request to name a model.
func coversModel(wide, narrow string) bool {
	if wide == "" {
		return true
	}
	return narrow != "" && PatternCovers(strings.ToLower(wide), strings.ToLower(narrow))
}

func coversClearance(wide, narrow *bool) bool {
	if wide == nil {
		return true
	}
	return narrow != nil && *wide == *narrow
}

// coversChoice compares two lists of which a request must meet one entry. An empty list stands for everything.
func coversChoice[T any](wide, narrow []T, within func(inner, outer T) bool) bool {
	if len(wide) == 0 {
		return true
	}
	return len(narrow) > 0 && allWithin(narrow, wide, within)
}

// PatternCovers reports whether pattern p matches every string that pattern q matches. Matching q
// as text suffices, because only a star in p can match a star in q.
func PatternCovers(p, q string) bool {
	g := glob.New(p)
	return g.Matches(cmp.Or(q, "*"))
}

// AllPatternsCover reports whether narrow has each name of wide, with a pattern that wide's pattern covers.
func AllPatternsCover(wide, narrow map[string]string) bool {
	for name, pattern := range wide {
		if own, ok := narrow[name]; !ok || !PatternCovers(pattern, own) {
			return false
		}
	}
	return true
}

// ExceptsAllItsNetworks reports whether no client can match, because each of the networks lies in an excepted one.
func (m *Match) ExceptsAllItsNetworks() bool {
	return len(m.Networks) > 0 && allWithin(m.Networks, m.ExceptNetworks, networkWithin)
}

// Overlaps reports whether some request can meet both m and o.
func (m *Match) Overlaps(o *Match) bool {
	_, overlap := m.Intersect(o)
	return overlap
}

// Intersect returns a match for at least the requests that meet both m and o. overlap is false if no
// request can. It ignores descriptors and exceptions.
func (m *Match) Intersect(o *Match) (both Match, overlap bool) {
	overlap = true
	narrower := func(p, q string) string {
		overlap = overlap && patternsOverlap(p, q)
		if PatternCovers(p, q) {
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
		Path:           narrower(m.Path, o.Path),
		Host:           narrower(hostname.Pattern(m.Host), hostname.Pattern(o.Host)),
		Model:          narrower(strings.ToLower(m.Model), strings.ToLower(o.Model)),
		Headers:        merge(m.Headers, o.Headers),
		Cookies:        merge(m.Cookies, o.Cookies),
		Query:          merge(m.Query, o.Query),
		Cleared:        cmp.Or(m.Cleared, o.Cleared),
		WithoutHeaders: slices.Concat(m.WithoutHeaders, o.WithoutHeaders),
		ExceptNetworks: slices.Concat(m.ExceptNetworks, o.ExceptNetworks),
		Methods:        inBoth(m.Methods, o.Methods, equal),
		Networks:       inBoth(m.Networks, o.Networks, networkWithin),
	}
	switch {
	case m.Cleared != nil && o.Cleared != nil && *m.Cleared != *o.Cleared,
		len(m.Methods) > 0 && len(both.Methods) == 0,
		len(m.Networks)+len(o.Networks) > 0 && allWithin(both.Networks, both.ExceptNetworks, networkWithin),
		slices.ContainsFunc(both.WithoutHeaders, func(name string) bool { return both.Headers[name] != "" }):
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
		return PatternCovers(p, q) || PatternCovers(q, p)
	}
	start := func(s string) string { return s[:strings.Index(s, "*")] }
	end := func(s string) string { return s[strings.LastIndex(s, "*")+1:] }
	startsAgree := strings.HasPrefix(p, start(q)) || strings.HasPrefix(q, start(p))
	endsAgree := strings.HasSuffix(p, end(q)) || strings.HasSuffix(q, end(p))
	return startsAgree && endsAgree
}

// allWithin reports whether each of the inner elements lies within one of the outer ones.
func allWithin[T any](inner, outer []T, within func(inner, outer T) bool) bool {
	return every(inner, func(in T) bool {
		return slices.ContainsFunc(outer, func(out T) bool { return within(in, out) })
	})
}

func networkWithin(inner, outer netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

func equal(a, b string) bool { return a == b }

func every[T any](list []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(list, func(x T) bool { return !holds(x) })
}
