package gate

import (
	"net/http"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/failover"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/edge/clearance"
)

// call is the state of one request in the gate. It does not escape to the heap.
type call struct {
	incoming.Request
	model                modelcall.Call      // zero at a plain listener; see models.go
	viaServeAsk, mayKeep bool                // the request came through ServeAsk; the proxy that sent it may cache a refusal
	asker                forwarding.Frontend // that proxy
	viaCheck             bool                // the request is described by a forward-auth check
	failingOver          bool                // the call admits a forwarded request to its next backend, so the request has its slots
	hypothetical         bool                // the call only asks what a variant of a request would be charged

	origin   Origin
	deadline checkDeadline
	visitor  visitor // zero at a listener without clearances
	closes   bool    // see announceClose

	// The ruleSet sets these.
	bill   charging.Bill
	choice charging.Choice // zero unless backends have budgets; a nil Order means all backends, in round-robin order
	// A path may have several normalized forms, so both flags can be set. unmatched means that some
	// form matches no rule, and matchedRule that some form matches a rule.
	unmatched, matchedRule bool
	// onlyOverridePays is set if all of the request's charges come from a method override such as
	// X-HTTP-Method-Override, and no Allow rule exempts its actual method.
	onlyOverridePays bool

	// The admitter sets these.
	verdict           int                   // the result of decide; 0 if the request did not get that far
	seat              *proxy.Seat           // nil unless the listener limits concurrency
	slots             proxy.Slots           // a request without a domain gets them only when it is forwarded
	keyCheck          *keycheck.Check       // nil without key limits
	keyRefused        bool                  // a key limit refused the request, so its budgets were not charged
	budgetWaitsLonger bool                  // with keyRefused: a budget would refuse the request for even longer
	measurement       *charging.Measurement // nil if all costs are fixed
	chosen            int                   // index of the backend whose budgets were charged
	wait              waitState

	watch   *charging.Watch // nil unless some budget has an adaptive limit
	backend string          // the host of the last backend tried
	ended   *proxy.Exchange // nil unless the request was forwarded, and nothing in the gate still observes it
}

// ServeHTTP checks one request against the limits, and then forwards or refuses it.
func (g *Gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case g.pages != nil && g.isPageRequest(r):
		g.servePage(w, r)
	case g.pages != nil && g.isModuleRequest(r):
		g.serveModule(w, r)
	default:
		g.handle(w, r, &call{})
	}
}

func (g *Gate) handle(w http.ResponseWriter, r *http.Request, c *call) {
	if g.cfg.Limits.Refusals > 0 {
		announceClose(w, r, c)
	}
	c.model.Listener = g.models
	if g.deps.Access.On() {
		g.serveLogged(w, r, c)
	} else {
		g.serve(w, r, c)
	}
	if g.cfg.Limits.Refusals > 0 {
		g.reportToConnection(r, c)
	}
	g.reportAbandoned(w, r, c)
	c.keyCheck.Close()
	g.releaseRequest(w, r, c)
}

func (g *Gate) serve(w http.ResponseWriter, r *http.Request, c *call) {
	switch {
	case c.viaServeAsk:
		g.serveAsked(w, r, c)
	case g.isCheck(r):
		g.responder.limitDrain(w, r)
		g.serveCheck(w, r, c)
	case len(g.cfg.Backends) == 0:
		g.responder.reject(w, r, &proxy.Problem{Status: http.StatusNotFound, Detail: "this listener only serves " + g.cfg.Check.Path})
	case g.cfg.Teams == nil || g.authenticate(w, r, c):
		g.serveProxy(w, r, c)
	}
}

// serveProxy handles a request in reverse proxy mode. Charging comes last, so a request pays
// nothing if Arrive rejects it (a loop, too many in flight, too large a body) or if it gets no
// concurrency slot.
func (g *Gate) serveProxy(w http.ResponseWriter, r *http.Request, c *call) {
	if problem := g.proxy.Arrive(r); problem != nil {
		c.Problem = problem
		if !g.rejectWithPage(w, r, c, problem) {
			g.responder.reject(w, r, problem)
		}
		return
	}
	defer g.proxy.Depart()

	c.Parsed.Read(r, &g.trust)
	if asksForTeamLimits(&c.Parsed) {
		g.serveTeamLimits(w, r, c)
		return
	}
	defer c.release()
	if c.model.On() {
		defer g.beginTransfer(r).EndTransfer() // the body is read before the decision
		g.readClearance(c)
		g.matchModelCall(w, r, c)
	} else {
		g.match(c)
	}
	if c.Problem == nil {
		g.admitter.admit(w, r, c)
	}
	if c.Problem != nil {
		if !g.rejectWithPage(w, r, c, c.Problem) {
			g.responder.rejectProxied(w, r, c, c.Problem)
		}
		return
	}
	switch c.verdict {
	case http.StatusOK:
		// Reported first, because a browser asks for the rest of a page while the document is still arriving.
		if connection := g.beginTransfer(r); connection != nil {
			defer connection.EndTransfer()
			c.reportAdmission(w, r, connection)
		}
		g.forward(w, r, c)
	case http.StatusTooManyRequests:
		g.refuse(w, r, c)
	case http.StatusForbidden:
		g.responder.rejectProxied(w, r, c, errNoRule)
	default:
		g.responder.rejectProxied(w, r, c, &proxy.Problem{Status: http.StatusBadRequest, Detail: c.Parsed.Problem})
	}
}

