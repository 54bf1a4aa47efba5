package config

import (
	"net/http"
	"regexp"
	"strings"
	"unicode"

	"github.com/subak-io/subak/internal/base/credential"
	"github.com/subak-io/subak/internal/gateway/teams"
)

// assignedKey matches the variable assignment before an API key copied from a .env, YAML or shell
// file. The name must contain an underscore or dash, because some APIs do expect key=VALUE.
var assignedKey = regexp.MustCompile(`(?i)^(export\s+|set\s+|\$env:)?["']?[a-z]+([_-][a-z]+)*[_-](key|token|secret)["']?\s*[=:]\s*`)

// cutBearer splits an API key header into scheme and key. ok is false for Authorization schemes
// other than Bearer, whose values may legitimately contain quotes and assignments.
func cutBearer(header, value string) (scheme, key string, ok bool) {
	if http.CanonicalHeaderKey(header) != "Authorization" {
		return "", value, credential.IsKeyHeader(header)
	}
	word, rest, _ := strings.Cut(value, " ")
	return word + " ", rest, strings.EqualFold(word, "Bearer")
}

// bareKey strips quotes, comments and assignments that were copied along with an API key.
func bareKey(text string) string {
	text, _, _ = strings.Cut(text, " #")
	text = assignedKey.ReplaceAllString(strings.TrimSpace(text), "")
	text = strings.TrimFunc(text, func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(" \"'`“”‘’,;", r) })
	return strings.TrimPrefix(text, "Bearer ")
}

// providerKey cleans up an API key header for the provider, and warns if the value still looks
// invalid. Messages never include the value.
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
	case kind != "" && strings.HasPrefix(b.URL, "https://"): // local servers accept any placeholder
		k.Warn(path, "has "+kind+" in place of a key"+fix)
	}
	return scheme + key
}
