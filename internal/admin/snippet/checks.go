package snippet

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/subak-io/subak/internal/base/failover"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/edge/page"
)

// traefikChecksPort is the port of the entry point through which Traefik sends its own checks.
const traefikChecksPort = 8084

// checkTimeout is how long every proxy waits for a decision. It covers a second's wait for tokens, or a
// vote on a strict key across continents. A snippet states it to the node, which then responds in time.
const checkTimeout = "1500ms"

// OwnPort returns the port of 127.0.0.1 on which a proxy listens because of its snippet, or 0.
func OwnPort(proxy string) uint16 {
	return map[string]uint16{"traefik": traefikChecksPort}[proxy]
}

// checkPlan is the template data with which a proxy sends the node a check for each request.
type checkPlan struct {
	others
	Name, Path   string
	Zone         string // begins the names of nginx's zones that count nothing
	Address      netip.AddrPort
	Pass         bool   // requests pass while no node responds
	Clearance    bool   // the listener has clearances
	Timeout      string // for the node's response
	BodyBytesMax int    // of the node's response
	OwnPort      uint16 // see [OwnPort]
	BehindCache  bool   // the checks come from nginx's second server
	// BehindBalancer is set if the node needs the hops before the proxy's own peer.
	BehindBalancer bool
	// AdmittedFields are the rate limit headers of the node's response to an admitted check.
	AdmittedFields []string
	// OlderFields are the rate limit headers of a format other than ietf, whose headers nginx always copies.
	OlderFields []string
}

// hasPages reports whether the listener's file asks for a challenge or a refusal page.
func hasPages(l *config.Listener) bool { return l.Clearance != nil || l.RefusalPage.Requested() }

// lacksForChecks describes the settings that a listener lacks for a proxy that needs refusals with
// the given status, or returns "" if it has them.
func lacksForChecks(l *config.Listener, refusalStatus int) string {
	switch {
	case !l.Check.Enabled || l.Check.RefusalStatus != refusalStatus || l.TrustedHops == 0:
		return fmt.Sprintf("check: {enabled: true, refusal_status: %d} and trusted_hops: 1", refusalStatus)
	case l.Clearance != nil && len(l.Backends) > 0:
		return "to be without backends, or it gives the proxy no cookies"
	}
	return ""
}

// forwardAuth returns the data of the templates for Caddy and Traefik.
//
// Caddy retries a failed check at its relay, and in the end at a site that always responds. A check must not end in an error.
// handle_errors is no substitute: it cannot distinguish that error from the site's own refusals,
// and it skips the directives that would have followed the check.
//
// Traefik's forwardAuth middleware cannot turn to another node, and keeps only two idle
// connections. Its checks therefore go through an entry point of its own, which adds timeouts, a connection pool
// and failover.
//
// Current versions of Caddy warn that a placeholder in its file is deprecated. Older versions have no other.
// Caddy, like HAProxy, closes the connection when it refuses a request, so a client that is still uploading may not
// see the refusal.
func (w *writer) forwardAuth() (*checkPlan, error) {
	l, at, err := w.listener(func(l *config.Listener) string { return lacksForChecks(l, http.StatusTooManyRequests) })
	if err != nil {
		return nil, err
	}
	if w.proxy == "traefik" && l.Clearance != nil {
		w.warn("traefik cannot replace a backend's Subak-Clear with the cookie, so only the challenge clears visitors")
	}
	if w.proxy == "traefik" && l.TrustedHops > 1 {
		w.warn("behind a load balancer, the origin gets no X-Forwarded-Host from traefik, because a client could forge it; the origin must read Host")
	}
	if w.proxy == "traefik" && l.TrustedHops == 1 && strings.EqualFold(l.ClientHeader, "X-Real-IP") {
		return nil, errors.New("traefik replaces X-Real-IP in its checks, so all clients would count as one; fix: let your balancer overwrite another header, and name that in client_header")
	}
	return w.checks(l, at)
}

func (w *writer) checks(l *config.Listener, at netip.AddrPort) (p *checkPlan, err error) {
	if strings.Trim(strings.ToLower(l.Check.Path), plainLetters+"/._~") != "" {
		return nil, fmt.Errorf("check.path %q would change the meaning of %s's file; use letters, digits, slashes and dashes", l.Check.Path, w.proxy)
	}
	p = &checkPlan{
		Name: l.Name, Zone: "subak_no", Path: l.Check.Path, Address: at, Clearance: l.Clearance != nil,
		Timeout: checkTimeout, OwnPort: OwnPort(w.proxy), BehindCache: w.BehindCache, BehindBalancer: l.TrustedHops > 1,
		BodyBytesMax: page.BuiltInBytesMax, // Traefik allocates that much for every check
	}
	if hasPages(l) {
		p.BodyBytesMax = 2 * page.FileBytesMax // the node appends a script to the file
	}
	if at.Port() == p.OwnPort {
		p.OwnPort++
	}
	if l.Headers != "ietf" {
		p.OlderFields = rateLimitFields(l.Headers)
	}
	if l.Check.AdmittedHeaders {
		p.AdmittedFields = rateLimitFields(l.Headers)
	}
	if p.Pass, err = w.passesAll(); err != nil {
		return nil, err
	}
	p.others, err = w.others(l.Name, at.Port())
	return p, err
}

// NginxAttempts has an entry for each time that nginx sends a check to its relay. A failed attempt takes half a second.
func (*checkPlan) NginxAttempts() [10]struct{} { return [10]struct{}{} }

// CaddyAttempts returns the relay's address for each time that Caddy sends it a check, which can take the whole
// timeout. Caddy can count its attempts only by their addresses.
func (p *checkPlan) CaddyAttempts() (all []netip.AddrPort) {
	count := 4
	if p.Pass {
		count = min(len(p.Nodes), 1)
	} else if p.Holds() { // an attempt that stays undecided takes only a second
		count++
	}
	for i := range uint16(count) {
		all = append(all, netip.AddrPortFrom(p.Relay.Addr(), relayPort+i))
	}
	return all
}

// CaddyLast returns the address of the site that responds after those attempts.
func (p *checkPlan) CaddyLast() netip.AddrPort {
	return netip.AddrPortFrom(p.Relay.Addr(), relayPort+uint16(len(p.CaddyAttempts())))
}

// Holds reports whether the proxy repeats a check that another node has left undecided.
func (p *checkPlan) Holds() bool { return len(p.Nodes) > 0 && !p.Pass }

// Query returns the query of a check.
func (p *checkPlan) Query() string {
	query := "timeout=" + p.Timeout + "&page"
	if p.Holds() {
		query += "&" + failover.HoldsParameter
	}
	return query + p.KeyQuery
}
