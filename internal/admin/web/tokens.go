package web

import (
	"net/http"

	"github.com/subak-io/subak/internal/base/bearer"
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

// tokenHashes holds the tokens in the form in which they are compared.
type tokenHashes struct{ admin, read bearer.Tokens }

func (t Tokens) hashes() *tokenHashes { return &tokenHashes{bearer.New(t.Admin), bearer.New(t.Read)} }

// open reports whether no token is needed.
func (t *tokenHashes) open() bool { return len(t.admin) == 0 }

// authorize returns nil if the request's token grants access to routes with scope s.
func (t *tokenHashes) authorize(r *http.Request, s scope) *refusal {
	switch {
	case t.open() || t.admin.Authorize(r):
		return nil
	case !t.read.Authorize(r):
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
