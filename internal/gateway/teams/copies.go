package teams

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Clients put their key into more places than the ones that authenticate: other parameters,
// cookies, a WebSocket subprotocol, the headers of other gateways. This file removes those
// copies by their content, so that it needs no list of such places.

const (
	// minSubstringKeyLen is the length from which a key does not occur inside other text by chance.
	minSubstringKeyLen = 8
	// prefixesMax bounds the lookups for one word, such as session=KEY or tool/v1.KEY.
	prefixesMax = 4
	hiddenPath  = "/(redacted)"
)

// removeCopies takes all keys out of a request's query and headers. It reports whether the path
// or the host had one; those cannot go on without it, and are replaced for the log.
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
		if r.Header[name] = kept; kept == nil {
			delete(r.Header, name)
		}
	}
	if s.containsKey(r.URL.RawQuery) {
		setQuery(r, s.withoutKeys(r.URL.RawQuery, "&"))
	}
	if s.containsKey(r.Host) {
		r.Host, inAddress = "", true
	}
	if s.containsKey(r.URL.Path) {
		r.URL.Path, r.URL.RawPath, r.RequestURI, inAddress = hiddenPath, "", hiddenPath, true
	}
	return inAddress
}

// separatorOf returns what stands between the parts of a header that the backend needs even
// without one of them. Any other header is removed as a whole.
func separatorOf(header string) string {
	switch header {
	case "Cookie":
		return ";"
	case "Sec-Websocket-Protocol":
		return ","
	}
	return "\n" // no header has one
}

func (s *keySearch) withoutKeys(list, separator string) string {
	list = strings.TrimSpace(strings.Join(slices.DeleteFunc(strings.Split(list, separator), s.containsKey), separator))
	if s.containsKey(list) { // the separator is a part of the key
		return ""
	}
	return list
}

// containsKey reports whether a text has a key in it, as it is or with percent-encoding.
func (s *keySearch) containsKey(text string) bool {
	return s.containsPlainKey(text) || strings.Contains(text, "%") && s.containsPlainKey(unescape(text))
}

// unescape leaves a % that begins no escape as it is, so that it does not hide the escapes beside it.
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

// containsPlainKey finds the request's own key anywhere. Of the others only digests are known, so
// they are found where they are a word or the end of one.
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

// isKey does not look for the short keys of others: one request could try thousands of guesses.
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
