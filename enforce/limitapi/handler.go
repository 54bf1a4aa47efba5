// Package limitapi serves the HTTP API at which programs in any language ask for decisions.
// docs/reference/limit-api.md describes it for callers.
//
// Its API may change at any time.
//
// It counts nothing itself. Key limits go through package keycheck, budgets through package
// charging, and waiting calls into the node's wait queue, just as the requests of a listener do. A
// request is validated entirely before anything is charged.
//
//   - handler.go, guard.go, problem.go: routes, callers and errors
//   - call.go, json.go: from a body to calls
//   - target.go: from a call to its key limit or class
//   - decide.go, wait.go: /v1/limit
//   - batch.go: /v1/batch
//   - adjust.go: the other routes
//   - answer.go: from counts to a response
//   - observe.go: metrics and the access log
//
// A reload of the node opens, moves or closes the API's port, and rereads its tokens and certificates.
// A stopping node finishes the calls in progress, and answers 503 to those that wait. The access log
// shows each call of a batch as a request to /v1/limit.
//
// A Handler is safe for concurrent use.
package limitapi

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	responses "github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/bearer"
	"github.com/subak-io/subak/internal/base/samesite"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/queue"
)

// Node provides what may change while a Handler serves. Its methods are called for each request.
type Node interface {
	Ready() (ok bool, reason string)
	// Authentication returns the valid tokens. If one is required and there is none, nobody may call.
	Authentication() (tokens bearer.Tokens, required, unixSocket bool)
	// Budget returns a budget's current limiter, or nil, and its classes in the limiter's order.
	Budget(name string) (limiter *enforce.Limiter, classes []string)
	// ParseAmounts parses amounts in the syntax of the configuration file.
	ParseAmounts(texts []string) (policy.Allowed, error)
}

// Deps holds a Handler's dependencies.
type Deps struct {
	Node
	Now    func() int64        // the lease clock
	Hash   func(string) uint64 // of a tenant's name
	Keys   *keylimit.Service
	Queue  *queue.Queue
	Access *accesslog.Log // may be nil
}

// Handler serves the limit API, and is the Prometheus collector of its metrics.
type Handler struct {
	deps     Deps
	routes   []*route // the last one stands for all unknown paths
	hosts    *samesite.Guard
	checker  *keycheck.Checker
	biller   *charging.Biller
	classes  classCache
	metrics  metrics
	waiting  atomic.Int64
	requests sync.Pool
}

type route struct {
	path              string
	allowed, required fields
	maxTTL            time.Duration
	takesLists        bool
	takesLines        bool // it is /v1/batch, which streams its response and has no serve
	// serve appends the response to the request's out, or returns a problem.
	serve  func(*request, context.Context) *problem
	counts outcomeCounts
}

func (rt *route) exists() bool { return rt.serve != nil || rt.takesLines }

func (rt *route) mediaType() string {
	if rt.takesLines {
		return linesType
	}
	return jsonType[0]
}

const limitPath = "/v1/limit"

func newRoutes() []*route {
	const key = fieldName | fieldKey
	return []*route{
		{
			path: limitPath, serve: (*request).limit, takesLists: true, maxTTL: keylimit.MaxHoldTTL,
			required: key, allowed: keyFields | budgetFields | fieldCost | fieldEstimate | fieldTTL | fieldWait,
		},
		{path: "/v1/settle", serve: (*request).settle, required: fieldHold, allowed: fieldHold | fieldCost | fieldStatus},
		{path: "/v1/renew", serve: (*request).renew, required: fieldHold, allowed: fieldHold | fieldTTL, maxTTL: keylimit.MaxHoldTTL},
		{path: "/v1/refund", serve: (*request).refund, required: key, allowed: keyFields | fieldCost | fieldID},
		{path: "/v1/reset", serve: (*request).reset, required: key, allowed: keyFields},
		{path: "/v1/block", serve: (*request).block, required: key | fieldTTL, allowed: keyFields | fieldTTL | fieldUsed, maxTTL: keylimit.MaxBlock},
		{path: "/v1/batch", takesLines: true},
		{path: "other"},
	}
}

// New returns a handler.
func New(deps Deps) *Handler {
	return &Handler{
		deps: deps, routes: newRoutes(), hosts: samesite.New(nil, false), metrics: newMetrics(),
		checker: keycheck.New(deps.Keys, responses.Plain), biller: charging.New(deps.Now, deps.Hash),
		requests: sync.Pool{New: func() any { return new(request) }},
	}
}

