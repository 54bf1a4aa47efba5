package keycheck

import (
	"net/url"
	"strings"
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

// alike reports whether two names differ only in case and in punctuation that some servers convert
// to _.
func alike(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if foldByte(a[i]) != foldByte(b[i]) {
			return false
		}
	}
	return true
}

func foldByte(c byte) byte {
	switch {
	case 'A' <= c && c <= 'Z':
		return c + 'a' - 'A'
	case c == '-', c == '.', c == ' ', c == '[':
		return '_'
	}
	return c
}

// resembles extends alike for query parameters and cookies: PHP, Rails and Express also treat
// key[], key[0] and [key] as key.
func resembles(sent, name string) bool {
	sent, _, _ = strings.Cut(strings.TrimSpace(sent), "\x00")
	if alike(sent, name) {
		return true
	}
	sent = strings.TrimLeft(sent, "[]")
	if end := strings.IndexAny(sent, "[]"); end >= 0 {
		sent = sent[:end]
	}
	return alike(sent, name)
}

// nameOf returns the decoded name of a name=value pair.
func nameOf(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	if decoded, err := url.QueryUnescape(name); err == nil {
		return decoded
	}
	return name
}

// hides reports whether a name=value pair contains a second pair with the given name, after one of
// the characters in marks. Older servers treat those characters as separators.
func hides(pair, marks, name string) bool {
	for {
		at := strings.IndexAny(pair, marks)
		if at < 0 {
			return false
		}
		pair = pair[at+1:]
		next := pair
		if end := strings.IndexAny(pair, marks); end >= 0 {
			next = pair[:end]
		}
		if strings.Contains(next, "=") && resembles(nameOf(next), name) {
			return true
		}
	}
}

// maxPairs is the number of query parameters that PHP and Express parse. They would ignore a key
// that comes later.
const maxPairs = 1000

// fromQuery reads a parameter of a request's target.
func fromQuery(target, name string) (string, ambiguity) {
	var v value
	_, rest, more := strings.Cut(target, "?")
	for n := 1; more; n++ {
		var pair string
		pair, rest, more = strings.Cut(rest, "&")
		switch sent := nameOf(pair); {
		case sent == name && n <= maxPairs:
			_, text, _ := strings.Cut(pair, "=")
			decoded, err := url.QueryUnescape(text)
			if err != nil || strings.Contains(text, ";") {
				return "", malformed
			}
			v.add(decoded)
		case resembles(sent, name), hides(pair, ";", name):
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
		case resembles(nameOf(sent), name), hides(pair, ", \t", name):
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
