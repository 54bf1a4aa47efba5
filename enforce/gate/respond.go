package gate

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/proxy"
)

const (
	statusField   = "X-Subak-Status"   // the status that the calling proxy should send to its client
	decisionField = "X-Subak-Decision" // with Config.Debug: the reason for the decision
)

var errNoRule = &proxy.Problem{Status: http.StatusForbidden, Detail: "no rule matches this request"}

// refuse sends the 429 response to a request that a rate limit has refused.
func (g *Gate) refuse(w http.ResponseWriter, r *http.Request, c *call) {
	if !c.BodyRead {
		g.limitDrain(w, r)
	}
	g.addConfiguredHeaders(w.Header(), r)
	if g.explain(w.Header(), c); c.model.On() && c.model.SharedAccount {
		g.addTeamHeaders(w.Header(), r, c)
	}
	answers, no := g.refusal(c)
	no.Request = r
	answers.Refuse(w, no)
}

func (g *Gate) refusal(c *call) (*answer.Class, answer.Refusal) {
	binding := c.binding(c.bill.Decided)
	r := answer.Refusal{Binding: binding.Limit, Fields: g.cfg.Headers}
	if limit := uint64(g.cfg.RetryJitter / time.Second); limit > 0 && g.deps.Rand != nil {
		r.Jitter = time.Duration(g.deps.Rand()%(limit+1)) * time.Second
	}
	return binding.Answers, r
}

// binding returns the most restrictive of the key limits and budgets that apply to a request that
// has been admitted or refused.
func (c *call) binding(now int64) keyapi.Result {
	binding := c.keyCheck.Result()
	if c.billHasOutcome() {
		binding.Or(c.bill.BindingLimit(now))
	}
	return binding
}

func reasonOf(t *admit.Ticket) enforce.Reason { return enforce.Reason(t.Cause().Reason()) }

// forward sends an admitted request to a backend and relays the response to the client.
func (g *Gate) forward(w http.ResponseWriter, r *http.Request, c *call) {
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
	defer c.settle(x)
	res, problem := g.send(w, r, c, x)
	if to := x.Out().URL; to != r.URL {
		c.backend = to.Host
	}
	if problem == nil {
		problem = c.onResponse(r, x, res, &holds)
	} else if !x.Connected() {
		holds.onUnsent(problem)
	}
	if problem == nil {
		g.addRelayedHeaders(x.Response.Head(), r, res, c)
		problem = x.Response.Relay(pacer)
	}
	if problem != nil {
		g.writeProblem(w, r, problem)
	}
}

// onResponse passes the final response to everything that observes it, or wraps its body.
func (c *call) onResponse(r *http.Request, x *proxy.Exchange, res *http.Response, holds *proxiedHolds) *proxy.Problem {
	if c.model.On() {
		c.model.OnResponse(x, res)
	}
	c.measurement.OnResponse(res)
	if holds.onResponse(r, res); c.model.On() {
		return c.model.TagResponse(x, res)
	}
	return nil
}

// settle makes the final charges of a forwarded request.
func (c *call) settle(x *proxy.Exchange) {
	c.measurement.End()
	c.keyCheck.KeepEstimates() // an aborted response panics, and so never closes the check
	if c.watch.End(c.measurement); c.model.On() {
		c.model.End(x)
	}
}

// addRelayedHeaders completes h, the headers of a backend's response res.
func (g *Gate) addRelayedHeaders(h http.Header, r *http.Request, res *http.Response, c *call) {
	if c.model.On() && c.model.SharedAccount {
		g.replaceAccountHeaders(h, r, c)
	} else if !g.cfg.QuietAdmitted {
		g.addQuota(h, res, c, g.deps.Now())
	}
	g.explain(h, c)
}

// addQuota writes the rate limit headers of an admitted request. res is the backend's response,
// whose headers are already in h, or nil. now must be recent: a bucket that is read with an old
// timestamp reports fewer tokens than it has.
func (g *Gate) addQuota(h http.Header, res *http.Response, c *call, now int64) {
	if g.cfg.Headers == HeadersOff {
		return
	}
	switch binding := c.binding(now); {
	case binding.Answers == nil:
	case res == nil:
		binding.Answers.Tell(h, g.cfg.Headers, binding.Limit)
	default:
		addQuotaBeside(h, res.StatusCode, g.cfg.Headers, &binding)
	}
}

