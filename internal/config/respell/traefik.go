package respell

import (
	"net/http"
	"net/netip"
	"strings"
)

var (
	traefikCall = compile(`^[!(\s]*(?:Path(?:Prefix|Regexp)?|Host(?:Header|Regexp)?|Method|Headers?(?:Regexp)?|Query(?:Regexp)?|ClientIP)\(`)
	call        = compile("^(\\w+)\\(((?:`[^`]*`|\"[^\"]*\"|[^()`\"])*)\\)")
	argument    = compile("`[^`]*`|\"[^\"]*\"|[^,\\s]+")
)

// traefikRule parses a rule of a Traefik router, in the syntax of version 2 or 3.
type traefikRule struct {
	*reader
	rest string
}

func (r *reader) traefik(text string) []Conditions {
	r.note("is a rule of Traefik, but a match has a field for each condition")
	t := traefikRule{r, text}
	all := t.anyOf()
	if strings.TrimSpace(t.rest) != "" {
		t.malformed()
	}
	return all
}

func (t *traefikRule) malformed() {
	t.giveUp(`write fields such as {host: shop.example, path: "/api/*"}`)
}

// take consumes a token if it comes next.
func (t *traefikRule) take(token string) (found bool) {
	t.rest, found = strings.CutPrefix(strings.TrimSpace(t.rest), token)
	return found
}

func (t *traefikRule) anyOf() []Conditions {
	all := t.allOf()
	for t.take("||") {
		all = append(all, t.allOf()...)
	}
	return all
}

func (t *traefikRule) allOf() []Conditions {
	all := t.operand()
	for t.take("&&") {
		all = t.both(all, t.operand())
	}
	return all
}

func (t *traefikRule) operand() []Conditions {
	if t.take("!") {
		t.giveUp(notNegation)
	}
	if t.take("(") {
		inner := t.anyOf()
		if !t.take(")") {
			t.malformed()
		}
		return inner
	}
	m := call().FindStringSubmatch(t.rest)
	if m == nil {
		t.malformed()
		return nil
	}
	t.rest = t.rest[len(m[0]):]
	return t.matcher(m[1], each(argument().FindAllString(m[2], -1), func(a string) string { return strings.Trim(a, "`\"'") }))
}

func (t *traefikRule) matcher(name string, arguments []string) []Conditions {
	switch two := len(arguments) == 2 && plainWord().MatchString(arguments[0]) && arguments[1] != ""; {
	case name == "Path":
		return eachOf(arguments, func(a string) []Conditions { return t.route(a, whole) })
	case name == "PathPrefix":
		return eachOf(arguments, func(a string) []Conditions { return t.route(a, prefix) })
	case name == "PathRegexp":
		return eachOf(arguments, func(a string) []Conditions { return t.regexpPaths(a, anchors{}) })
	case strings.HasPrefix(name, "Host"):
		return eachOf(arguments, t.host)
	case name == "Method":
		return []Conditions{{Methods: t.methods(arguments)}}
	case name == "ClientIP":
		return []Conditions{{Networks: each(arguments, t.network)}}
	case strings.HasPrefix(name, "Header") && two:
		return each(t.values(name, arguments[1]), func(p string) Conditions {
			return Conditions{Headers: map[string]string{http.CanonicalHeaderKey(arguments[0]): p}}
		})
	case strings.HasPrefix(name, "Query") && two:
		return each(t.values(name, arguments[1]), func(p string) Conditions { return Conditions{Query: map[string]string{arguments[0]: p}} })
	case name == "Query":
		return t.query(strings.Join(arguments, "&"))
	}
	t.malformed()
	return nil
}

func (t *traefikRule) values(matcher, text string) []string {
	if strings.HasSuffix(matcher, "Regexp") {
		return t.patternsOf(text, anchors{})
	}
	return []string{text}
}

func (t *traefikRule) network(text string) netip.Prefix {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen())
	}
	p, err := netip.ParsePrefix(text)
	if err != nil {
		t.malformed()
	}
	return p.Masked()
}
