package web

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/subak-io/subak/internal/base/samesite"
	"github.com/subak-io/subak/internal/model/api"
)

// scope is the permission that a route requires.
type scope uint8

const (
	probe      scope = iota // anyone, by any host name: health checks
	public                  // anyone: the dashboard's files, which contain no data
	private                 // any token, and never another web site
	privileged              // likewise, but not a token that only reads
)

// requiredScope returns the scope of a route. No route can forget to keep readers out: all but a GET is
// privileged, except the POST that shows a key. So are profiles, which slow the node and show its
// command line, and snapshots, which contain the secrets of the key hash.
func (rt *route) requiredScope() scope {
	if rt.scope == private && (rt.method != http.MethodGet && rt.path != api.KeyShow.Path() || strings.HasPrefix(rt.path, "/debug/") || rt.path == api.SnapshotPath) {
		return privileged
	}
	return rt.scope
}

// refusal is why a request was turned away; the reason is a metric label.
type refusal struct {
	status int
	reason string // of a small fixed set
	text   string
}

// guard decides whether a request may reach its route.
type guard struct {
	tokens atomic.Pointer[tokenHashes]
	socket bool // a unix socket, which browsers cannot reach
	site   *samesite.Guard
}

func newGuard(cfg *Config, addr address) *guard {
	g := &guard{socket: addr.path != "", site: samesite.New(append([]string{addr.host}, cfg.Hosts...), cfg.Insecure)}
	g.tokens.Store(cfg.Tokens.hashes())
	return g
}

// check returns nil when the request may go on to a route of the given scope.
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
	return tokens.authorize(r, s)
}

// contentSecurityPolicy is the Content-Security-Policy: only our own files. It permits the styles that
// scripts set on elements.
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