func (g *Gate) explain(h http.Header, decided *call) {
	switch bill := &decided.bill; {
	case !g.cfg.Debug:
	case decided.keyRefused:
		binding := decided.keyCheck.Result()
		h[decisionField] = []string{fmt.Sprintf("key_limit=%q, cost=%d, cause=%s", binding.Name, binding.Cost, binding.Limit.Cause)}
	case bill.Free():
		h[decisionField] = []string{"reason=unknown"}
	default:
		c, ticket := bill.Primary()
		reason := reasonOf(ticket)
		text := fmt.Sprintf("budget=%q, class=%q, cost=%d, reason=%s, from=%d", c.To.Budget, c.To.Name, c.Cost, reason, ticket.From())
		if ticket.Cause() != cause.Cause(reason) { // the cause is more specific than the reason
			text += ", cause=" + ticket.Cause().String()
		}
		h[decisionField] = []string{text}
	}
}

// respondToCheck responds to a forward-auth request with 200 if the original request may pass, and
// otherwise with the configured refusal status.
//
// The response never has a body: nginx and Caddy would close the connection after one, and their
// clients get the proxy's own body anyway. Optional headers are omitted for speed.
func (g *Gate) respondToCheck(w http.ResponseWriter, r *http.Request, c *call) {
	status := c.verdict
	if g.cfg.Debug && status != http.StatusBadRequest {
		g.explain(w.Header(), c)
	}
	if status == http.StatusTooManyRequests {
		answers, no := g.refusal(c)
		answers.Deny(w.Header(), no)
	}
	if status != http.StatusOK {
		g.refuseCheck(w, r, status)
		return
	}
	if g.cfg.Check.AdmittedFields {
		g.addQuota(w.Header(), nil, c, c.bill.Decided)
	}
	w.WriteHeader(http.StatusOK) // as cheap as 204, and every proxy accepts it
}

// refuseCheck refuses a forward-auth request with the configured status. If that status is not 429,
// X-Subak-Status carries the status meant for the client, and lets the proxy distinguish a refusal
// from its own errors.
func (g *Gate) refuseCheck(w http.ResponseWriter, r *http.Request, status int) {
	h := w.Header()
	g.addConfiguredHeaders(h, r)
	if g.cfg.Check.RefusalStatus != http.StatusTooManyRequests {
		h[statusField] = []string{strconv.Itoa(status)}
		status = g.cfg.Check.RefusalStatus
	}
	h["Cache-Control"] = []string{"no-store"}
	w.WriteHeader(status)
}

// reject sends an error response to a request that is not forwarded and whose body is unread.
func (g *Gate) reject(w http.ResponseWriter, r *http.Request, p *proxy.Problem) {
	g.limitDrain(w, r)
	g.writeProblem(w, r, p)
}

// rejectProxied is like reject, for a request whose body may already have been buffered.
func (g *Gate) rejectProxied(w http.ResponseWriter, r *http.Request, c *call, p *proxy.Problem) {
	if !c.BodyRead {
		g.limitDrain(w, r)
	}
	if c.model.On() {
		p = c.model.WithFallback(r, p)
	}
	g.writeProblem(w, r, p)
}

// writeProblem sends an error response other than a rate limit refusal.
func (g *Gate) writeProblem(w http.ResponseWriter, r *http.Request, p *proxy.Problem) {
	if logged, ok := w.(*recorder); ok {
		logged.problem = p
	}
	h := w.Header()
	if p.Retry {
		h["Retry-After"] = []string{"1"}
	}
	if p.Last {
		h["Connection"] = []string{"close"}
	}
	g.addConfiguredHeaders(h, r)
	g.style.ProblemTo(w, r, p.Status, p.Detail)
}

// requestOrigin is the placeholder in Config.AddHeaders for the value of the request's Origin
// header.
const requestOrigin = "$http_origin"

// addConfiguredHeaders adds Config.AddHeaders to a response that the gate generates itself.
func (g *Gate) addConfiguredHeaders(h http.Header, r *http.Request) {
	for name, value := range g.added {
		if value[0] == requestOrigin {
			if value = r.Header["Origin"]; len(value) != 1 {
				continue
			}
		}
		h[name] = value[:1:1]
	}
}
