// Package bearer checks the bearer tokens of the admin interface and of the limit API.
package bearer

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"strings"
)

// Tokens is an immutable set of valid tokens. It holds their SHA-256 hashes, so that a comparison
// takes the same time for a token of any length.
type Tokens [][sha256.Size]byte

// New returns the set of the given tokens.
func New(tokens []string) (t Tokens) {
	for _, token := range tokens {
		t = append(t, sha256.Sum256([]byte(token)))
	}
	return t
}

// Authorize reports whether the request carries one of the tokens.
func (t Tokens) Authorize(r *http.Request) bool {
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	sum, found := sha256.Sum256([]byte(strings.TrimSpace(given))), 0
	for i := range t {
		found |= subtle.ConstantTimeCompare(sum[:], t[i][:])
	}
	return found == 1 && strings.EqualFold(scheme, "Bearer")
}
