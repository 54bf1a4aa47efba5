package proxy

import (
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// quotas tells whether the 429s of an address come from the quota of one caller, model or route.
// Such a refusal says nothing about the address's health.
type quotas struct {
	sampling atomic.Bool // so that an address without 429s costs a request no lock

	mu       sync.Mutex      // guards what follows
	refusals *adapt.Refusals // nil until the first 429
	trialAt  int64           // when the next untried request may go to the address
}

// overOwnQuota notes a 429, and reports whether the address serves other requests meanwhile.
func (x *Exchange) overOwnQuota(e *endpoint) bool {
	q, scope := &e.quotas, x.scope("")
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.refusals == nil {
		q.refusals = &adapt.Refusals{}
	}
	q.sampling.Store(true)
	return q.refusals.Refused(x.proxy.pool.Now(), &scope)
}

// recordServed notes a good answer, if it closely follows a 429.
func (x *Exchange) recordServed(e *endpoint) {
	q := &e.quotas
	if !q.sampling.Load() {
		return
	}
	scope := x.scope("")
	q.mu.Lock()
	defer q.mu.Unlock()
	q.refusals.Served(x.proxy.pool.Now(), &scope)
	q.sampling.Store(q.refusals.Sampling())
}

// untried reports whether a request may try an address that is avoided for its 429s, because it
// differs from all that were refused. One may in each backoffMin, and claim takes that turn.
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

// request is what a backend may keep separate quotas for.
type request struct {
	in     *http.Request
	path   string // as the client sent it
	client netip.Addr
	team   string
	ask    *llm.Ask // nil unless the body was read
}

func requestOf(r *http.Request, f *match.Request) request {
	return request{in: r, path: f.Path, client: f.Client, team: f.Team, ask: f.Ask}
}

func (r *request) scope(tenant string) adapt.Scope {
	all := adapt.Request{
		Tenant: tenant, Key: r.team, Client: r.client,
		Method: r.in.Method, Host: r.in.Host, Path: r.path, Query: r.in.URL.RawQuery, Header: r.in.Header,
	}
	if r.ask != nil {
		all.Model = r.ask.Model
	}
	return all.Scope()
}

// Scope describes the request to budgets with adapt. tenant may be empty.
func (x *Exchange) Scope(tenant string) adapt.Scope { return x.scope(tenant) }
