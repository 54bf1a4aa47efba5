package gate

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/internal/proxy"
)

// ServeHTTP checks one request against the limits, and then forwards or refuses it.
func (g *Gate) ServeHTTP(w http.ResponseWriter, r *http.Request) { g.handle(w, r, &call{}) }

func (g *Gate) handle(w http.ResponseWriter, r *http.Request, c *call) {
	if c.model.Listener = g.models; g.deps.Access.On() {
		g.serveLogged(w, r, c)
	} else {
		g.serve(w, r, c)
	}
	g.refundUndelivered(w, r, c)
	c.keyCheck.Close()
	g.releaseRequest(w, r, c)
}

func (g *Gate) isCheck(r *http.Request) bool {
	return g.cfg.Check.Enabled && r.URL.Path == g.cfg.Check.Path
}

func (g *Gate) serve(w http.ResponseWriter, r *http.Request, c *call) {
	switch {
	case c.viaServeAsk:
		g.serveAsked(w, r, c)
	case g.isCheck(r):
		g.limitDrain(w, r)
		g.serveCheck(w, r, c)
	case len(g.cfg.Backends) == 0:
		g.reject(w, r, &proxy.Problem{Status: http.StatusNotFound, Detail: "this listener only serves " + g.cfg.Check.Path})
	case g.cfg.Teams == nil || g.authenticate(w, r, c):
		g.serveProxy(w, r, c)
	}
}

// serveProxy handles a request in reverse proxy mode. Charging comes last, so a request pays
// nothing if Arrive rejects it (a loop, too many in flight, too large a body) or if it gets no
// concurrency slot.
func (g *Gate) serveProxy(w http.ResponseWriter, r *http.Request, c *call) {
	if problem := g.proxy.Arrive(r); problem != nil {
		g.reject(w, r, problem)
		return
	}
	defer g.proxy.Depart()

	if c.Parsed.Read(r, &g.trust); c.Parsed.Team != "" && c.Parsed.Path == modelcall.TeamLimitsPath {
		g.serveTeamLimits(w, r, c)
		return
	}
	defer c.release()
	if c.model.On() {
		g.matchModelCall(w, r, c)
	} else {
		g.match(c)
	}
	if c.Problem == nil {
		g.admit(w, r, c)
	}
	if c.Problem != nil {
		g.rejectProxied(w, r, c, c.Problem)
		return
	}
	switch c.verdict {
	case http.StatusOK:
		g.forward(w, r, c)
	case http.StatusTooManyRequests:
		g.refuse(w, r, c)
	case http.StatusForbidden:
		g.rejectProxied(w, r, c, errNoRule)
	default:
		g.rejectProxied(w, r, c, &proxy.Problem{Status: http.StatusBadRequest, Detail: c.Parsed.Problem})
	}
}

// serveCheck decides the original request that a forward-auth request describes.
func (g *Gate) serveCheck(w http.ResponseWriter, r *http.Request, c *call) {
	if !c.Parsed.ReadCheck(r, &g.trust) {
		g.counters.forged.Add(1)
		g.refuseCheck(w, r, http.StatusForbidden)
		return
	}
	g.match(c)
	c.verdict = g.decide(r.Context(), c, nil)
	g.respondToCheck(w, r, c)
}

// call is the state of one request in the gate. It does not escape to the heap.
type call struct {
	incoming.Request
	model                modelcall.Call // zero at a plain listener
	viaServeAsk, mayKeep bool           // the request came through ServeAsk; the proxy that sent it may cache a refusal

	bill charging.Bill
	// A path may have several normalized forms, so both flags can be set. unmatched means that some
	// form matches no rule, and matchedRule that some form matches a rule.
	unmatched, matchedRule bool
	// onlyOverridePays is set if all of the request's charges come from a method override such as
	// X-HTTP-Method-Override, and no Allow rule exempts its actual method.
	onlyOverridePays bool
	keyCheck         *keycheck.Check // nil without key limits
	keyRefused       bool            // a key limit refused the request, so its budgets were not charged
	// Set with keyRefused if a budget would also refuse the request, with a longer wait than the
	// key limit.
	budgetWaitsLonger bool
	seat              *proxy.Seat           // nil unless the listener limits concurrency
	measurement       *charging.Measurement // nil if all costs are fixed
	watch             *charging.Watch       // nil unless some budget has an adaptive limit
	verdict           int                   // the result of decide; 0 if the request did not get that far
	backend           string                // the host of the last backend tried
	wait              waitState

	failingOver bool // the call admits a forwarded request to its next backend, so the request has its slots

	choice charging.Choice // zero unless backends have budgets; a nil Order means all backends, in round-robin order
	chosen int             // index of the backend whose budgets were charged

}

// match fills in c.bill from the matching rules, without reading the request body.
func (g *Gate) match(c *call) {
	if c.Parsed.Problem == "" {
		g.biller.Prepare(&c.bill, &c.Parsed, g.chargesFor(c))
	}
}

// chargesFor returns the precompiled charges of all rules that match the request. The default's
// charges come last if they apply, so that a rule's class determines the request's priority.
func (g *Gate) chargesFor(c *call) (charges []charging.Charge) {
	rules, unmatched := g.rules.Match(&c.Parsed, make([]int, 0, 4)) // avoids a heap allocation
	c.Exempt = !unmatched
	c.wait.set(g.cfg.waitOf(rules, unmatched))
	if c.Backends = &g.backendSets[len(g.rules)]; len(rules) > 0 {
		c.Backends = &g.backendSets[rules[0]]
	}
	for _, i := range rules {
		charges, c.Exempt = charging.Merge(charges, g.charges[i]), c.Exempt && g.cfg.Rules[i].Allow
	}
	if c.unmatched, c.matchedRule = unmatched, len(rules) > 0; unmatched {
		charges = charging.Merge(charges, g.fallback)
	}
	if g.readsMethods {
		free := len(charges) == 0 && !c.Exempt
		charges = g.addOverrides(c, charges)
		c.onlyOverridePays = free && len(charges) > 0
	}
	c.Denied = c.unmatched && g.fallback == nil && g.cfg.OnUnknown != UnknownAllow
	return charges
}

