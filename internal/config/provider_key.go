package config

import (
	"net/http"
	"regexp"
	"strings"
	"unicode"

	"github.com/subak-io/subak/internal/gateway/teams"
)

// assignedKey matches what a line of a .env, YAML or shell file has before a key. A name must have
// an underscore or a dash, because some APIs do want key=VALUE.
var assignedKey = regexp.MustCompile(`(?i)^(export\s+|set\s+|\$env:)?["']?[a-z]+([_-][a-z]+)*[_-](key|token|secret)["']?\s*[=:]\s*`)

// cutBearer splits the value of a key's header. ok is false for other schemes of Authorization,
// whose values have quotes and assignments of their own.
func cutBearer(header, value string) (scheme, key string, ok bool) {
	if http.CanonicalHeaderKey(header) != "Authorization" {
		return "", value, teams.IsKeyHeader(header)
	}
	word, rest, _ := strings.Cut(value, " ")
	return word + " ", rest, strings.EqualFold(word, "Bearer")
}

// bareKey removes what surrounds a key in the file or on the page that it was copied from.
func bareKey(text string) string {
	text, _, _ = strings.Cut(text, " #")
	text = assignedKey.ReplaceAllString(strings.TrimSpace(text), "")
	text = strings.TrimFunc(text, func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(" \"'`“”‘’,;", r) })
	return strings.TrimPrefix(text, "Bearer ")
}

// providerKey returns the value of a header as the provider expects it, and warns if the provider
// will still refuse it. No message repeats the value.
func (k frontendChecker) providerKey(path string, b *Backend, header, value string) string {
	scheme, written, ok := cutBearer(header, value)
	if !ok || value == "" || strings.HasPrefix(value, redacted) {
		return value
	}
	const fix = "; the provider will refuse every call; write only the key, also in a file or variable that this value refers to"
	key := bareKey(written)
	switch kind := teams.Placeholder(key, ""); {
	case key == "" || strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }):
		k.Warn(path, "has no key, or more text beside it"+fix)
		return value
	case kind != "" && strings.HasPrefix(b.URL, "https://"): // local servers take any word
		k.Warn(path, "has "+kind+" in place of a key"+fix)
	}
	return scheme + key
}
