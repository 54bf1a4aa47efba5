package gate

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/edge/page"
)

// This file reads and grants clearances. challenge.go decides who gets a challenge, and pages.go sends
// the pages. A listener with neither clearances nor a refusal page has no Gate.pages, and skips all three.

// grantField offers a cookie to the proxy that sent a check. The proxy must pass it on only if the
// backend clears the visitor.
const grantField = "X-Subak-Set-Cookie"

// visitor is the state of one request at a listener with clearances.
type visitor struct {
	issued       int64 // when its clearance was issued, in Unix seconds
	mayChallenge bool  // it is an uncleared navigation that could solve a challenge
	overloaded   bool  // it must be challenged, because the class of one of its charges is overloaded
	overloadedAt int32 // the index of that charge
	challenged   bool
	proxyGrants  bool // it came through ServeAsk, from a proxy that handles grantField
}

type clearanceCounters struct{ challenges, grants, valid, invalid atomic.Int64 }

// clearanceKeys returns nil while the node has no keys. Nobody is then cleared or challenged.
func (g *Gate) clearanceKeys() clearance.Keys {
	if current := g.deps.ClearanceKeys; current != nil {
		if keys := current.Load(); keys != nil {
			return *keys
		}
	}
	return nil
}

func visitorOf(f *match.Request) clearance.Visitor {
	return clearance.Visitor{Host: f.Hostname, Client: f.Client}
}

// match finds the clearance and the charges of a parsed request.
func (g *Gate) match(c *call) {
	g.readClearance(c)
	if g.rules.match(c); c.visitor.mayChallenge {
		g.rules.findOverload(c)
	}
}

func (g *Gate) readClearance(c *call) { // small enough to be inlined
	if g.cfg.Clearance != nil {
		g.checkCookies(c)
	}
}

func (g *Gate) checkCookies(c *call) {
	f, keys := &c.Parsed, g.clearanceKeys()
	delete(f.Header, clearance.Header) // a backend might echo it
	if keys == nil || f.Problem != "" {
		return
	}
	if lines := f.Header["Cookie"]; len(lines) > 0 {
		found, presented := keys.Check(lines, visitorOf(f), time.Now(), g.cfg.Clearance.TTL)
		if f.Clearance, c.visitor.issued = found.ID, found.Issued; found.ID != 0 {
			g.counters.clearance.valid.Add(1)
			return
		} else if presented {
			g.counters.clearance.invalid.Add(1)
		}
	}
	// A node that has just started refuses for lack of a share, which no clearance changes.
	c.visitor.mayChallenge = g.cfg.Clearance.Challenge && f.Method == http.MethodGet && page.IsNavigation(f.Header) &&
		!page.InForeignFrame(f.Header) && visitorOf(f).Clearable() && !g.deps.Room.Cold()
}

// newClearance returns a clearance that begins now. A visitor who is cleared keeps the identity, so
// that a renewal does not reset the visitor's limits.
func newClearance(f *match.Request, now time.Time) clearance.Clearance {
	c := clearance.Clearance{ID: f.Clearance, Issued: now.Unix()}
	if c.ID == 0 {
		c.ID = rand.Uint64() // it is signed, and so need not be secret
	}
	return c
}

// grantCookie returns the Set-Cookie value that clears the visitor, or "" if the visitor needs none or
// cannot have one.
func (g *Gate) grantCookie(r *http.Request, c *call) string {
	f, keys, now, ttl := &c.Parsed, g.clearanceKeys(), time.Now(), g.cfg.Clearance.TTL
	if has := (clearance.Clearance{ID: f.Clearance, Issued: c.visitor.issued}); has.Fresh(now, ttl) || keys == nil || !visitorOf(f).Clearable() {
		return ""
	}
	secure := r.TLS != nil
	if proto := f.Header["X-Forwarded-Proto"]; f.Trusted && len(proto) > 0 {
		secure = strings.HasPrefix(proto[0], "https")
	}
	return keys.Grant(visitorOf(f), newClearance(f, now), ttl, secure).String()
}

// grant replaces a backend's Subak-Clear in h, the headers of the relayed response, with the cookie.
func (g *Gate) grant(h http.Header, r *http.Request, c *call) {
	asked := h[clearance.Header]
	if delete(h, clearance.Header); len(asked) == 0 || !strings.EqualFold(asked[0], "true") {
		return
	}
	cookie := g.grantCookie(r, c)
	if cookie == "" {
		return
	}
	g.counters.clearance.grants.Add(1)
	for name := range h { // CDNs and proxies obey these in preference to Cache-Control
		if strings.HasSuffix(name, "-Cache-Control") || name == "Surrogate-Control" || name == "Edge-Control" || name == "X-Accel-Expires" || name == "Expires" {
			delete(h, name)
		}
	}
	h["Cache-Control"], h["Set-Cookie"] = []string{"private, no-store"}, append(slices.Clip(h["Set-Cookie"]), cookie)
}

// offerGrant adds grantField to an admitted check. The public can reach the check path of a listener
// with backends, so such a listener offers nothing.
func (g *Gate) offerGrant(h http.Header, r *http.Request, c *call) {
	if g.cfg.Clearance == nil || !c.Parsed.Trusted && !c.visitor.proxyGrants || len(g.cfg.Backends) > 0 {
		return
	}
	if cookie := g.grantCookie(r, c); cookie != "" {
		h[grantField] = []string{cookie}
	}
}

func collectClearances(c *collector[*Gate]) {
	add := func(name, help string, read func(*clearanceCounters, put), labels ...string) {
		c.add(name, help, func(g *Gate, put put) {
			if g.cfg.Clearance != nil {
				read(&g.counters.clearance, put)
			}
		}, labels...)
	}
	add("gate_challenges_total", "Navigations that got the challenge. They also count as refused.", func(n *clearanceCounters, put put) { put(n.challenges.Load()) })
	add("gate_clearances_granted_total", "Cookies that the listener set because a backend sent Subak-Clear.", func(n *clearanceCounters, put put) { put(n.grants.Load()) })
	add("gate_clearances_checked_total", "Requests with a clearance cookie, by result: valid, or invalid (edited, expired, or for another host or network).", func(n *clearanceCounters, put put) {
		put(n.valid.Load(), "valid")
		put(n.invalid.Load(), "invalid")
	}, "result")
}