// addOverrides adds the charges for each method override of the request, such as
// X-HTTP-Method-Override. They come last, so that the actual method determines the request's
// priority, tenant and backends.
func (g *Gate) addOverrides(c *call, charges []charging.Charge) []charging.Charge {
	for _, method := range g.rules.OtherMethods(&c.Parsed) {
		rules, unmatched := g.rules.MatchAs(&c.Parsed, method, nil)
		for _, i := range rules {
			charges, c.Exempt = charging.Merge(charges, g.charges[i]), c.Exempt && g.cfg.Rules[i].Allow
		}
		if unmatched {
			charges, c.Exempt, c.unmatched = charging.Merge(charges, g.fallback), false, true
		}
	}
	return charges
}

// tenantSource returns the setting that identifies the request's tenant, or nil if the tenant comes
// from the request's first charge. It never uses the setting of a rule that matched only through a
// method override header, because a client could then choose its tenant by sending that header.
func (g *Gate) tenantSource(c *call) *charging.TenantSource {
	switch {
	case c.onlyOverridePays, c.Exempt && c.model.Tracked():
		return &c.Backends.Tenant
	case c.bill.Free() && !c.Exempt:
		return &g.tenant
	}
	return nil
}

// admit decides a proxied request. It stores the result in c.verdict, or in c.Problem if the
// request got no concurrency slot.
func (g *Gate) admit(w http.ResponseWriter, r *http.Request, c *call) {
	if c.mayWait(g.deps.Room) {
		g.admitOrWait(w, r, c)
	} else if g.admitOnce(r, c); c.verdict == http.StatusTooManyRequests && c.waitsForStatus() {
		g.waitAfterRefusal(w, r, c)
	}
}

// admitOnce makes one admission attempt. It takes a concurrency slot (seat) first, so a request
// that gets no slot is not charged. Then it charges the key limits and the budgets. If one of them
// refuses, the slot is released, and the caller may try again.
func (g *Gate) admitOnce(r *http.Request, c *call) {
	c.keyCheck.Close()
	c.keyCheck, c.keyRefused, c.budgetWaitsLonger, c.verdict = nil, false, false, 0
	tenant, class, classes := c.bill.Rank()
	if c.Parsed.Problem == "" && !c.failingOver {
		if c.Problem = c.Backends.Proxy.CheckSlots(class); c.Problem != nil {
			return
		}
	}
	if g.proxy.HasSeats() && c.Parsed.Problem == "" {
		if source := g.tenantSource(c); source != nil { // concurrency.per_tenant applies without a budget too
			tenant = g.biller.TenantOf(&c.Parsed, source)
		}
		if c.seat, c.Problem = g.proxy.TakeSeat(r.Context(), tenant, class, classes); c.Problem != nil {
			return
		}
	}
	if c.verdict = g.decide(r.Context(), c, r); c.verdict != http.StatusOK {
		c.releaseSeat()
	}
}

func (c *call) releaseSeat() {
	if c.seat != nil {
		c.seat.Leave()
		c.seat = nil
	}
}

// release frees the concurrency slot and the buffered body of a proxied request.
func (c *call) release() {
	c.releaseSeat()
	c.Body.Free()
}

// decide admits or refuses a request, and returns the result as an HTTP status. proxied is nil for
// a forward-auth check.
func (g *Gate) decide(ctx context.Context, c *call, proxied *http.Request) (status int) {
	if c.Parsed.Problem != "" {
		g.counters.malformed.Add(1)
		return http.StatusBadRequest
	}
	if g.freePreflight(&c.Parsed) {
		g.counters.preflights.Add(1)
		c.bill = charging.Bill{}
		return http.StatusOK
	}
	if c.Denied {
		g.counters.unknown.Add(1)
		c.bill = charging.Bill{}
		return http.StatusForbidden
	}
	status = g.payKeys(ctx, c, proxied) // before the budgets, so that a request refused by a key limit does not count as demand
	g.watchForwarding(c)
	if !c.matchedRule && !c.wait.retrying && (len(g.rules) > 0 || c.keyCheck == nil) {
		g.counters.unknown.Add(1)
	}
	if status != http.StatusOK {
		return status
	}
	// If other requests are already queued for the same limits, refuse this one provisionally so
	// that it queues behind them. If the request has key limits, payKeys has already stored that
	// decision in ProbeOnly.
	if c.keyCheck != nil && c.keyCheck.ProbeOnly || c.keyCheck == nil && g.yields(c) {
		g.biller.Check(&c.bill)
		return http.StatusTooManyRequests
	}
	admitted := g.payOrFetch(ctx, c, proxied)
	if c.keyCheck.Finish(admitted); !admitted {
		return http.StatusTooManyRequests
	}
	if !c.model.Background {
		c.measurement.AttachKeys(c.keyCheck)
	}
	return http.StatusOK
}

// freePreflight reports whether a request is a CORS preflight that passes uncharged. An
// authenticated request is always charged, because it is forwarded with the backend's API key.
func (g *Gate) freePreflight(f *match.Request) bool {
	return g.cfg.FreePreflights && f.AnonymousPreflight()
}
