package gate

import (
	"net/http"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/edge/page"
)

const (
	// pageField has the token of the page that the proxy's client should get.
	pageField = "X-Subak-Page"
	// pagePath follows the check path. It serves the page whose token is the query.
	pagePath = "/page"
	// modulePath is served for every host of a listener with the challenge.
	modulePath = "/.well-known/subak/clear.js"
)

// pageFor returns the page for a request that a limit has refused. ok is false if the request gets
// the usual refusal.
func (g *Gate) pageFor(c *call) (p page.Page, ok bool) {
	f, keys := &c.Parsed, g.clearanceKeys()
	if keys != nil && g.rules.challenges(c) {
		p = page.Page{Kind: page.Challenge, Seconds: g.ttlSeconds(), Visitor: c.exceedsOwnLimit()}
		g.challenge(&p, keys, c)
		return p, true
	}
	if !g.cfg.RefusalPage || c.visitor.getsNoPage || !page.IsNavigation(f.Header) {
		return p, false
	}
	var retryAfter int64
	if _, no := g.responder.refusal(c); !no.Binding.Cause.Final() {
		retryAfter = answer.Seconds(no.Binding.Reset) + int64(no.Jitter/time.Second)
	}
	p = page.Refusal(f.Method, retryAfter)
	p.Visitor = c.exceedsOwnLimit()
	// Going back to the form makes no request, so only this page can clear its visitor.
	if keys != nil && c.visitor.maySolve && p.WithPuzzle(g.ttlSeconds()) {
		g.challenge(&p, keys, c)
	}
	return p, true
}

// exceedsOwnLimit reports whether a refusal is due to its visitor, and not to a shared limit or a fault of the cluster.
func (c *call) exceedsOwnLimit() bool {
	binding := c.binding(c.bill.Decided)
	switch why := binding.Limit.Cause; {
	case !why.OfTenant(), binding.Limit.Reduced, why == cause.NoMajority, why == cause.NoOwner, why == cause.TableFull:
		return false
	case binding.Name != "":
		return binding.Personal
	}
	charge, _ := c.bill.Primary()
	return charge.Tenant.Header != "Host"
}

// withholdsPage reports whether the proxy that has sent r gets no refusal page. Unless its query has the parameter
// page, a proxy may limit the size of a response, reuse a browser's refusal for an API client, or fetch
// the page from a node that has none.
func (g *Gate) withholdsPage(r *http.Request) bool {
	return g.cfg.PageIsDefault && !strings.Contains(r.URL.RawQuery, "page")
}

func (g *Gate) ttlSeconds() int64 { return int64(g.cfg.Clearance.TTL / time.Second) }

// challenge adds the puzzle to a refused request's page, and counts it.
func (g *Gate) challenge(p *page.Page, keys clearance.Keys, c *call) {
	c.visitor.challenged = true
	g.counters.clearance.challenges.Add(1)
	g.addPuzzle(p, keys, &c.Parsed)
}

func (g *Gate) addPuzzle(p *page.Page, keys clearance.Keys, f *match.Request) {
	p.Puzzle = keys.Puzzle(visitorOf(f), newClearance(f, time.Now()), g.cfg.Clearance.TTL)
	if site := g.siteOf(f); site.Line != "" {
		p.Seal = keys.Seal(p.Puzzle, f.Client, site)
		p.Labels = uint8(strings.Count(f.Hostname, ".") - strings.Count(site.Domain, "."))
	}
}

func (g *Gate) isModuleRequest(r *http.Request) bool {
	return r.URL.Path == modulePath && g.cfg.Clearance != nil && g.cfg.Clearance.Challenge
}

// serveModule sends the script with which an application clears its visitor. It charges no limit, because
// it must arrive in a flood. So it counts as a refusal of its connection.
func (g *Gate) serveModule(w http.ResponseWriter, r *http.Request) {
	c := &call{}
	if g.cfg.Limits.Refusals > 0 {
		announceClose(w, r, c)
		defer g.reportToConnection(r, c)
	}
	c.Parsed.Read(r, &g.trust)
	if c.Parsed.Problem != "" {
		g.responder.reject(w, r, &proxy.Problem{Status: http.StatusBadRequest, Detail: c.Parsed.Problem})
		return
	}
	g.checkCookies(c)
	var challenge *page.Page
	if keys := g.clearanceKeys(); keys != nil && g.needsClearance(c) {
		challenge = &page.Page{Kind: page.Challenge, Seconds: g.ttlSeconds()}
		g.addPuzzle(challenge, keys, &c.Parsed)
	}
	g.responder.limitDrain(w, r)
	g.responder.addConfiguredHeaders(w.Header(), r)
	g.pages.WriteModule(w, challenge)
}

