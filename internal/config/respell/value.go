package respell

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

var (
	// valueRegexp matches what only a regular expression has. Values such as 1.*, auth0|* and
	// Mozilla/5.0 (X11) are likely patterns.
	valueRegexp = compile(`^[~^]|\$$|\\[dwsS.]|(?:^|[ _/=:(|-])\.[*+]|\[(?:\^|\w*\w-\w|\d+\]|\w\w\]\w)|\(\?|\([\w .-]+(?:\|[\w .-]+)+\)|^/[^/]+/i$`)
	choices     = compile(`^\*?\w[\w .*-]{0,19}(?:\|\*?\w[\w .*-]{0,19})+$`)
	negated     = compile(`^![\w=~]`)
	crawler     = compile(`^(?i)[\w -]*(?:bot|crawler|spider|curl|wget|python)[\w -]*$`)
	mediaType   = compile(`^\w+/[\w.+-]+$`)
	// variable matches how nginx and CGI, and so Django and PHP, name a header.
	variable = compile(`^(?:\$http_|http_|HTTP_)(\w+)$`)
)

// value returns the patterns for the value of a header, cookie, parameter or descriptor. at applies to
// a regular expression that nothing marks as one.
func (r *reader) value(text string, at anchors) []string {
	if negated().MatchString(text) {
		r.note("begins with !")
		r.giveUp(notNegation)
	}
	text = r.replace(text, braceName, "*", hasParameter)
	text = r.replace(text, angleName, "$1*", hasParameter)
	if !valueRegexp().MatchString(text) && !choices().MatchString(text) {
		return []string{r.replace(text, stars, "*", "has **, but one * already matches any text")}
	}
	expression, marked := cutMarker(text)
	if marked || strings.HasPrefix(text, "^") || strings.HasSuffix(text, "$") {
		at = anchors{}
	}
	patterns := r.patternsOf(expression, at)
	if strings.HasPrefix(text, "~*") || strings.Contains(text, "(?i)") || strings.HasSuffix(text, "/i") {
		r.what += ", and case matters"
		patterns = eachOf(patterns, func(p string) []string { return []string{p, capitalize(p)} })
	}
	if slices.ContainsFunc(patterns, func(p string) bool { return valueRegexp().MatchString(p) || choices().MatchString(p) }) {
		r.giveUp(onlyStars)
	}
	return patterns
}

func capitalize(pattern string) string {
	at := len(pattern) - len(strings.TrimLeft(pattern, "*"))
	if at == len(pattern) || pattern[at] < 'a' || pattern[at] > 'z' {
		return pattern
	}
	return pattern[:at] + strings.ToUpper(pattern[at:at+1]) + pattern[at+1:]
}

// IsVariable describes a name that HeaderName, QueryName or CookieName changes.
const IsVariable = "is named like a variable of nginx or CGI, but must be named as in the request"

// HeaderName returns the header that a variable of nginx or CGI stands for, or else name itself.
func HeaderName(name string) string {
	if m := variable().FindStringSubmatch(name); m != nil {
		return http.CanonicalHeaderKey(strings.ReplaceAll(m[1], "_", "-"))
	}
	return name
}

// QueryName is HeaderName for a query parameter.
func QueryName(name string) string { return cmp.Or(strings.TrimPrefix(name, "$arg_"), name) }

// CookieName is HeaderName for a cookie.
func CookieName(name string) string { return cmp.Or(strings.TrimPrefix(name, "$cookie_"), name) }

// WithoutHeader translates the names of the headers that must be missing.
func WithoutHeader(names []string) *Mistake {
	var r reader
	meant := each(names, HeaderName)
	if !slices.Equal(meant, names) {
		r.note(IsVariable)
	}
	return r.mistake([]Conditions{{WithoutHeaders: meant}}).certainIf(true)
}

