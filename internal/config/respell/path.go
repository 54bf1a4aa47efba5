package respell

import (
	"net/url"
	"strings"
)

var (
	// keyword matches what nginx, HAProxy, Caddy and Kong write before a path.
	keyword = compile(`^(?:(location\b|path(?:_beg|_end|_reg|_regexp)?\s)\s*)?(=|\^~|~\*?|-i\s)?\s*(.*?)(?:\s+\{)?$`)
	// withMethod matches "POST /login" and "post:/login".
	withMethod = compile(`^([A-Za-z*]+(?:\s*[,|]\s*[A-Za-z]+)*)(?:\s+|:)(/[^/].*?|/|\S+\.\w+(?::\d+)?/.*?)(?:\s+HTTP/[\d.]+)?$`)
	withScheme = compile(`^(?i:[a-z*]+\??)://([^/?]*)(.*)$`)
	// withHost matches "shop.example/a" and "*.shop.example/a", but not "*.php/a".
	withHost   = compile(`^((?:\*\.?)?(?:[\w-]+\.)+[A-Za-z]{2,}(?::\d+)?)(/.*)$`)
	scriptName = compile(`\.(?:php|aspx?|ashx|cgi|jsp|html?|js|json)$`)
	withQuery  = compile(`^(.*?[^()\\])\\?\?(\*|[A-Za-z_][^=&?]*(?:[=&].*)?)$`)
	nextPath   = compile(`(?:\s*,\s*|\s+)/`)

	// These match the parameters of routes.
	optionalPart = compile(`\(/:\w+\)|\{/[:*]\w+\}`)                                    // Rails, Express 5
	railsFormat  = compile(`\(\.:format\)`)                                             // Subak ignores formats by itself
	colonName    = compile(`([/.-]):[A-Za-z_]\w*(?:\([^)]*\))?[?*+]?`)                  // Express, Rails
	angleName    = compile(`(^|[^?P]|[^?]P)<[A-Za-z_][^<>]*>`)                          // Flask, Django; not (?P<id>
	squareName   = compile(`/\[\[?(?:\.\.\.)?[A-Za-z]\w+\]\]?(/|$)`)                    // Next.js
	starName     = compile(`/\*(?:splat|path|filepath|rest|any|wildcard)$`)             // Express 5, Gin
	braceName    = compile(`\$?\{\**[A-Za-z_][\w-]*(?:[:?=.](?:[^{}]|\{[^{}]*\})*)?\}`) // OpenAPI, Spring, Go
	braceList    = compile(`\{[\w.-]+(?:,[\w.-]+)+\}`)                                  // shells

	// pathRegexp matches what only a regular expression has. "/login.*" and "*/.*" are likely patterns.
	pathRegexp = compile(`[\\^|\[\]{}]|[$?]$|\.\+|\(\.\*|\(\?|[)/]\?|(?:^|^/|[^*]/)\.\*`)
	escape     = compile(`%[[:xdigit:]]{2}`)
	// foreignSyntax matches the marks of a query, an escape, a regular expression, a route or a list. It leaves out
	// spaces, brackets and |, which the names of files have.
	foreignSyntax = compile(`[?%\\^{<]|/:\w+(?:/|$)|,\s+/`)
)

const (
	hasParameter = "has a router's parameter, but only * stands for other text"
	hasTwoStars  = "has **, but one * already matches any text, slashes included"
)

// extent is how much of a request's path a text describes.
type extent uint8

const (
	unstated extent = iota
	whole
	prefix
)

// Path translates a path. literal is set where /a does not match /a/, as in an exemption.
func Path(text string, literal bool) *Mistake {
	if ordinaryPath().MatchString(text) {
		return nil
	}
	r := reader{literal: literal}
	write := r.path(text)
	if r.what == "" && strings.HasSuffix(text, "/") {
		alone := "for this path alone"
		if !literal && text != "/" {
			alone += ", with or without the slash"
		}
		return settled(&Mistake{What: "ends with a slash, but is no prefix: it matches no path below it", Fixes: []Fix{
			{Meaning: "for all paths below it", Write: write}, {Meaning: alone, Write: r.finishPath(text, whole)},
		}}, literal)
	}
	m := settled(r.mistake(write), literal)
	// A decoded path can have any character, so the whole text must also make sense in the other syntax.
	return m.certainIf(m != nil && len(m.Fixes) > 0 && foreignSyntax().MatchString(text))
}

