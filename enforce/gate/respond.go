package gate

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/proxy"
)

const (
	statusField   = "X-Subak-Status"   // the status that the calling proxy should send to its client
	decisionField = "X-Subak-Decision" // with Config.Debug: the reason for the decision
)

var errNoRule = &proxy.Problem{Status: http.StatusForbidden, Detail: "no rule matches this request"}

// responder writes the responses that the gate generates itself, and the headers that it adds to a
// backend's response.
type responder struct {
	cfg       *Config
	deps      *Deps
	style     answer.Style
	added     http.Header   // Config.AddHeaders, by canonical name
	bodyStall time.Duration // 0 means no limit
}

// refuse sends the response to a request that a rate limit has refused.
func (rs *responder) refuse(w http.ResponseWriter, r *http.Request, c *call) {
	if !c.BodyRead {
		rs.limitDrain(w, r)
	}
	rs.addConfiguredHeaders(w.Header(), r)
	rs.explain(w.Header(), c)
	if c.model.On() && c.model.SharedAccount {
		rs.addTeamHeaders(w.Header(), r, c)
	}
	answers, no := rs.refusal(c)
	no.Request = r
	no.SpentStatus = rs.cfg.SpentStatus
	answers.Refuse(w, no)
}

func (rs *responder) refusal(c *call) (*answer.Class, answer.Refusal) {
	binding := c.binding(c.bill.Decided)
	r := answer.Refusal{Binding: binding.Limit, Fields: rs.cfg.Headers}
	if limit := uint64(rs.cfg.RetryJitter / time.Second); limit > 0 && rs.deps.Rand != nil {
		r.Jitter = time.Duration(rs.deps.Rand()%(limit+1)) * time.Second
	}
	return binding.Answers, r
}

// binding returns the most restrictive of the key limits and budgets that apply to a request that
// has been admitted or refused.
func (c *call) binding(now int64) keyapi.Result {
	binding := c.keyCheck.Outcome().Result()
	if c.billHasOutcome() {
		binding.Or(c.bill.BindingLimit(now))
	}
	return binding
}

func reasonOf(t *enforce.Ticket) enforce.Reason { return enforce.Reason(t.Cause().Reason()) }

// addRelayedHeaders completes h, the headers of a backend's response res.
func (rs *responder) addRelayedHeaders(h http.Header, r *http.Request, res *http.Response, c *call) {
	if c.model.On() && c.model.SharedAccount {
		rs.replaceAccountHeaders(h, r, c)
	} else if !rs.cfg.QuietAdmitted {
		rs.addQuota(h, res, c, rs.deps.Now())
	}
	rs.explain(h, c)
}

// addQuota writes the rate limit headers of an admitted request. res is the backend's response,
// whose headers are already in h, or nil. now must be recent: a bucket that is read with an old
// timestamp reports fewer tokens than it has.
func (rs *responder) addQuota(h http.Header, res *http.Response, c *call, now int64) {
	if rs.cfg.Headers == answer.Off {
		return
	}
	switch binding := c.binding(now); {
	case binding.Answers == nil:
	case res == nil:
		binding.Answers.Tell(h, rs.cfg.Headers, binding.Limit)
	default:
		addQuotaBeside(h, res.StatusCode, rs.cfg.Headers, &binding)
	}
}

func (rs *responder) explain(h http.Header, decided *call) {
	switch bill := &decided.bill; {
	case !rs.cfg.Debug:
	case decided.keyRefused:
		binding := decided.keyCheck.Outcome().Result()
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
func (rs *responder) respondToCheck(w http.ResponseWriter, r *http.Request, c *call) {
	status := c.verdict
	if rs.cfg.Debug && status != http.StatusBadRequest {
		rs.explain(w.Header(), c)
	}
	if status == http.StatusTooManyRequests {
		answers, no := rs.refusal(c)
		answers.Deny(w.Header(), no)
	}
	if status != http.StatusOK {
		rs.refuseCheck(w, r, status)
		return
	}
	if rs.cfg.Check.AdmittedFields {
		rs.addQuota(w.Header(), nil, c, c.bill.Decided)
	}
	w.WriteHeader(http.StatusOK) // as cheap as 204, and every proxy accepts it
}

// refuseCheck refuses a forward-auth request with the configured status. If that status is not 429,
// X-Subak-Status carries the status meant for the client, and lets the proxy distinguish a refusal
// from its own errors.
func (rs *responder) refuseCheck(w http.ResponseWriter, r *http.Request, status int) {
	w.WriteHeader(rs.startCheckRefusal(w.Header(), r, status))
}

// startCheckRefusal sets the headers for refuseCheck, and returns the status to send.
func (rs *responder) startCheckRefusal(h http.Header, r *http.Request, status int) int {
	rs.addConfiguredHeaders(h, r)
	if rs.cfg.Check.RefusalStatus != http.StatusTooManyRequests {
		h[statusField] = []string{strconv.Itoa(status)}
		status = rs.cfg.Check.RefusalStatus
	}
	h["Cache-Control"] = []string{"no-store"}
	return status
}

// reject sends an error response to a request that is not forwarded and whose body is unread.
func (rs *responder) reject(w http.ResponseWriter, r *http.Request, p *proxy.Problem) {
	rs.limitDrain(w, r)
	rs.writeProblem(w, r, p)
}

// rejectProxied is like reject, for a request whose body may already have been buffered.
func (rs *responder) rejectProxied(w http.ResponseWriter, r *http.Request, c *call, p *proxy.Problem) {
	if !c.BodyRead {
		rs.limitDrain(w, r)
	}
	if c.model.On() {
		p = c.model.WithFallback(r, p)
	}
	rs.writeProblem(w, r, p)
}

// writeProblem sends an error response other than a rate limit refusal.
func (rs *responder) writeProblem(w http.ResponseWriter, r *http.Request, p *proxy.Problem) {
	rs.startProblem(w, r, p)
	rs.style.ProblemTo(w, r, p.Status, p.Detail)
}

// startProblem sets the headers of an error response, and records it for the access log.
func (rs *responder) startProblem(w http.ResponseWriter, r *http.Request, p *proxy.Problem) {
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
	rs.addConfiguredHeaders(h, r)
}

// requestOrigin is the placeholder in Config.AddHeaders for the value of the request's Origin
// header.
const requestOrigin = "$http_origin"

// addConfiguredHeaders adds Config.AddHeaders to a response that the gate generates itself.
func (rs *responder) addConfiguredHeaders(h http.Header, r *http.Request) {
	for name, value := range rs.added {
		if value[0] == requestOrigin {
			if value = r.Header["Origin"]; len(value) != 1 {
				continue
			}
		}
		h[name] = value[:1:1]
	}
}

// keptHeadMax is the maximum size of the headers of a request whose unread body is drained to reuse
// the connection. With larger headers the connection is closed, to free their memory.
const keptHeadMax = 8 << 10

// limitDrain bounds how long net/http drains an unread request body in order to reuse the
// connection. During the drain, the request's headers stay in memory without counting against any
// memory limit. So if the headers are large, limitDrain closes the connection instead.
func (rs *responder) limitDrain(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.ContentLength == 0:
	case r.ProtoMajor == 1 && proxy.HeadBytes(r) > keptHeadMax:
		w.Header()["Connection"] = []string{"close"}
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
	case rs.bodyStall > 0:
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(rs.bodyStall))
	}
}
