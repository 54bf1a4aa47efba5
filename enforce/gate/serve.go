package gate

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/proxy"
)

// ServeHTTP judges and then forwards or refuses one request.
func (g *Gate) ServeHTTP(w http.ResponseWriter, r *http.Request) { g.handle(w, r, &call{}) }

func (g *Gate) handle(w http.ResponseWriter, r *http.Request, c *call) {
	if g.deps.Access.On() {
		g.serveLogged(w, r, c)
	} else {
		g.serve(w, r, c)
	}
	c.keyHold.Close()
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

// serveProxy charges last. What Arrive turns away (a loop, too many in flight, too large a
// body) and what gets no seat has paid nothing.
func (g *Gate) serveProxy(w http.ResponseWriter, r *http.Request, c *call) {
	if problem := g.proxy.Arrive(r); problem != nil {
		g.reject(w, r, problem)
		return
	}
	defer g.proxy.Depart()

	if c.request.Read(r, &g.trust); c.request.Team != "" && c.request.Path == teamLimitsPath {
		g.serveTeamLimits(w, r, c)
		return
	}
	defer c.release()
	if g.matchProxied(w, r, c) {
		g.admit(w, r, c)
	}
	if c.problem != nil {
		g.rejectProxied(w, r, c, c.problem)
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
		g.rejectProxied(w, r, c, &proxy.Problem{Status: http.StatusBadRequest, Detail: c.request.Problem})
	}
}

// serveCheck judges the request that a forward-auth request describes.
func (g *Gate) serveCheck(w http.ResponseWriter, r *http.Request, c *call) {
	if !c.request.ReadCheck(r, &g.trust) {
		g.counters.forged.Add(1)
		g.refuseCheck(w, r, http.StatusForbidden)
		return
	}
	g.match(c)
	c.verdict = g.decide(r.Context(), c, nil)
	g.respondToCheck(w, r, c)
}

// call is one request on its way through the gate. It stays on the stack.
type call struct {
	viaServeAsk, mayKeep bool // see ServeAsk

	request match.Request
	bill    charging.Bill
	// unmatched says that some reading of the path matches no rule, and ruled that some
	// rule is charged.
	unmatched, matchedRule bool
	exempt                 bool                  // only rules that allow match
	onlyOverridePays       bool                  // its own method is not exempt, but has no charge
	keyHold                *keycheck.Tab         // nil without key limits
	keyRefused             bool                  // so the bill was not decided
	budgetWaitsLonger      bool                  // but a budget would refuse for longer than the key
	body                   *proxy.Body           // nil unless it is kept
	bodyRead               bool                  // as far as it will be
	problem                *proxy.Problem        // why a proxied request was not decided
	seat                   *proxy.Seat           // nil unless the proxy has seats
	costMeter              *charging.Till        // nil unless it calls a model
	measurement            *charging.Measurement // nil if all costs are fixed
	watch                  *charging.Watch       // nil if no budget has adapt
	verdict                int                   // of decide; 0 if the request did not get that far
	backend                string                // the last that was tried
	wait                   waitState

	backends *backendSet     // of its first rule
	choice   charging.Choice // zero unless backends have budgets; no Order means all, in their turn
	chosen   int             // the backend whose budgets it has paid
}

// match writes the bill of a request whose body is not seen.
func (g *Gate) match(c *call) {
	if c.request.Problem == "" {
		g.biller.Write(&c.bill, &c.request, g.chargesFor(c))
	}
}

// matchProxied is match, but reads the body if the charges need it. It reports false if it has
// set c.problem.
func (g *Gate) matchProxied(w http.ResponseWriter, r *http.Request, c *call) bool {
	if c.request.Problem != "" {
		return true
	}
	byModel := g.readsModels && g.rules.TurnsOnModel(&c.request)
	if byModel && !c.readModelRequest(g.proxy, w, r, bodyRequired) {
		return false
	}
	charges := g.chargesFor(c)
	if how := g.bodyModeOf(c, charges); !byModel && how != bodyStreamed && !c.readModelRequest(g.proxy, w, r, how) {
		return false
	}
	if !g.openCostMeter(c, charges) {
		return false
	}
	if c.request.Problem == "" {
		g.writeBill(c, charges)
	}
	return c.problem == nil
}

// chargesFor returns the charges of the rules that match. Renew has compiled each rule's, and
// those of the default as the fallback. That comes last, so that a rule's class ranks the request.
func (g *Gate) chargesFor(c *call) (charges []charging.Charge) {
	rules, unmatched := g.rules.Match(&c.request, make([]int, 0, 4)) // room on the stack
	c.exempt, c.wait.limit = !unmatched, g.cfg.waitOf(rules, unmatched)
	if c.backends = &g.backendSets[len(g.rules)]; len(rules) > 0 {
		c.backends = &g.backendSets[rules[0]]
	}
	for _, i := range rules {
		charges, c.exempt = charging.Merge(charges, g.charges[i]), c.exempt && g.cfg.Rules[i].Allow
	}
	if c.unmatched, c.matchedRule = unmatched, len(rules) > 0; unmatched {
		charges = charging.Merge(charges, g.fallback)
	}
	if g.readsMethods {
		free := len(charges) == 0 && !c.exempt
		charges = g.addOverrides(c, charges)
		c.onlyOverridePays = free && len(charges) > 0
	}
	return charges
}

// addOverrides adds what a request would pay under each method that it asks the backend to use. These
// charges come last, so the request's own method decides its rank, its tenant and its backends.
func (g *Gate) addOverrides(c *call, charges []charging.Charge) []charging.Charge {
	for _, method := range g.rules.OtherMethods(&c.request) {
		rules, unmatched := g.rules.MatchAs(&c.request, method, nil)
		for _, i := range rules {
			charges, c.exempt = charging.Merge(charges, g.charges[i]), c.exempt && g.cfg.Rules[i].Allow
		}
		if unmatched {
			charges, c.exempt, c.unmatched = charging.Merge(charges, g.fallback), false, true
		}
	}
	return charges
}

// tenantSource returns where a request's tenant is found, or nil if the bill's first charge has it. That
// charge does not count if it is an override's, or a client could choose its tenant by sending one.
func (g *Gate) tenantSource(c *call) *charging.TenantSource {
	switch {
	case c.onlyOverridePays:
		return &c.backends.tenant
	case c.bill.Free() && !c.exempt:
		return &g.tenant
	}
	return nil
}

// denies reports whether a request is refused for want of a rule.
func (g *Gate) denies(c *call) bool {
	return c.unmatched && g.fallback == nil && g.cfg.OnUnknown != UnknownAllow
}

// admit decides a proxied request. It leaves the result in c.verdict, or in c.problem if the
// request got no seat.
func (g *Gate) admit(w http.ResponseWriter, r *http.Request, c *call) {
	if c.mayWait(g.deps.Room) {
		g.admitOrWait(w, r, c)
	} else {
		g.admitOnce(r, c)
	}
}

// admitOnce is one try: a seat, the key limits, and the bill. It charges last, so what gets no
// seat has paid nothing. After a refusal the request holds no seat, and may try again.
func (g *Gate) admitOnce(r *http.Request, c *call) {
	c.keyHold.Close()
	c.keyHold, c.keyRefused, c.budgetWaitsLonger, c.verdict = nil, false, false, 0
	if g.proxy.HasSeats() && c.request.Problem == "" {
		tenant, class, classes := c.bill.Rank()
		if source := g.tenantSource(c); source != nil { // concurrency.per_tenant applies without a budget too
			tenant = g.biller.TenantOf(&c.request, source)
		}
		if c.seat, c.problem = g.proxy.TakeSeat(r.Context(), tenant, class, classes); c.problem != nil {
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

// release gives back all that a proxied request holds.
func (c *call) release() {
	c.releaseSeat()
	c.body.Free()
}

// decide admits or refuses a request, and returns the status that stands for that. proxied is
// nil for a check.
func (g *Gate) decide(ctx context.Context, c *call, proxied *http.Request) (status int) {
	if c.request.Problem != "" {
		g.counters.malformed.Add(1)
		return http.StatusBadRequest
	}
	if g.freePreflight(&c.request) {
		g.counters.preflights.Add(1)
		c.bill = charging.Bill{}
		return http.StatusOK
	}
	if g.denies(c) {
		g.counters.unknown.Add(1)
		c.bill = charging.Bill{}
		return http.StatusForbidden
	}
	status = g.payKeys(ctx, c) // first, so that what a key refuses is no demand on a budget
	g.watchForwarding(c)
	if !c.matchedRule && !c.wait.retrying && (len(g.rules) > 0 || c.keyHold == nil) {
		g.counters.unknown.Add(1)
	}
	if status != http.StatusOK {
		return status
	}
	if c.keyHold != nil && c.keyHold.Yields || c.keyHold == nil && g.yields(c) { // with keys, that was settled before they paid
		g.biller.Check(&c.bill)
		return http.StatusTooManyRequests
	}
	admitted := c.pay(g.biller, proxied)
	if c.keyHold.Finish(admitted); !admitted {
		return http.StatusTooManyRequests
	}
	c.measurement.Share(c.keyHold, c.costMeter)
	return http.StatusOK
}
