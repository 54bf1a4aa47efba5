package match

import (
	"net/url"
	"strings"
)

// This file has the ways in which servers differ when they look for a header, a query parameter or a
// cookie by its name.

// Alike reports whether two names differ only in case and in punctuation that some servers convert
// to _.
func Alike(a, b string) bool {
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

// Resembles extends Alike for query parameters and cookies: PHP, Rails and Express also treat
// key[], key[0] and [key] as key.
func Resembles(sent, name string) bool {
	sent, _, _ = strings.Cut(strings.TrimSpace(sent), "\x00")
	if Alike(sent, name) {
		return true
	}
	sent = strings.TrimLeft(sent, "[]")
	if end := strings.IndexAny(sent, "[]"); end >= 0 {
		sent = sent[:end]
	}
	return Alike(sent, name)
}

// NameOf returns the decoded name of a name=value pair.
func NameOf(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	if decoded, err := url.QueryUnescape(name); err == nil {
		return decoded
	}
	return name
}

// Hides reports whether a name=value pair contains a second pair with the given name, after one of
// the characters in marks. Older servers treat those characters as separators.
func Hides(pair, marks, name string) bool {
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
		if strings.Contains(next, "=") && Resembles(NameOf(next), name) {
			return true
		}
	}
}

// MaxPairs is the number of query parameters that PHP and Express parse. They would ignore a key
// that comes later.
const MaxPairs = 1000
