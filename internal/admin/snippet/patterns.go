package snippet

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/config"
)

// These patterns apply to the raw, undecoded path and are used case-insensitively. They match paths
// that could bypass a rule; enforce/internal/match/path.go explains how.
const (
	dots = `(?:\.|%2e){1,2}`
	// malformedPath matches the paths that a node with rules for paths rejects with 400: those with a
	// broken escape, a control character, a backslash, a fragment, or a dot segment hidden by an escape
	// or a parameter.
	malformedPath = `%(?![0-9a-f]{2})|%[01]|%7f|[\x00-\x1f\x7f\x5c\x23]|` +
		`/` + dots + `(?:%2f|%5c|;)|(?:%2f|%5c)` + dots + `(?:[/;?]|%2f|%5c|$)`
)

// pcre translates a rule's wildcard pattern into a regular expression. The argument end is a
// regular expression for the text allowed after the pattern. The result has no quotes, blanks or
// closing double brackets, so it can be embedded in Lua and HAProxy files. Each literal part
// between two wildcards matches only at its first occurrence, so that a long path cannot cause
// polynomial backtracking.
func pcre(flags, pattern, slash, end string) string {
	parts := strings.Split(cmp.Or(pattern, "*"), "*")
	text := "(?" + flags + ")^" + literal(parts[0], slash)
	for i := 1; i < len(parts)-1; i++ {
		text += "(?>.*?" + literal(parts[i], slash) + ")"
	}
	last := parts[len(parts)-1]
	if len(parts) > 1 {
		if last == "" {
			return text
		}
		text += ".*" + literal(last, slash)
	}
	return text + end + `\z`
}

func literal(text, slash string) string {
	var out strings.Builder
	for i, c := range []byte(text) {
		switch {
		case c == '/' && slash != "/" && i > 0 && text[i-1] == '/':
		case c == '/':
			out.WriteString(slash)
		case c == '.':
			out.WriteString(`\.`)
		case 'a' <= c|0x20 && c|0x20 <= 'z', '0' <= c && c <= '9', c == '-', c == '_':
			out.WriteByte(c)
		default:
			fmt.Fprintf(&out, `\x%02x`, c)
		}
	}
	return out.String()
}

// pathPattern returns the regular expression for a route's path. The expression ignores case,
// repeated slashes and a trailing slash, as many origin servers do. For a route that exempts
// requests from limits, case and a trailing slash must match exactly.
func (r route) pathPattern() string {
	if r.exempt {
		return pcre("s", r.match.Path, "/++", "")
	}
	return pcre("is", r.match.Path, "/++", "/*+")
}

// validHost matches the Host headers that a node accepts.
const validHost = `^` + hostname.Regexp + `\z`

func hostPattern(pattern string) string {
	return pcre("i", hostname.Pattern(pattern), "/", `\.?(:\d*)?`)
}

// headerPatterns lists the names and patterns of the headers that a rule matches, Host included.
func headerPatterns(m config.Match) (list [][2]string) {
	if m.Host != "" {
		list = append(list, [2]string{"host", hostPattern(m.Host)})
	}
	for _, name := range slices.Sorted(maps.Keys(m.Header)) {
		pattern := pcre("s", m.Header[name], "/", "")
		if strings.EqualFold(name, "host") {
			pattern = hostPattern(m.Header[name])
		}
		list = append(list, [2]string{strings.ToLower(name), pattern})
	}
	return list
}
