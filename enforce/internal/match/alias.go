package match

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/glob"
)

// pathPattern is a rule's compiled path pattern, in the forms needed to match paths and their
// aliases; see path.go.
type pathPattern struct {
	text    string
	written glob.Pattern
	folded  glob.Pattern
	parent  glob.Pattern // /api for the pattern /api/*; otherwise the same as folded
	exact   bool         // it has no *
	literal bool         // folded is only in lower case, and has parts that fold removes from a path
}

func newPathPattern(p string) pathPattern {
	p = mergeSlashes(p)
	folded := fold(p)
	parent := strings.TrimSuffix(folded, "/*")
	literal := strings.HasSuffix(folded, "*") && !strings.HasSuffix(p, "*") || strings.Contains(p, ";")
	if literal {
		// Normalizing the pattern with fold has removed a significant part of it, so it would match
		// far too many paths. Only convert it to lower case instead.
		folded = foldCase(p)
		parent = folded
	}
	return pathPattern{
		text: p, written: glob.New(p), folded: glob.New(folded), parent: glob.New(parent),
		exact: p != "" && !strings.Contains(p, "*"), literal: literal,
	}
}

// aliases are the paths that a lenient router may treat as equivalent to a given path.
type aliases struct {
	reading, folded string
	// related holds other paths that often lead to the same handler, such as /report for
	// /report.pdf; unused entries are empty. Most are omitted if a rule matches the original path
	// exactly, because a separate rule for /report.pdf shows that it is a different resource.
	related [6]string
	named   bool
}

// aliasesOf returns the aliases of one interpretation of a path. sent is the path as the client
// sent it. It does not allocate for a path in lower case.
func aliasesOf(reading, sent string, named bool) aliases {
	p := fold(reading)
	a := aliases{reading: reading, folded: p, named: named}
	if strings.HasPrefix(sent, "//") { // to a URL parser, //x/login is /login at host x
		a.related[0] = p[1+strings.IndexByte(p[1:], '/'):]
	}
	if named || strings.IndexByte(p, '.') < 0 {
		return a
	}
	slash := strings.LastIndexByte(p, '/')
	if dot := strings.LastIndexByte(p, '.'); dot > slash {
		a.related[1] = trimSlash(p[:dot])                          // /login.json: Rails
		a.related[2] = p[:slash+strings.IndexByte(p[slash:], '.')] // /login.a.b: Spring's suffix patterns
		if stem := p[slash+1 : dot]; (stem == "index" || stem == "default") && isPage(p[dot:]) {
			a.related[3] = p[:max(slash, 1)] // /login/index.php
		}
	}
	if end := scriptEnd(p); end >= 0 {
		a.related[4], a.related[5] = p[:end], p[end:] // /login.php/x, /index.php/login
	}
	return a
}

// scriptEnd returns the length of the script's name at the start of a longer path, or -1.
func scriptEnd(p string) int {
	for _, script := range [...]string{".php/", ".aspx/", ".ashx/", ".cgi/"} {
		if at := strings.Index(p, script); at >= 0 {
			return at + len(script) - 1
		}
	}
	return -1
}

func isPage(suffix string) bool {
	switch suffix {
	case ".html", ".htm", ".php", ".jsp", ".asp", ".aspx", ".cgi":
		return true
	}
	return false
}

func (a *aliases) match(p *pathPattern) bool {
	if p.folded.Matches(a.folded) || !a.named && p.parent.Matches(a.folded) {
		return true
	}
	if p.literal {
		if lower := foldCase(a.reading); p.folded.Matches(lower) || p.folded.Matches(trimSlash(lower)) {
			return true
		}
	}
	for _, other := range &a.related {
		if other != "" && (p.folded.Matches(other) || p.parent.Matches(other)) {
			return true
		}
	}
	return false
}

// fold removes from a path everything that some router ignores: case (Express, IIS), a trailing
// slash, parameters and spaces around a segment (Spring), dots and ::$DATA at the end of a segment
// (Windows), and session segments such as (S(id)) (ASP.NET).
func fold(p string) string {
	switch simple, lower := foldsEasily(p); {
	case simple && lower:
		return trimSlash(p)
	case simple:
		return strings.ToLower(trimSlash(p))
	}
	names := strings.Split(foldCase(p), "/")
	for i, name := range names {
		name, _, _ = strings.Cut(name, ";")
		name, _, _ = strings.Cut(name, "::$")
		name = strings.TrimRightFunc(name, func(r rune) bool { return r == '.' || unicode.IsSpace(r) })
		if strings.HasPrefix(name, "(") && strings.HasSuffix(name, "))") {
			name = ""
		}
		names[i] = strings.TrimSpace(name)
	}
	return trimSlash(mergeSlashes(strings.Join(names, "/")))
}

// foldCase converts a path to lower case. It does not allocate for an ASCII path in lower case.
func foldCase(p string) string {
	if strings.ContainsFunc(p, func(r rune) bool { return r >= utf8.RuneSelf }) {
		p = strings.ToUpper(p) // so that the dotless i and the long s become i and s
	}
	return strings.ToLower(p)
}

// foldsEasily reports whether fold only needs to handle case and a trailing slash, and whether the
// path is already in lower case.
func foldsEasily(p string) (simple, lower bool) {
	lower = true
	for i := range len(p) {
		switch c := p[i]; {
		case 'a' <= c && c <= 'z':
		case 'A' <= c && c <= 'Z':
			lower = false
		case c >= utf8.RuneSelf, c == ' ', c == ';', c == '$', c == '(', c == '.' && (i+1 == len(p) || p[i+1] == '/'):
			return false, false
		}
	}
	return true, lower
}

func trimSlash(p string) string {
	if p == "/" {
		return p
	}
	return strings.TrimSuffix(p, "/")
}