// settled replaces a fix by advice if a path in it would be taken for a mistake again.
func settled(m *Mistake, literal bool) *Mistake {
	if m == nil || m.Fixes == nil {
		return m
	}
	for _, c := range eachOf(m.Fixes, func(f Fix) []Conditions { return f.Write }) {
		again := reader{literal: literal}
		if c.Path != "" {
			again.path(c.Path)
		}
		if c.Host != "" {
			again.host(c.Host)
		}
		for _, value := range c.Query {
			again.value(value, anchors{true, true})
		}
		if again.what != "" {
			return &Mistake{What: m.What, Advice: onlyStars}
		}
	}
	return m
}

// path reads all that people write into the field, such as a method or a host.
func (r *reader) path(text string) []Conditions {
	text = r.trim(text)
	if traefikCall().MatchString(text) {
		return r.traefik(text)
	}
	if m := keyword().FindStringSubmatch(text); m != nil && m[1]+m[2] != "" && m[3] != "" {
		return r.afterKeyword(strings.TrimSpace(m[1]), strings.TrimSpace(m[2]), m[3])
	}
	if m := withScheme().FindStringSubmatch(text); m != nil {
		r.note("is a URL, but the host has a field of its own, and the scheme is not matched")
		return r.hostAndPath(m[1], m[2])
	}
	if m := withMethod().FindStringSubmatch(text); m != nil {
		r.note("begins with a method, which has a field of its own")
		return r.both([]Conditions{{Methods: r.methods([]string{m[1]})}}, r.path(m[2]))
	}
	if m := withHost().FindStringSubmatch(text); m != nil && !scriptName().MatchString(m[1]) {
		r.note("begins with a host, which has a field of its own")
		return r.hostAndPath(m[1], m[2])
	}
	if strings.HasPrefix(text, "!") {
		r.note("begins with !")
		r.giveUp(notNegation)
	}
	if m := withQuery().FindStringSubmatch(text); m != nil {
		r.note("has a ?, but the query is no part of the path")
		return r.both(r.routes(m[1], whole), r.query(m[2]))
	}
	return r.routes(text, unstated)
}

func (r *reader) afterKeyword(directive, modifier, text string) []Conditions {
	r.note("is in a proxy's syntax, but a path is a pattern in which only * stands for other text")
	switch {
	case strings.HasPrefix(modifier, "~"), strings.HasPrefix(directive, "path_reg"):
		return r.regexpPaths(strings.Trim(text, `"'`), anchors{})
	case directive == "path_end":
		return eachOf(strings.Fields(text), func(ending string) []Conditions { return r.finishPath("*"+ending, whole) })
	case modifier == "=", directive == "path":
		return r.routes(text, whole)
	}
	return r.routes(text, prefix)
}

func (r *reader) hostAndPath(host, path string) []Conditions {
	if path == "" || path == "/" {
		return r.host(host)
	}
	return r.both(r.host(host), r.path("/"+strings.TrimPrefix(path, "/")))
}

func (r *reader) query(text string) []Conditions {
	all := []Conditions{{}}
	for pair := range strings.SplitSeq(text, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if name == "*" || name == "" {
			continue
		}
		if strings.ContainsAny(name, "*?") {
			r.giveUp("match each parameter with query, such as query: {action: edit}")
		}
		if decoded, err := url.QueryUnescape(value); err == nil {
			value = decoded
		}
		if value == "" {
			value = "*"
		}
		all = r.both(all, each(r.value(value, anchors{true, true}), func(p string) Conditions { return Conditions{Query: map[string]string{name: p}} }))
	}
	return all
}

// routes reads one path, or a list of them.
func (r *reader) routes(text string, how extent) []Conditions {
	text = r.replace(text, nextPath, "\n/", "is a list, but a match has one path")
	return eachOf(strings.Split(text, "\n"), func(one string) []Conditions { return r.route(one, how) })
}