// forward sends an admitted request to a backend and relays the response to the client.
func (g *Gate) forward(w http.ResponseWriter, r *http.Request, c *call) {
	if !c.slots.Held() {
		_, class, _ := c.bill.Rank()
		c.slots = c.Backends.Proxy.TakeSlots(r, class)
	}
	holds := proxiedHolds{open: c.keyCheck.Start()}
	defer holds.end()
	options := c.options()
	if c.model.On() {
		c.model.Begin(r, &c.Request, c.keyCheck, &options)
	}
	pacer := g.biller.Pacer(&c.bill, &c.Parsed) // reads the tenant before the proxy edits the headers
	if holds.open != nil && c.keyCheck.CountsStatus() {
		options.Context = holds.outliveClient(r.Context())
	}
	x := c.Backends.Proxy.Prepare(w, r, &c.Parsed, options)
	defer x.End()
	defer g.settle(c, x)
	if g.cfg.Clearance != nil {
		clearance.RemoveCookies(x.Out().Header) // a cache would not serve a request with a cookie
	}
	res, problem := g.send(w, r, c, x) //nolint:bodyclose // x.End closes it
	if to := x.Out().URL; to != r.URL {
		c.backend = to.Host
	}
	if problem == nil {
		problem = c.onResponse(r, x, res, &holds)
	} else if !x.Connected() {
		holds.onUnsent(problem)
	}
	if problem == nil {
		h := x.Response.Head()
		g.responder.addRelayedHeaders(h, r, res, c)
		if g.cfg.Clearance != nil {
			g.grant(h, r, c)
		}
		problem = x.Response.Relay(pacer)
	}
	if problem != nil {
		g.responder.writeProblem(w, r, problem)
	} else if holds.open == nil && c.watch == nil && c.measurement == nil && !c.model.On() {
		c.ended = x
	}
}

// onResponse passes the final response to everything that observes it, or wraps its body.
func (c *call) onResponse(r *http.Request, x *proxy.Exchange, res *http.Response, holds *proxiedHolds) *proxy.Problem {
	if c.model.On() {
		c.model.OnResponse(x, res)
	}
	c.measurement.OnResponse(res)
	holds.onResponse(r, res)
	if c.model.On() {
		return c.model.TagResponse(x, res)
	}
	return nil
}

// settle makes the final charges of a forwarded request.
func (g *Gate) settle(c *call, x *proxy.Exchange) {
	c.measurement.End()
	c.keyCheck.Meter().KeepEstimates() // an aborted response panics, and so never closes the check
	c.watch.End(c.measurement)
	if c.model.On() {
		c.model.End(x)
	}
	if !x.Connected() {
		g.biller.Unbill(&c.bill, c.measurement)
		c.keyCheck.Unbill()
	}
}

// release frees the slots and the buffered body of a proxied request.
func (c *call) release() {
	c.slots.Release()
	c.releaseSeat()
	c.Body.Free()
}

func (c *call) releaseSeat() {
	if c.seat != nil {
		c.seat.Leave()
		c.seat = nil
	}
}

// serveCheck decides the original request that a forward-auth request describes.
func (g *Gate) serveCheck(w http.ResponseWriter, r *http.Request, c *call) {
	if !c.Parsed.ReadCheck(r, &g.trust) {
		g.counters.forged.Add(1)
		g.responder.refuseCheck(w, r, http.StatusForbidden)
		return
	}
	c.viaCheck, c.deadline = true, deadlineOf(r, c.origin)
	if g.isStale(r, c) {
		g.responder.refuseCheck(w, r, http.StatusServiceUnavailable)
		return
	}
	g.match(c)
	c.wait.proxyHolds = c.origin == RemoteProxy && r.URL.Query().Has(failover.HoldsParameter)
	c.verdict = g.admitter.decide(r.Context(), c, nil)
	if c.wait.undecided {
		w.Header()[undecidedField] = []string{"true"}
		w.WriteHeader(http.StatusGatewayTimeout) // which no decision has
		return
	}
	g.respondToCheck(w, r, c)
}

func (g *Gate) isCheck(r *http.Request) bool {
	return g.cfg.Check.Enabled && r.URL.Path == g.cfg.Check.Path
}