// request is the state of one HTTP request, or of one line of a batch.
type request struct {
	*Handler
	unread  io.LimitedReader
	body    bytes.Buffer
	lines   [][]byte // of a batch
	calls   []call
	list    bool
	limits  *keylimit.Limits // nil until a call needs them
	stated  *keylimit.Stated
	check   *keycheck.Check // the calls of key limits, or nil
	bill    charging.Bill   // the calls of budgets
	answers []answer        // by call
	amounts []amount        // storage for those of the answers
	out     []byte

	outcome                         outcome
	keyRefused, budgetsRefuseLonger bool
	ttl                             time.Duration // of the holds
	waited                          time.Duration
}

// FastPathAwaitsBodies implements httpserver.FastHandler. Every call has a body, which many clients
// send separately from the head.
func (*Handler) FastPathAwaitsBodies() bool { return true }

var jsonType = []string{"application/json"} //nolint:gochecknoglobals // never changes

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var began time.Time
	if h.deps.Access.On() {
		began = time.Now()
	}
	q := h.newRequest()
	defer q.release()
	rt := h.routeOf(r.URL.Path)
	p := q.serve(w, r, rt)
	status := q.conclude(rt, p)
	if p != nil {
		p.setHeaders(w.Header())
	} else if rt.takesLines {
		h.serveBatch(w, r, q.lines, began)
		return
	}
	w.Header()["Content-Type"] = jsonType
	q.out = append(q.out, '\n')
	w.WriteHeader(status)
	_, _ = w.Write(q.out)
	if !began.IsZero() {
		q.log(r, rt, status, began)
	}
	httpserver.Send(w)
	if q.check.Late() && httpserver.Undelivered(r.Context(), w) {
		q.check.Finish(false) // the caller has given up, and may have sent the call to another node
	}
	httpserver.Release(w)
}

func (h *Handler) newRequest() *request {
	q := h.requests.Get().(*request)
	q.Handler = h
	return q
}

// conclude counts the request. If there is a problem, that becomes its response.
func (q *request) conclude(rt *route, p *problem) (status int) {
	status = http.StatusOK
	if p != nil {
		status = p.status
		q.outcome = outcomeOf(p)
		q.out = p.appendJSON(q.out[:0])
	}
	rt.counts[q.outcome].Add(1)
	return status
}

func (h *Handler) routeOf(path string) (rt *route) {
	for _, rt = range h.routes {
		if rt.path == path {
			break
		}
	}
	return rt
}

// bodyTimeout is the time in which a body must arrive.
const bodyTimeout = 10 * time.Second

func (q *request) serve(w http.ResponseWriter, r *http.Request, rt *route) (p *problem) {
	// The deadline stays after an early error, because net/http then reads the body to discard it.
	setReadDeadline(w, bodyTimeout)
	if p = q.authorize(r); p != nil {
		return p
	}
	if p = checkForm(r, rt); p != nil {
		return p
	}
	q.unread = io.LimitedReader{R: r.Body, N: maxBodyBytes + 1}
	if _, err := q.body.ReadFrom(&q.unread); err != nil {
		return invalid("the body is incomplete; send all of it within %v", bodyTimeout)
	} else if q.body.Len() > maxBodyBytes {
		return tooLarge()
	}
	setReadDeadline(w, 2*maxWait)
	if rt.takesLines {
		q.lines, p = splitBatch(bytes.Clone(q.body.Bytes())) // after a panic, workers outlive the buffer
	} else {
		q.calls, q.list, p = parse(q.calls, q.body.Bytes(), rt)
	}
	if p != nil {
		return p
	}
	if ok, reason := q.deps.Ready(); !ok {
		return unavailable("this node is not ready: " + reason)
	}
	if rt.takesLines {
		return nil
	}
	return rt.serve(q, r.Context())
}

// setReadDeadline does nothing on the server's fast path, where the body has already arrived.
func setReadDeadline(w http.ResponseWriter, after time.Duration) {
	if c, ok := w.(interface{ SetReadDeadline(time.Time) error }); ok && !httpserver.OnFastPath(w) {
		_ = c.SetReadDeadline(time.Now().Add(after)) // fails only on a closed connection
	}
}

func (q *request) release() {
	pool := &q.requests
	q.check.Close()
	q.body.Reset()
	clear(q.calls)
	*q = request{body: q.body, calls: q.calls[:0], answers: q.answers[:0], amounts: q.amounts[:0], out: q.out[:0]}
	pool.Put(q)
}