// route reads a path with a router's parameters, or a regular expression.
func (r *reader) route(written string, how extent) []Conditions {
	text := r.withoutParameters(written)
	if text != written && how == unstated {
		how = whole
	}
	if strings.Contains(text, "#") {
		r.note("has a #, but browsers do not send that part of a URL")
		r.giveUp("match the path of the requests that the page makes")
	}
	if pathRegexp().MatchString(text) {
		// Without ^, it is probably for Envoy or Express, where it must match the whole path.
		return r.regexpPaths(text, anchors{start: true, end: how != prefix && !strings.HasPrefix(strings.TrimPrefix(text, "(?i)"), "^")})
	}
	if strings.Contains(text, "?") {
		r.note("has a ?, but only * stands for other text")
		text = strings.ReplaceAll(text, "?", "*")
	}
	if head, tail, ok := strings.Cut(text, "/**/"); ok && !strings.HasPrefix(tail, "*") { // it may stand for no segment
		r.note(hasTwoStars)
		return append(r.finishPath(head+"/"+tail, how), r.finishPath(head+"/*/"+tail, how)...)
	}
	return r.finishPath(text, how)
}

func (r *reader) withoutParameters(text string) string {
	text = r.replace(text, railsFormat, "", hasParameter)
	text = r.replace(text, optionalPart, "/*", hasParameter)
	if strings.Contains(text, "/:") {
		text = r.replace(text, colonName, "$1*", hasParameter)
	}
	for range 2 { // neighbours share a character, so one pass finds only every other one
		text = r.replace(text, angleName, "$1*", hasParameter)
		text = r.replace(text, squareName, "/*$1", hasParameter)
	}
	text = r.replace(text, starName, "/*", hasParameter)
	text = r.replace(text, braceName, "*", hasParameter)
	if exact, ok := strings.CutSuffix(text, "{$}"); ok { // Go's ServeMux
		r.note(hasParameter)
		text = exact
	}
	return braceList().ReplaceAllStringFunc(text, func(list string) string {
		r.note("has a list in braces, but a match has one path")
		return strings.NewReplacer("{", "(", ",", "|", "}", ")").Replace(list)
	})
}

func (r *reader) regexpPaths(expression string, at anchors) []Conditions {
	return eachOf(r.patternsOf(expression, at), func(p string) []Conditions { return r.finishPath(p, whole) })
}

var anyDirectories = compile(`\*\*/\*|\*\*`)

// finishPath turns a text in which only * is special into valid patterns.
func (r *reader) finishPath(text string, how extent) []Conditions {
	text = r.replace(text, anyDirectories, "*", hasTwoStars)
	text = r.decode(text)
	switch {
	case strings.HasPrefix(text, "/"), strings.HasPrefix(text, "*"):
	case strings.HasPrefix(text, ".") && !strings.Contains(text, "/"):
		r.note("does not begin with a slash")
		return []Conditions{{Path: "*" + text}}
	default:
		r.note("does not begin with a slash")
		text = "/" + text
	}
	bare := strings.TrimRight(text, "/")
	slash := bare != text
	if slash {
		text = bare + "/"
	}
	switch {
	case how == prefix, how == unstated && slash:
		return []Conditions{{Path: strings.TrimSuffix(text, "*") + "*"}}
	case !slash, text == "/" && r.literal:
		return []Conditions{{Path: text}}
	case text == "/": // a method shows that the home page is meant, and not the prefix
		return []Conditions{{Methods: []string{"GET", "HEAD", "POST"}, Path: text}}
	case r.literal && !strings.HasSuffix(bare, "*"):
		return []Conditions{{Path: bare}, {Path: text}}
	}
	return []Conditions{{Path: bare}}
}

// decode resolves the escapes that a request's path no longer has when it is matched.
func (r *reader) decode(text string) string {
	return escape().ReplaceAllStringFunc(text, func(escaped string) string {
		decoded, _ := url.PathUnescape(escaped) // the pattern has matched two digits
		if strings.ContainsAny(decoded, `/\%*?#`) || decoded < " " {
			return escaped
		}
		r.note("has a percent escape, but paths are matched after decoding")
		return decoded
	})
}