// Header translates the condition on one header.
func Header(written, text string) *Mistake {
	var r reader
	name := HeaderName(written)
	if name != written {
		r.note(IsVariable)
	}
	entry := func(p string) Conditions { return Conditions{Headers: map[string]string{name: p}} }
	at, canonical := anchors{true, true}, http.CanonicalHeaderKey(name)
	if text == "" && canonical != "Host" {
		return &Mistake{What: "is empty, which matches every value of the header, but no request without it", Fixes: []Fix{
			{Meaning: "for requests without the header", Write: []Conditions{{WithoutHeaders: []string{name}}}},
			{Meaning: "for requests with it", Write: []Conditions{entry("*")}},
		}}
	}
	switch canonical {
	case "Host":
		if text == "" {
			return nil
		}
		return settled(r.mistake(r.host(text)), false).certainIf(r.what != hostWithTwoStars)
	case "X-Forwarded-For", "X-Real-Ip":
		if m := r.network(text); m != nil {
			return m
		}
	case "User-Agent":
		at = (anchors{})
		if crawler().MatchString(text) {
			r.note("must match the whole value, and crawlers send more than their name")
			text = "*" + text + "*"
		}
	case "Authorization":
		if text == "Bearer" || text == "Basic" {
			r.note("must match the whole value, which has credentials after the scheme")
			text += " *"
		}
	case "Content-Type":
		if mediaType().MatchString(text) {
			r.note("must match the whole value, and clients may add a charset or a boundary")
			text += "*"
		}
	}
	return r.mistake(each(r.value(text, at), entry)).certainIf(name != written)
}

// network returns nil unless text is a network in CIDR form.
func (r *reader) network(text string) *Mistake {
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return nil
	}
	r.note("is compared as text, and so matches no address of that network")
	return r.mistake([]Conditions{{Networks: []netip.Prefix{network.Masked()}}})
}

// Query translates the condition on one query parameter.
func Query(name, text string) *Mistake {
	return named(name, QueryName(name), text, func(entry map[string]string) Conditions { return Conditions{Query: entry} })
}

// Cookie translates the condition on one cookie.
func Cookie(name, text string) *Mistake {
	return named(name, CookieName(name), text, func(entry map[string]string) Conditions { return Conditions{Cookies: entry} })
}

func named(written, name, text string, conditions func(map[string]string) Conditions) *Mistake {
	var r reader
	if name != written {
		r.note(IsVariable)
	}
	return r.mistake(each(r.value(text, anchors{true, true}), func(p string) Conditions { return conditions(map[string]string{name: p}) })).certainIf(name != written)
}

// Descriptor translates the condition on one entry of an Envoy descriptor. Its fixes have only such conditions.
func Descriptor(key, text string) *Mistake {
	entry := func(p string) Conditions { return Conditions{Descriptor: map[string]string{key: p}} }
	var m *Mistake
	switch strings.ToLower(strings.TrimPrefix(key, ":")) {
	case "path":
		// Such an entry may also be a name that the operator chose, and Envoy's own includes the query.
		if strings.Contains(text, "/") && text != "/" && !withQuery().MatchString(text) && !escape().MatchString(text) {
			m = Path(text, true).certainIf(false)
		}
	case "remote_address":
		if m := new(reader).network(text); m != nil {
			return &Mistake{What: m.What, Advice: "write a pattern such as 10.1.*, or in a key limit, network"}
		}
	}
	if m == nil {
		var r reader
		return r.mistake(each(r.value(text, anchors{true, true}), entry))
	}
	for _, fix := range m.Fixes {
		for i, c := range fix.Write {
			if c.Path == "" || len(c.Fields()) > 1 {
				return &Mistake{What: m.What, Advice: "write the path alone, and match the descriptor's other entries by their keys"}
			}
			fix.Write[i] = entry(c.Path)
		}
	}
	return m
}

// Model translates the pattern for a language model.
func Model(text string) *Mistake {
	var r reader
	names := strings.Split(r.replace(r.trim(text), nextModel, "\n", "is a list, but a match has one model"), "\n")
	patterns := eachOf(names, func(name string) []string { return r.value(name, anchors{true, true}) })
	return r.mistake(each(widest(patterns), func(p string) Conditions { return Conditions{Model: p} }))
}

var nextModel = compile(`\s*,\s*`)
