// Package httplimit is net/http middleware over [limit]. It admits or refuses each request before
// the handler sees it, and refuses like a Subak listener: 429 with Retry-After, the RateLimit
// fields and an application/problem+json body, or a gRPC status for a gRPC call (package answer).
//
// # Model
//
// [New] makes a wrapper for handlers. [Config.Class] charges all requests to one class, and
// [Config.Classify] chooses a class for each. [Config.Keys] adds the node's key limits. A request
// is charged on arrival, and is not refunded if its handler fails. For a budget with the adapt
// setting, the handler is treated as the origin: its status and latency are reported. For key
// limits, a request keeps its slot (concurrent) until the handler returns, and count_status reads
// the handler's status. A request waits up to 5 s if only earlier requests without a status refuse it.
//
// If this node lacks tokens that its peers have stored, a request waits for them as at the reverse
// proxy: for up to a second, and for at most two thirds of the time until its context's deadline. A
// request of a flooded class is refused at once.
//
// [Transport] limits the requests that a program sends.
//
// Everything is safe for concurrent use.
package httplimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/limit"
)

// Config selects the limits that requests are charged to, and the format of refusals.
type Config struct {
	// Class is charged if Classify is nil or returns no class.
	Class *limit.Class
	// Classify returns a request's class, cost and tenant. It must not read the body. If it
	// returns a nil class, Class is used. If that is nil too, the request gets 403, unless
	// ClassOptional is set. A nil Classify charges Class with a cost of 1.
	// The call's Address defaults to the connection's.
	Classify func(*http.Request) (*limit.Class, limit.Call)
	// ClassOptional admits a request without a class, which only Keys then limits. That is always so
	// if the program has Keys and no budget.
	ClassOptional bool
	// Keys, if set, applies the node's key limits too: it is Keys() of a subak.Node. With Keys,
	// neither Class nor Classify is needed.
	Keys keyapi.Keys
	// TrustedHops is the number of proxies in front of this server that append to X-Forwarded-For.
	// Key limits take the client's address from that many entries from the right. With 0, they use
	// the connection's remote address.
	TrustedHops int
	// Fields selects the rate limit headers of responses; the zero value is answer.IETF.
	Fields answer.Fields
	// QuietAdmitted omits the rate limit headers from responses to admitted requests.
	QuietAdmitted bool
	// RetryJitter is the maximum random delay that is added to Retry-After, so that refused clients
	// do not all retry at once. It is rounded down to whole seconds.
	RetryJitter time.Duration
	// Refused, if set, is called with each request that its class or a key limit refuses, before the
	// response is written. Use it for logging or counting. [limit.Decision.KeyLimit] names the key limit.
	Refused func(*http.Request, limit.Decision)
}

// Validate returns every error in the configuration.
func (c Config) Validate() error {
	var errs []error
	if c.Class == nil && c.Classify == nil && c.Keys == nil {
		errs = append(errs, errors.New("httplimit: neither Class nor Classify is set, nor Keys"))
	}
	if c.TrustedHops < 0 {
		errs = append(errs, fmt.Errorf("httplimit: TrustedHops: %d is negative", c.TrustedHops))
	}
	if c.Fields > answer.Off {
		errs = append(errs, fmt.Errorf("httplimit: Fields: no such choice: %d", c.Fields))
	}
	if c.RetryJitter < 0 {
		errs = append(errs, fmt.Errorf("httplimit: RetryJitter: %v is negative", c.RetryJitter))
	}
	return errors.Join(errs...)
}

// New returns middleware that passes only admitted requests to the next handler.
func New(cfg Config) (wrap func(next http.Handler) http.Handler, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.ClassOptional = cfg.ClassOptional || cfg.Classify == nil || keyapi.Suffice(cfg.Keys)
	m := &middleware{cfg: cfg}
	return func(next http.Handler) http.Handler { return handler{m, next} }, nil
}

// middleware is the state shared by all handlers of one wrapper.
type middleware struct {
	cfg     Config
	answers sync.Map // *limit.Class to *answer.Class; bounded by the number of class handles
}

type handler struct {
	*middleware
	next http.Handler
}

// ServeHTTP admits or refuses one request.
func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	class, call := classify(r, h.cfg.Class, h.cfg.Classify)
	if class == nil && !h.cfg.ClassOptional {
		answer.ProblemTo(w, r, http.StatusForbidden, noClass)
		return
	}
	var keys keyapi.Check
	if h.cfg.Keys != nil {
		keys = h.cfg.Keys.Open()
	}
	switch holds, ok := h.admit(w, r, keys, class, &call); {
	case !ok:
	case holds != nil:
		// A handler that writes nothing has not necessarily succeeded: a framework may write its error
		// after this middleware has returned. End then leaves the request charged.
		defer holds.End()
		h.serveAdmitted(&statusWriter{w, settler{holds, r.Context()}}, r, class, call)
	default:
		h.serveAdmitted(w, r, class, call)
	}
}

const noClass = "no class is configured for this request"

