package proxy

import (
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/adapt"
)

// quotas determines whether a backend address's 429 responses come from a quota that applies to
// only one caller, model or route. Such a 429 does not mean that the address is unhealthy.
type quotas struct {
	sampling atomic.Bool // false without recent 429s, so that requests skip the lock

	mu       sync.Mutex      // guards what follows
	refusals *adapt.Refusals // nil until the first 429
	trialAt  int64           // the earliest time for the next trial request; see endpoint.untried
}

// overOwnQuota records a 429 from address e. It reports whether the 429 appears to come from a
// quota for this request's caller, model or route, judging by whether e still serves other
// requests.
func (a *attempt) overOwnQuota(e *endpoint) bool {
	q, scope := &e.quotas, a.scope("")
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.refusals == nil {
		q.refusals = &adapt.Refusals{}
	}
	q.sampling.Store(true)
	return q.refusals.Refused(a.proxy.pool.Now(), &scope)
}

// recordServed records a successful response, if the address has recently returned a 429.
func (a *attempt) recordServed(e *endpoint) {
	q := &e.quotas
	if !q.sampling.Load() {
		return
	}
	scope := a.scope("")
	q.mu.Lock()
	defer q.mu.Unlock()
	q.refusals.Served(a.proxy.pool.Now(), &scope)
	q.sampling.Store(q.refusals.Sampling())
}

// untried reports whether r may be sent as a trial to an address that is avoided for its 429s. That
// is allowed once per backoffMin, if r's caller, model or route differs from those of the refused
// requests, so that another quota may apply. If claim is set, the trial is recorded as used.
func (e *endpoint) untried(now int64, r *request, claim bool) bool {
	q := &e.quotas
	if !q.sampling.Load() {
		return false
	}
	if _, why := e.fault(); why != keepsAnswering(http.StatusTooManyRequests) {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if now < q.trialAt {
		return false
	}
	if scope := r.scope(""); !q.refusals.Untried(&scope) {
		return false
	}
	if claim {
		q.trialAt = now + int64(backoffMin)
	}
	return true
}

// request holds the properties of a request by which a backend may keep separate quotas.
type request struct {
	in     *http.Request
	path   string // as the client sent it
	client netip.Addr
	team   string
	model  string // empty unless the body was read
	Placement
}

func requestOf(r *http.Request, f *match.Request, at Placement) request {
	return request{in: r, path: f.Path, client: f.Client, team: f.Team, model: f.Model, Placement: at}
}

func (r *request) scope(tenant string) adapt.Scope {
	all := adapt.Request{
		Tenant: tenant, Key: r.team, Client: r.client, Model: r.model,
		Method: r.in.Method, Host: r.in.Host, Path: r.path, Query: r.in.URL.RawQuery, Header: r.in.Header,
	}
	return all.Scope()
}

// Scope returns the request's caller, model and route, for budgets with an adaptive limit. tenant
// may be empty.
func (o *outbound) Scope(tenant string) adapt.Scope { return o.scope(tenant) }
