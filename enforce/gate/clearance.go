package gate

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/forwarding"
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
	issued        int64 // when its clearance was issued, in Unix seconds
	maySolve      bool  // it is an uncleared navigation, whose page could store a solution
	mayChallenge  bool  // it is also a GET, which that page can repeat
	overloaded    bool  // it must be challenged, because the class of one of its charges is overloaded
	overloadedAt  int32 // the index of that charge
	challenged    bool
	paysUncleared bool // this is the second attempt of payUncleared
	getsNoPage    bool // its proxy is not prepared for the refusal page
	proxyGrants   bool // it came through ServeAsk, from a proxy that handles grantField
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

func (g *Gate) siteOf(f *match.Request) clearance.Site {
	return clearance.SiteOf(f.Hostname, g.admitter.keys.LineOf(f.Hostname))
}

// match finds the clearance and the charges of a parsed request.
func (g *Gate) match(c *call) {
	if c.Parsed.OnlyAmbiguous() && g.models == nil && !g.rules.readsPath(c.Parsed.Hostname) {
		c.Parsed.AcceptAmbiguity() // addKeys asks the key limits, which can change while a request waits
	}
	g.readClearance(c)
	g.rules.match(c)
	if c.visitor.mayChallenge {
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
	if lines := clearance.CookieLines(f.Header); clearance.MayContain(lines) {
		found, presented := g.findClearance(keys, f, lines)
		f.Clearance = found.ID
		c.visitor.issued = found.Issued
		if found.ID != 0 {
			g.counters.clearance.valid.Add(1)
			return
		} else if presented {
			g.counters.clearance.invalid.Add(1)
		}
	}
	// A node that has just started refuses for lack of a share, which no clearance changes.
	c.visitor.maySolve = g.cfg.Clearance.Challenge && page.IsNavigation(f.Header) &&
		!page.InForeignFrame(f.Header) && visitorOf(f).Clearable() && !g.deps.Room.Cold()
	c.visitor.mayChallenge = c.visitor.maySolve && f.Method == http.MethodGet
}

// findClearance checks the host's own cookies, and if none is valid, those of its site.
func (g *Gate) findClearance(keys clearance.Keys, f *match.Request, lines []string) (found clearance.Clearance, presented bool) {
	now := time.Now()
	ttl := g.cfg.Clearance.TTL
	if found, presented = keys.Check(lines, visitorOf(f), now, ttl); found.ID != 0 {
		return found, true
	}
	site := g.siteOf(f)
	if site.Line == "" {
		return found, presented
	}
	found, shared := keys.CheckSite(lines, visitorOf(f), site, now, ttl)
	return found, presented || shared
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

// needsClearance reports whether the visitor can have a clearance, and has none or one that is due for renewal.
func (g *Gate) needsClearance(c *call) bool {
	has := clearance.Clearance{ID: c.Parsed.Clearance, Issued: c.visitor.issued}
	return !has.Fresh(time.Now(), g.cfg.Clearance.TTL) && visitorOf(&c.Parsed).Clearable()
}

// grantCookies returns the Set-Cookie values that clear the visitor: for the host, and then for the site
// if it is not zero. It returns nil if the node has no keys.
func (g *Gate) grantCookies(r *http.Request, f *match.Request, site clearance.Site) []string {
	keys, ttl := g.clearanceKeys(), g.cfg.Clearance.TTL
	if keys == nil {
		return nil
	}
	secure := g.visitorUsesHTTPS(r, f)
	granted := newClearance(f, time.Now())
	cookies := []string{keys.Grant(visitorOf(f), granted, ttl, secure).String()}
	if site.Line != "" {
		cookies = append(cookies, keys.GrantSite(visitorOf(f), site, granted, ttl, secure).String())
	}
	return cookies
}

// grant replaces a backend's Subak-Clear in h, the headers of the relayed response, with the cookies. It
// also renews a clearance in use, but only with the challenge. Without it, the backend alone decides who stays cleared.
func (g *Gate) grant(h http.Header, r *http.Request, c *call) {
	field := h[clearance.Header]
	delete(h, clearance.Header)
	asked := len(field) > 0 && strings.EqualFold(field[0], "true")
	renews := c.Parsed.Clearance != 0 && g.cfg.Clearance.Challenge
	if !asked && !renews || !g.needsClearance(c) {
		return
	}
	cookies := g.grantCookies(r, &c.Parsed, g.siteOf(&c.Parsed))
	if cookies == nil {
		return
	}
	g.counters.clearance.grants.Add(1)
	for name := range h { // CDNs and proxies obey these in preference to Cache-Control
		if strings.HasSuffix(name, "-Cache-Control") || name == "Surrogate-Control" || name == "Edge-Control" || name == "X-Accel-Expires" || name == "Expires" {
			delete(h, name)
		}
	}
	h["Cache-Control"], h["Set-Cookie"] = []string{"private, no-store"}, append(slices.Clip(h["Set-Cookie"]), cookies...)
}

// offerGrant adds grantField to an admitted check. The public can reach the check path of a listener
// with backends, so such a listener offers nothing.
func (g *Gate) offerGrant(h http.Header, r *http.Request, c *call) {
	if g.cfg.Clearance == nil || len(g.cfg.Backends) > 0 {
		return
	}
	fromProxy := c.Parsed.Trusted || c.visitor.proxyGrants // a trusted one, or one that handles grantField
	if !fromProxy || !g.needsClearance(c) {
		return
	}
	if cookies := g.grantCookies(r, &c.Parsed, clearance.Site{}); cookies != nil { // the proxies pass on only one
		h[grantField] = cookies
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
	add("gate_clearances_granted_total", "Clearances that the listener granted because a backend sent Subak-Clear, or renewed.", func(n *clearanceCounters, put put) { put(n.grants.Load()) })
	add("gate_clearances_checked_total", "Requests with a clearance cookie, by result: valid, or invalid (edited, expired, or for another host or network).", func(n *clearanceCounters, put put) {
		put(n.valid.Load(), "valid")
		put(n.invalid.Load(), "invalid")
	}, "result")
}

// visitorUsesHTTPS believes the first proxy, which may be a balancer in front of a cache.
func (g *Gate) visitorUsesHTTPS(r *http.Request, f *match.Request) bool {
	if proto := f.Header["X-Forwarded-Proto"]; f.Trusted && len(proto) > 0 {
		return strings.HasPrefix(proto[0], "https")
	}
	if g.cfg.BehindCache {
		return f.Header.Get(forwarding.CacheScheme) == "https"
	}
	return r.TLS != nil
}
