package teams

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Clients copy their API key to places other than the authentication headers: query parameters,
// cookies, a WebSocket subprotocol, or the headers of other gateways. This file finds and removes
// such copies by content, so that it needs no list of locations.

const (
	// minSubstringKeyLen is the minimum length at which a key is unlikely to occur in other text by
	// chance.
	minSubstringKeyLen = 8
	// prefixesMax limits how many prefixes are stripped from one word, such as session=KEY or
	// tool/v1.KEY.
	prefixesMax = 4
	hiddenPath  = "/(redacted)"
)

// removeCopies removes all known keys from a request's query and headers. It reports whether the
// path or the host contained a key. Such a request cannot be forwarded, and its path or host is
// redacted for the log.
func (s *keySearch) removeCopies(r *http.Request) (inAddress bool) {
	if s.list == nil {
		return false
	}
	for name, values := range r.Header {
		if !slices.ContainsFunc(values, s.containsKey) {
			continue
		}
		var kept []string
		for _, value := range values {
			if value = s.withoutKeys(value, separatorOf(name)); value != "" {
				kept = append(kept, value)
			}
		}
		r.Header[name] = kept
		if kept == nil {
			delete(r.Header, name)
		}
	}
	if s.containsKey(r.URL.RawQuery) {
		setQuery(r, s.withoutKeys(r.URL.RawQuery, "&"))
	}
	if s.containsKey(r.Host) {
		r.Host = ""
		inAddress = true
	}
	if s.containsKey(r.URL.Path) {
		r.URL.Path = hiddenPath
		r.URL.RawPath = ""
		r.RequestURI = hiddenPath
		inAddress = true
	}
	return inAddress
}

// separatorOf returns the separator between the elements of a header. From a list-valued header
// such as Cookie, only the element that contains the key is removed, because the backend needs the
// other elements. Any other header counts as a single element, and is removed entirely.
func separatorOf(header string) string {
	switch header {
	case "Cookie":
		return ";"
	case "Sec-Websocket-Protocol":
		return ","
	}
	return "\n" // never occurs in a header value
}

func (s *keySearch) withoutKeys(list, separator string) string {
	list = strings.TrimSpace(strings.Join(slices.DeleteFunc(strings.Split(list, separator), s.containsKey), separator))
	if s.containsKey(list) { // the key itself contains the separator
		return ""
	}
	return list
}

// containsKey reports whether text contains a known key, either literally or percent-encoded.
func (s *keySearch) containsKey(text string) bool {
	return s.containsPlainKey(text) || strings.Contains(text, "%") && s.containsPlainKey(unescape(text))
}

// unescape decodes percent-encoding. Unlike url.PathUnescape it tolerates a stray %, which could
// otherwise hide an encoded key.
func unescape(text string) string {
	plain := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) {
			if n, err := strconv.ParseUint(text[i+1:i+3], 16, 8); err == nil {
				c, i = byte(n), i+2
			}
		}
		plain = append(plain, c)
	}
	return string(plain)
}

// containsPlainKey reports whether text contains a known key literally. The request's own key is
// found at any position. Other keys are stored only as digests, so they are found only as an entire
// word or after a prefix such as session=.
func (s *keySearch) containsPlainKey(text string) bool {
	if len(s.key) >= minSubstringKeyLen && strings.Contains(text, s.key) {
		return true
	}
	if len(text) < s.list.shortestStrong && (s.key == "" || len(s.key) >= minSubstringKeyLen) {
		return false
	}
	for word := range strings.FieldsFuncSeq(text, endsWord) {
		for range prefixesMax + 1 {
			if head, _, _ := strings.Cut(word, "/"); s.isKey(word) || len(head) < len(word) && s.isKey(head) {
				return true
			}
			i := strings.IndexAny(word, "=.:/")
			if i < 0 {
				break
			}
			word = word[i+1:]
		}
	}
	return false
}

func endsWord(r rune) bool {
	switch r {
	case ' ', '\t', ',', ';', '&', '?', '"', '\'', '(', ')', '<', '>', '@':
		return true
	}
	return false
}

// isKey reports whether word is a known key. It ignores short keys other than the request's own,
// because one request could otherwise test thousands of guesses.
func (s *keySearch) isKey(word string) bool {
	if word == s.key {
		return word != ""
	}
	if len(word) > keyBytesMax || !s.list.strongLengths[len(word)] {
		return false
	}
	_, known := s.list.Find(word)
	return known
}

func setQuery(r *http.Request, query string) {
	r.URL.RawQuery = query
	if r.RequestURI, _, _ = strings.Cut(r.RequestURI, "?"); r.RequestURI != "" && query != "" {
		r.RequestURI += "?" + query
	}
}
