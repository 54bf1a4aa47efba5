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
	// patternBytes is about the most for one pattern. nginx cannot read a Lua string of much more than 2 kB.
	patternBytes = 1000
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
	patterns = []string{"(?:" + odd + ")"}
	for _, path := range slices.Compact(paths) {
		aliased := "^(?!" + pcre("s", path, "/++", "") + ")(?:" + aliasPattern(path) + ")"
		if last := &patterns[len(patterns)-1]; len(*last)+len(aliased) < patternBytes {
			*last += "|" + aliased
		} else {
			patterns = append(patterns, aliased)
		}
	}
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

// NginxRespelled returns the Lua conditions for a path that the node must decide.
func (p *plan) NginxRespelled() (each []string) {
	for _, pattern := range p.respelledPatterns() {
		each = append(each, "subak.matches(path, [=["+pattern+"]=])")
	}
	return each
}

// luaRespelled calls the function that the template makes of those conditions.
const luaRespelled = "is_respelled(var.raw_path, subak)"

// respelledACL is the same for HAProxy.
const respelledACL = "subak_respelled"

func (f *frontend) declareRespelled() {
	for i, pattern := range f.respelledPatterns() {
		if i == 0 {
			f.comment("An origin may take the path for another, so only the node knows its rules.")
		}
		f.lines = append(f.lines, "acl "+respelledACL+" path -m reg "+haproxyQuote(pattern))
	}
}

func (p *plan) readsPaths() bool { return slices.ContainsFunc(p.allRoutes(), route.readsPath) }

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
