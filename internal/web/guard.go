package web

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// scope is the permission that a route requires.
type scope uint8

const (
	probe   scope = iota // anyone, by any host name: health checks
	public               // anyone: the dashboard's files, which contain no data
	private              // the token, and never another web site
)

// refusal is why a request was turned away; the reason is a metric label.
type refusal struct {
	status int
	reason string // of a small fixed set
	text   string
}

// guard decides whether a request may reach its route.
type guard struct {
	token   [sha256.Size]byte // of the token; meaningless when open
	open    bool              // no token is configured
	socket  bool              // a unix socket, which browsers cannot reach
	dotless bool              // accept names without a dot (Insecure: service names)
	hosts   map[string]bool
	origin  *http.CrossOriginProtection
}

func newGuard(cfg *Config, addr address) guard {
	g := guard{
		token:   sha256.Sum256([]byte(cfg.Token)),
		open:    cfg.Token == "",
		socket:  addr.path != "",
		dotless: cfg.Insecure,
		hosts:   map[string]bool{"localhost": true},
		origin:  http.NewCrossOriginProtection(),
	}
	for _, h := range append([]string{addr.host}, cfg.Hosts...) {
		if h != "" {
			g.hosts[canonicalHost(h)] = true
		}
	}
	return g
}

// check returns nil when the request may go on to a route of the given scope.
func (g *guard) check(r *http.Request, s scope) *refusal {
	if s == probe {
		return nil
	}
	if g.open && !g.socket && !g.hostAllowed(r.Host) {
		return &refusal{http.StatusMisdirectedRequest, "host",
			fmt.Sprintf("this node does not answer to the host %.255q: add the name to admin.hosts and restart the node, or use its IP address or localhost", r.Host)}
	}
	if s == public {
		return nil
	}
	if g.foreign(r) {
		return &refusal{http.StatusForbidden, "origin", "requests made by another web site are refused; a proxy in front must pass the Host header on unchanged (nginx: proxy_set_header Host $http_host)"}
	}
	return g.authorize(r)
}

// authorize compares the bearer token, in constant time and whatever its
// length, with the configured one.
func (g *guard) authorize(r *http.Request) *refusal {
	if g.open {
		return nil
	}
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	sum := sha256.Sum256([]byte(strings.TrimSpace(given)))
	if subtle.ConstantTimeCompare(sum[:], g.token[:]) == 1 && strings.EqualFold(scheme, "Bearer") {
		return nil
	}
	return &refusal{http.StatusUnauthorized, "token", "a valid token is needed: send Authorization: Bearer TOKEN"}
}

// foreign reports whether a browser made the request for a page of another origin.
// Following a link does not count.
func (g *guard) foreign(r *http.Request) bool {
	if g.origin.Check(r) != nil {
		return true
	}
	switch r.Header.Get("Sec-Fetch-Site") {
	case "cross-site", "same-site":
		return r.Header.Get("Sec-Fetch-Mode") != "navigate"
	}
	return false
}

// hostAllowed guards against DNS rebinding. A page that rebinds its name to our address
// sends that name as Host, so only known names and IP addresses are accepted.
func (g *guard) hostAllowed(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = canonicalHost(name)
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	if g.hosts[name] || strings.HasSuffix(name, ".localhost") {
		return true
	}
	return g.dotless && name != "" && !strings.Contains(name, ".")
}

// canonicalHost is the lower-case name without brackets and closing dot.
func canonicalHost(name string) string {
	name = strings.TrimSuffix(strings.TrimPrefix(name, "["), "]")
	return strings.ToLower(strings.TrimSuffix(name, "."))
}

// policy is the Content-Security-Policy: only our own files. It permits the styles that
// scripts set on elements.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
	"connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'"

func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}