// classify returns the class and the call of a request. fallback, choose and the returned class may be nil.
func classify(r *http.Request, fallback *limit.Class, choose func(*http.Request) (*limit.Class, limit.Call)) (*limit.Class, limit.Call) {
	if choose == nil {
		return fallback, limit.Call{}
	}
	class, call := choose(r)
	return cmp.Or(class, fallback), call
}

// settler passes a handler's status to the request's holds.
type settler struct {
	holds   keyapi.OpenHolds
	request context.Context
}

// record ignores the status once the request is cancelled. It may then describe the cancellation
// instead of the outcome.
func (s settler) record(status int) {
	if s.request.Err() == nil {
		s.holds.SetStatus(status)
	}
}

// hijacked leaves the request charged, because the handler may write any status to the connection.
func (s settler) hijacked() { s.record(keyapi.UnknownStatus) }

func (h handler) serveAdmitted(w http.ResponseWriter, r *http.Request, class *limit.Class, call limit.Call) {
	if class != nil && class.Adapts() {
		serveReporting(h.next, w, r, class, call)
	} else {
		h.next.ServeHTTP(w, r)
	}
}

// admit charges the key limits and then the class, and writes the refusal or the rate limit
// headers. keys, class and holds may be nil.
func (m *middleware) admit(w http.ResponseWriter, r *http.Request, keys keyapi.Check, class *limit.Class, call *limit.Call) (holds keyapi.OpenHolds, ok bool) {
	var result keyapi.Result
	ok = true
	if keys != nil {
		defer keys.Close()
		request := keyapi.Request{HTTP: r, TrustedHops: m.cfg.TrustedHops, Tenant: call.Tenant, Cost: call.Cost}
		if class != nil {
			request.Budget = class.Budget()
		}
		if result, ok = keys.PayFor(r.Context(), request); !ok {
			m.reportKeyRefusal(r, &result)
			m.preferLonger(&result, class, call)
			m.refuse(w, r, &result, false)
			return nil, false
		}
	}
	sendsFields := !m.cfg.QuietAdmitted && m.cfg.Fields != answer.Off
	var d limit.Decision
	if class != nil {
		d = decide(r, class, call)
		if ok = d.OK; sendsFields || !ok {
			result.Or(keyapi.Result{Answers: m.answersFor(class), Limit: d.Binding(), Cost: call.Cost})
		}
	}
	if keys != nil {
		keys.Finish(ok)
		if ok {
			holds = keys.Start()
		}
	}
	switch {
	case !ok:
		if m.cfg.Refused != nil {
			m.cfg.Refused(r, d)
		}
		m.refuse(w, r, &result, class.Err() != nil)
	case sendsFields && result.Answers != nil:
		result.Answers.Tell(w.Header(), m.cfg.Fields, result.Limit)
	}
	return holds, ok
}

// reportKeyRefusal calls Config.Refused, unless the request is malformed.
func (m *middleware) reportKeyRefusal(r *http.Request, key *keyapi.Result) {
	if m.cfg.Refused == nil || key.Problem != "" {
		return
	}
	d := limit.Decision{Verdict: enforce.Verdict{Reason: enforce.Reason(key.Limit.Cause.Reason()), From: -1, Cause: key.Limit.Cause}}
	binding.SetKeyRefusal(&d, binding.KeyRefusal{Name: key.Name, Limit: key.Limit})
	m.cfg.Refused(r, d)
}

// preferLonger replaces the refusal by a key limit with a refusal by the class, if the class
// requires a longer wait. class may be nil.
func (m *middleware) preferLonger(key *keyapi.Result, class *limit.Class, call *limit.Call) {
	if class == nil || key.Problem != "" { // no wait helps a malformed request
		return
	}
	if d := class.Probe(*call); !d.OK {
		if b := d.Binding(); key.OutlastedBy(&b) {
			*key = keyapi.Result{Answers: m.answersFor(class), Limit: b}
		}
	}
}

func decide(r *http.Request, class *limit.Class, call *limit.Call) limit.Decision {
	if class.Fair() && call.Address == 0 {
		from, _ := netip.ParseAddrPort(r.RemoteAddr) // a Unix socket has no address
		call.Address = class.Address(from.Addr())
	}
	return tokenwait.Decide(r.Context(), class, *call)
}

func (m *middleware) refuse(w http.ResponseWriter, r *http.Request, result *keyapi.Result, never bool) {
	if result.Problem != "" {
		answer.ProblemTo(w, r, http.StatusBadRequest, result.Problem)
		return
	}
	var jitter time.Duration
	if maximum := m.cfg.RetryJitter / time.Second; maximum > 0 {
		jitter = time.Duration(rand.Int64N(int64(maximum)+1)) * time.Second
	}
	result.Answers.Refuse(w, answer.Refusal{Binding: result.Limit, Jitter: jitter, Never: never, Fields: m.cfg.Fields, Request: r})
}

func (m *middleware) answersFor(c *limit.Class) *answer.Class {
	if a, ok := m.answers.Load(c); ok {
		return a.(*answer.Class)
	}
	a, _ := m.answers.LoadOrStore(c, answer.NewClass(c.Budget(), c.Name()))
	return a.(*answer.Class)
}
