package snippet

import (
	"regexp"
	"slices"
	"strings"
)

// A node charges a path to every rule that an origin may take it for (enforce/internal/match/path.go and
// alias.go). nginx and HAProxy can charge only the first rule that matches it as it is spelled. So they
// leave each path to the node for which the two may differ. The patterns here apply to the undecoded path
// without its query, and may match more than necessary.

const (
	// oddPath matches a path that has several readings, or a part that some routers ignore. It leaves out the
	// escapes of spaces within a name and of most characters outside ASCII, which are common.
	oddPath = `(?i)%(?!20)[0-7]|[;(\x80-\xff]|::|[/.]/|/\.|\.\z|/%20|%20(?:[/.%]|\z)|\.(?:php|aspx|ashx|cgi)/|` + foldedEscapes
	// foldedEscapes are the characters outside ASCII that count as spaces, or as another case of an ASCII letter.
	foldedEscapes = `%c2%(?:85|a0)|%c4%b[01]|%c5%bf|%e1%9a%80|%e2%8[014]|%e3%80%80`
	// pathsPerPattern keeps a pattern within what PCRE can compile.
	pathsPerPattern = 50
)

// respelledPatterns returns patterns of which one matches each path that the node must decide.
func (p *plan) respelledPatterns() (patterns []string) {
	var paths []string
	for _, r := range p.allRoutes() {
		if r.readsPath() {
			paths = append(paths, r.match.Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	slices.Sort(paths)
	odd := oddPath
	if slices.ContainsFunc(paths, hasEscapedBytes) { // such a rule cannot be compared with an undecoded path
		odd += "|%"
	}
	for some := range slices.Chunk(slices.Compact(paths), pathsPerPattern) {
		each := make([]string, len(some))
		for i, path := range some {
			each[i] = "(?!" + pcre("s", path, "/++", "") + ")(?:" + aliasPattern(path) + ")"
		}
		patterns = append(patterns, "^(?:"+strings.Join(each, "|")+")")
	}
	patterns[0] = "(?:" + odd + ")|" + patterns[0]
	return patterns
}

func (r route) readsPath() bool { return !slices.Contains([]string{"", "*", "/*"}, r.match.Path) }

func hasEscapedBytes(path string) bool {
	return strings.ContainsFunc(path, func(r rune) bool { return r <= ' ' || r > '~' || r == '%' })
}

var dotsAtSegmentEnd = regexp.MustCompile(`\.+(/|$)`)

// aliasPattern matches the paths that are not odd, and that a lenient router may take for one of a rule: in another
// case, with or without a trailing slash, with a format suffix, or as an index page.
func aliasPattern(path string) string {
	path = dotsAtSegmentEnd.ReplaceAllString(path, "$1")
	end := `(?:\..*|/(?:(?:index|default)\.[^/]*/?)?)?`
	stem, isFolder := strings.CutSuffix(path, "/*")
	if isFolder {
		end = `(?:[./].*)?`
	}
	if stem = strings.TrimRight(stem, "/"); stem == "" {
		return "(?i)" + end + `\z`
	}
	return pcre("is", stem, "/++", end)
}

// NginxRespelled returns the Lua condition for a path that the node must decide, or "".
func (p *plan) NginxRespelled() string {
	var each []string
	for _, pattern := range p.respelledPatterns() {
		each = append(each, "subak.matches(var.raw_path, [=["+pattern+"]=])")
	}
	return strings.Join(each, " or ")
}

// envoyPathRE2 is for Envoy's quota filter, which can ask nobody. A rule that limits gets the common spellings of its
// paths, and one that exempts gets none. Envoy refuses an expression of over 100 instructions, so there is no room for more.
func envoyPathRE2(path string, exempts bool) string {
	if exempts {
		return re2(path, "[^?;%]*") + `(\?.*)?`
	}
	if stem, isFolder := strings.CutSuffix(path, "/*"); isFolder && stem != "" {
		return "(?i)" + re2(stem, "[^?]*") + "([/.;?].*)?"
	}
	return "(?i)" + re2(path, "[^?]*") + "/?([.;?].*)?"
}
