package web

import (
	"net/http"
	"slices"

	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/bearer"
	"github.com/subak-io/subak/internal/model/api"
)

// Tokens are the bearer tokens of the admin interface. Several are valid at once, so that
// clients can move to a new one.
type Tokens struct {
	// Admin tokens grant access to all routes. The list may be empty only on a loopback address or
	// a unix socket.
	Admin []string
	// Read tokens grant access to the read-only routes.
	Read []string
	// Keys tokens grant access to the read-only routes, and to those that change a single key.
	Keys []string
}

// tokenHashes holds the tokens in the form in which they are compared.
type tokenHashes struct {
	admin, keys, read bearer.Tokens
	authorityKeys     [][]byte // one for each token; see authority.TokenKey
}

func (t Tokens) hashes() *tokenHashes {
	h := &tokenHashes{admin: bearer.New(t.Admin), keys: bearer.New(t.Keys), read: bearer.New(t.Read)}
	for _, token := range slices.Concat(t.Admin, t.Keys, t.Read) {
		h.authorityKeys = append(h.authorityKeys, authority.TokenKey(token))
	}
	return h
}

// open reports whether no token is needed.
func (t *tokenHashes) open() bool { return len(t.admin) == 0 }

// roleOf returns the role of the request's token, or "" if it has no valid one. If no token is needed,
// the role is that of the caller's user.
func (t *tokenHashes) roleOf(r *http.Request) api.Role {
	switch {
	case t.open() && !callerOf(r).isOwner():
		return api.RoleRead
	case t.open() || t.admin.Authorize(r):
		return api.RoleAdmin
	case t.keys.Authorize(r):
		return api.RoleKeys
	case t.read.Authorize(r):
		return api.RoleRead
	}
	return ""
}

// authorize returns nil if the request's token grants access to routes with scope s.
func (t *tokenHashes) authorize(r *http.Request, s scope) *refusal {
	switch role := t.roleOf(r); {
	case role == "":
		return &refusal{http.StatusUnauthorized, "token", "a valid token is needed: send Authorization: Bearer TOKEN"}
	case role != api.RoleRead && callerOf(r).isReadable():
		return &refusal{http.StatusForbidden, "plaintext", "this token can change the cluster, so it needs TLS from another machine: " +
			"put https:// before the address, or use a token from admin.read_token_file"}
	case role == api.RoleRead && s == changesKey:
		return &refusal{http.StatusForbidden, "read-only", "this token only reads: use one from admin.keys_token_file or admin.token_file"}
	case role == api.RoleRead && s == privileged:
		return &refusal{http.StatusForbidden, "read-only", "this token only reads: use one from admin.token_file"}
	case role == api.RoleKeys && s == privileged:
		return &refusal{http.StatusForbidden, "keys-only", "this token only reads and changes single keys: use one from admin.token_file"}
	}
	return nil
}

func (s *Server) serveAccess(w http.ResponseWriter, r *http.Request) {
	reply(w, http.StatusOK, api.Access{Role: s.guard.tokens.Load().roleOf(r)})
}

// SetTokens replaces the tokens, which ends the event streams that use a removed token. It fails if
// a non-loopback address would be left without an admin token.
func (s *Server) SetTokens(t Tokens) error {
	if s.address.exposed() && len(t.Admin) == 0 {
		return errExposed(s.address)
	}
	s.guard.tokens.Store(t.hashes())
	return nil
}
