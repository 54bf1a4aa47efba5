package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/subak-io/subak/internal/base/samesite"
	"github.com/subak-io/subak/internal/model/api"
)

// scope is the permission that a route requires.
type scope uint8

const (
	probe      scope = iota // no token and any Host header: health checks
	public                  // no token: the dashboard's files, which contain no data
	private                 // any valid token, and no cross-origin requests
	changesKey              // like private, but read-only tokens are rejected
	privileged              // like private, but only admin tokens are accepted
)

// requiredScope returns the permission that a route requires. It is derived from the method and
// path, so that a new route cannot accidentally accept read-only tokens. The admin token is
// required for every private route other than a GET, except for the POSTs that read keys or change
// a single one. It is also required for profiles, which slow the node and expose its command line,
// and for snapshots, which contain the secrets used to hash keys.
func (rt *route) requiredScope() scope {
	if slices.Contains([]string{api.KeySet.Path(), api.KeyBlock.Path(), api.KeyUnset.Path(), api.KeyReset.Path()}, rt.path) {
		return changesKey
	}
	reads := rt.method == http.MethodGet || rt.path == api.KeyShow.Path() || rt.path == api.KeyUsagePath || rt.path == api.KeyUsageCSVPath
	isProfileOrSnapshot := strings.HasPrefix(rt.path, "/debug/") || rt.path == api.SnapshotPath
	if rt.scope == private && (!reads || isProfileOrSnapshot) {
		return privileged
	}
	return rt.scope
}

// refusal describes why the guard rejected a request.
type refusal struct {
	status int
	reason string // a metric label, from a small fixed set
	text   string
}

// guard decides whether a request may reach its route.
type guard struct {
	tokens atomic.Pointer[tokenHashes]
	socket bool // the server listens on a unix socket, which browsers cannot reach
	site   *samesite.Guard
}

func newGuard(cfg *Config, addr address) *guard {
	g := &guard{socket: addr.path != "", site: samesite.New(append([]string{addr.host}, cfg.Hosts...), false)}
	g.tokens.Store(cfg.Tokens.hashes())
	return g
}

// check returns nil if the request may access a route with the given scope.
func (g *guard) check(r *http.Request, s scope) *refusal {
	if s == probe {
		return nil
	}
	tokens := g.tokens.Load()
	if tokens.open() && !g.socket && !g.site.AllowsHost(r.Host) {
		return &refusal{http.StatusMisdirectedRequest, "host",
			fmt.Sprintf("this node does not answer to the host %.255q: add the name to admin.hosts and restart the node, or use its IP address or localhost", r.Host)}
	}
	if s == public {
		return nil
	}
	if g.site.IsCrossOrigin(r) {
		return &refusal{http.StatusForbidden, "origin", "requests made by another web site are refused; a proxy in front must pass the Host header on unchanged (nginx: proxy_set_header Host $http_host)"}
	}
	if tokens.open() {
		return authorizeLocal(r, s)
	}
	return tokens.authorize(r, s)
}

// authorizeLocal is for a port without tokens, which only this machine reaches.
func authorizeLocal(r *http.Request, s scope) *refusal {
	if s == private || callerOf(r).isOwner() {
		return nil
	}
	return &refusal{http.StatusForbidden, "user", "only the node's user and root may do this: run the command as one of them, or set admin.token_file and send its token"}
}

// contentSecurityPolicy allows only the dashboard's own files. Scripts may still set styles on
// elements.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
	"connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'"

func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}
