package web

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"strings"
)

// Tokens are the bearer tokens of the admin interface. Several are valid at once, so that
// clients can move to a new one.
type Tokens struct {
	// Admin tokens grant access to all routes. The list may be empty only on a loopback address or
	// a unix socket, or with Config.Insecure.
	Admin []string
	// Read tokens grant access to the read-only routes.
	Read []string
}

// tokenHashes holds the SHA-256 hashes of the tokens, so that a comparison takes the same time for
// a token of any length.
type tokenHashes struct{ admin, read [][sha256.Size]byte }

func (t Tokens) hashes() *tokenHashes {
	hash := func(tokens []string) (sums [][sha256.Size]byte) {
		for _, token := range tokens {
			sums = append(sums, sha256.Sum256([]byte(token)))
		}
		return sums
	}
	return &tokenHashes{hash(t.Admin), hash(t.Read)}
}

// open reports whether no token is needed.
func (t *tokenHashes) open() bool { return len(t.admin) == 0 }

// authorize returns nil if the request's token grants access to routes with scope s.
func (t *tokenHashes) authorize(r *http.Request, s scope) *refusal {
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	sum := sha256.Sum256([]byte(strings.TrimSpace(given)))
	among := func(sums [][sha256.Size]byte) bool {
		found := 0
		for i := range sums {
			found |= subtle.ConstantTimeCompare(sum[:], sums[i][:])
		}
		return found == 1 && strings.EqualFold(scheme, "Bearer")
	}
	switch {
	case t.open() || among(t.admin):
		return nil
	case !among(t.read):
		return &refusal{http.StatusUnauthorized, "token", "a valid token is needed: send Authorization: Bearer TOKEN"}
	case s == privileged:
		return &refusal{http.StatusForbidden, "read-only", "this token only reads: use one from admin.token_file"}
	}
	return nil
}

// SetTokens replaces the tokens, which ends the event streams that use a removed token. It fails if
// a non-loopback address would be left without an admin token.
func (s *Server) SetTokens(t Tokens) error {
	if s.address.exposed() && len(t.Admin) == 0 && !s.cfg.Insecure {
		return errExposed(s.address)
	}
	s.guard.tokens.Store(t.hashes())
	return nil
}
