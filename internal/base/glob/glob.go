// Package glob matches strings against the wildcard patterns of rules: paths, hosts and headers of
// HTTP requests, and Envoy descriptors.
//
// In a pattern, * matches any sequence of bytes, including an empty one and slashes. Everything
// else is literal. The entire string must match. There is no escaping, and matching is
// case-sensitive. The empty pattern is equivalent to "*".
//
// Matching does not allocate or backtrack. It scans the string once for each literal part, so a
// hostile string costs no more than any string of its length. A Pattern is immutable.
package glob

import "strings"

// Pattern is a compiled pattern. The zero value is unusable: use [New].
type Pattern struct {
	all   bool     // matches everything
	parts []string // the literal text between the stars; a pattern without a star has one part
}

// New compiles a pattern. Every string is a valid pattern.
func New(p string) Pattern {
	if p == "" || p == "*" {
		return Pattern{all: true}
	}
	return Pattern{parts: strings.Split(p, "*")}
}

// Matches reports whether the whole of s matches.
func (g *Pattern) Matches(s string) bool {
	if g.all {
		return true
	}
	first, last := g.parts[0], g.parts[len(g.parts)-1]
	if len(g.parts) == 1 {
		return s == first
	}
	if len(s) < len(first)+len(last) || !strings.HasPrefix(s, first) || !strings.HasSuffix(s, last) {
		return false
	}
	s = s[len(first) : len(s)-len(last)]
	for _, p := range g.parts[1 : len(g.parts)-1] {
		i := strings.Index(s, p) // the leftmost match leaves the most text for the remaining parts
		if i < 0 {
			return false
		}
		s = s[i+len(p):]
	}
	return true
}
