// Package glob matches strings against the patterns used in rules. A pattern is literal except for
// *, which matches any run of bytes, including slashes. Matching is case-sensitive and covers the
// entire string. The empty pattern matches everything.
//
// Deprecated: Rules take their patterns as strings. For other matching, use package regexp.
package glob

import "github.com/subak-io/subak/internal/base/glob"

// Pattern is a compiled, immutable pattern. The zero value is unusable: use [New].
type Pattern struct{ compiled glob.Pattern }

// New compiles a pattern. Every string is a valid pattern.
func New(p string) Pattern { return Pattern{glob.New(p)} }

// Matches reports whether all of s matches the pattern.
func (g *Pattern) Matches(s string) bool { return g.compiled.Matches(s) }