// refuse responds to a request that a limit has refused, with a page or with the usual refusal.
func (g *Gate) refuse(w http.ResponseWriter, r *http.Request, c *call) {
	if g.pages == nil || !g.refuseWithPage(w, r, c) {
		g.responder.refuse(w, r, c)
	}
}

// refuseWithPage sends no rate limit headers, because they name the limit and the class.
func (g *Gate) refuseWithPage(w http.ResponseWriter, r *http.Request, c *call) (sent bool) {
	p, ok := g.pageFor(c)
	if !ok {
		return false
	}
	if !c.BodyRead {
		g.responder.limitDrain(w, r)
	}
	g.responder.addConfiguredHeaders(w.Header(), r)
	if c.viaServeAsk {
		w.Header()[pageField] = []string{string(p.AppendToken(nil))}
	}
	g.pages.Write(w, http.StatusTooManyRequests, &p)
	return true
}

// rejectWithPage sends the refusal page for a problem that means that the listener is too busy, and
// reports whether it did.
func (g *Gate) rejectWithPage(w http.ResponseWriter, r *http.Request, c *call, problem *proxy.Problem) (sent bool) {
	busy := problem.Retry && (problem.Status == http.StatusTooManyRequests || problem.Status == http.StatusServiceUnavailable)
	if !g.cfg.RefusalPage || !busy || !page.IsNavigation(r.Header) {
		return false
	}
	if !c.BodyRead {
		g.responder.limitDrain(w, r)
	}
	g.responder.startProblem(w, r, problem)
	p := page.Refusal(r.Method, 1)
	p.Visitor = problem.Status == http.StatusTooManyRequests && g.cfg.Tenant.Canonical().Header != "Host" // a tenant's requests in flight
	g.pages.Write(w, problem.Status, &p)
	return true
}

// respondToCheck responds to a forward-auth check that has been decided.
func (g *Gate) respondToCheck(w http.ResponseWriter, r *http.Request, c *call) {
	switch {
	case g.pages == nil:
	case c.verdict == http.StatusOK:
		g.offerGrant(w.Header(), r, c)
	case c.verdict == http.StatusTooManyRequests:
		c.visitor.getsNoPage = g.withholdsPage(r)
		if p, ok := g.pageFor(c); ok {
			g.refuseCheckWithPage(w, r, &p)
			return
		}
	}
	g.responder.respondToCheck(w, r, c)
}

// refuseCheckWithPage includes the page for Traefik and Caddy, which pass the response on. nginx would
// discard it and close the connection, so a check in nginx's form gets only the token.
func (g *Gate) refuseCheckWithPage(w http.ResponseWriter, r *http.Request, p *page.Page) {
	h := w.Header()
	h[pageField] = []string{string(p.AppendToken(make([]byte, 0, page.TokenBytes)))}
	status := g.responder.startCheckRefusal(h, r, http.StatusTooManyRequests)
	if len(r.Header["X-Original-Uri"]) == 0 {
		g.pages.Write(w, status, p)
		return
	}
	g.pages.SetHeaders(h, p)
	w.WriteHeader(status)
}

func (g *Gate) isPageRequest(r *http.Request) bool {
	return g.cfg.Check.Enabled && r.URL.Path == g.cfg.Check.Path+pagePath
}

// servePage serves the page for a token from pageField. The check has already counted and logged the
// client's request.
func (g *Gate) servePage(w http.ResponseWriter, r *http.Request) {
	p, ok := page.Parse(r.URL.RawQuery)
	if !ok {
		g.responder.reject(w, r, &proxy.Problem{Status: http.StatusNotFound, Detail: "the query must be the value of " + pageField})
		return
	}
	g.responder.limitDrain(w, r)
	g.responder.addConfiguredHeaders(w.Header(), r)
	g.pages.Write(w, http.StatusTooManyRequests, &p)
}
