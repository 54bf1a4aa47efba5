package keycheck

import (
	"net/url"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
)

// ambiguity is a reason why backends may parse a value differently. A client could then present one
// key to the limit and another key to the backend, so such a request is refused.
type ambiguity string

const (
	unambiguous ambiguity = ""
	conflicting ambiguity = "is given twice, with different values"
	lookalike   ambiguity = "is given in a spelling that only some servers accept"
	malformed   ambiguity = "has a malformed value"
)

// value accumulates all occurrences of one header, parameter or cookie in a request.
type value struct {
	text      string
	seen      bool
	ambiguity ambiguity
}

func (v *value) add(text string) {
	if v.seen && text != v.text {
		v.ambiguity = conflicting
	}
	v.text, v.seen = text, true
}

// fromQuery reads a parameter of a request's target.
func fromQuery(target, name string) (string, ambiguity) {
	var v value
	_, rest, more := strings.Cut(target, "?")
	for n := 1; more; n++ {
		var pair string
		pair, rest, more = strings.Cut(rest, "&")
		switch sent := match.NameOf(pair); {
		case sent == name && n <= match.MaxPairs:
			_, text, _ := strings.Cut(pair, "=")
			decoded, err := url.QueryUnescape(text)
			if err != nil || strings.Contains(text, ";") {
				return "", malformed
			}
			v.add(decoded)
		case match.Resembles(sent, name), match.Hides(pair, ";", name):
			return "", lookalike
		}
	}
	return v.text, v.ambiguity
}

// readCookies looks for a cookie in one line of the header.
func (v *value) readCookies(line, name string) {
	for more := true; more; {
		var pair string
		pair, line, more = strings.Cut(line, ";")
		sent, text, _ := strings.Cut(pair, "=")
		switch sent = strings.Trim(sent, " \t"); {
		case sent == name:
			v.addCookie(strings.Trim(text, " \t"))
		case match.Resembles(match.NameOf(sent), name), match.Hides(pair, ", \t", name):
			v.ambiguity = lookalike
		}
	}
}

// addCookie records a cookie value after removing quotes and percent escapes, as most servers do.
func (v *value) addCookie(text string) {
	if len(text) >= 2 && text[0] == '"' && text[len(text)-1] == '"' {
		text = text[1 : len(text)-1]
	}
	decoded, err := url.PathUnescape(text)
	if err != nil || strings.ContainsAny(text, " \t,\\\"") { // RFC 6265 forbids these characters
		v.ambiguity = malformed
	}
	v.add(decoded)
}
