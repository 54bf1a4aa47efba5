// Package proxy carries one listener's admitted requests to its backends, and their answers
// back. It knows nothing of rules or budgets, and writes no answer of its own: it returns a
// [Problem].
//
// A request counts as in flight from [Proxy.Arrive], takes a [Seat] if seats are limited
// (crowd.go), and then becomes an [Exchange] (forward.go, send.go, resend.go, relay.go).
// Its body is sent as it arrives, or kept whole before (body.go). One [room] bounds the memory of
// both. A call to a model may go to another backend after a failure (failover.go).
//
// # Backends
//
// A backend's name has addresses (site.go), each with its connections (link.go) and one health
// (health.go). Requests (verdict.go) and probes (probe.go) change that health, and pick.go
// reads it. Steering gets a summary for each backend in its routing table. A rule may have
// backends of its own (groups.go).
//
// # What outlives a change
//
// A Proxy is one configuration, and never changes. [Proxy.Renew] makes the next, and the two
// share all that still applies:
//
//   - the counters, the seats, the shedder's level and the turn among the backends;
//   - a backend's addresses and their health, while its URL and its own headers are the same;
//   - its idle connections, while its scheme, host and the response timeout are the same.
//
// The owner of the routing table passes that on.
//
// A Proxy is safe for concurrent use, but for Renew. An Exchange belongs to its handler.
package proxy

import (
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/shed"
)

// Config describes a proxy. It has no defaults; gate.Config and gate.Limits explain the fields.
type Config struct {
	Backends    []Backend
	Groups      []Group
	Steering    *Steering // nil chooses by weight
	Retries     int       // attempts after the first
	RewriteHost bool
	// OnlyTeams withholds the backends' own headers from a request without a team.
	OnlyTeams bool
	// RuleHeaders are the canonical names of the fields that rules and tenants read. A client
	// must not get them to the backend under another spelling, or as trailers.
	RuleHeaders []string

	// From here on, 0 means no limit.
	BodyBytes                                          int64
	ResponseTimeout, BodyStall, WriteStall, StreamIdle time.Duration
	InFlight                                           int
	Concurrency                                        Concurrency
	Shed                                               shed.Load
}

// Deps are a proxy's dependencies, which Renew keeps.
type Deps struct {
	Now       func() int64      // the lease clock
	Transport http.RoundTripper // nil means a tuned one for each address
	Resolver  *net.Resolver     // nil means the system's
}

// Proxy is a listener's backends under one configuration.
type Proxy struct {
	cfg               Config
	pool              *pool
	groups            []*Proxy // of cfg.Groups
	hasBackendHeaders bool     // some backend of any pool has headers of its own
	// applyLimits is nil unless the configuration limits seats or sheds. It waits for the first
	// request, because a proxy is discarded if another part of a reload fails.
	applyLimits func()
	*sharedState
}

// sharedState is what all proxies of a listener share, whatever their configurations.
type sharedState struct {
	via         *via
	concurrency *concurrency
	counts      [events]atomic.Int64
	bodies      bodyPool
	buffers     sync.Pool // of *[bufferBytes]byte
}

// New returns a proxy that has no backends yet. Renew gives it some.
func New(deps Deps) *Proxy {
	empty := &pool{Deps: deps, turn: new(atomic.Uint64), hosts: map[string]*host{}}
	return &Proxy{pool: empty, sharedState: &sharedState{via: newVia(), concurrency: newConcurrency()}}
}

// Renew returns the proxy for another configuration. That changes nothing for p until the
// new one gets a request, so it may still be discarded. Both must be closed.
func (p *Proxy) Renew(cfg Config, log *slog.Logger) *Proxy {
	next := &Proxy{cfg: cfg, pool: p.pool.renew(&cfg, log), sharedState: p.sharedState}
	p.renewGroups(next, log)
	for pool := range next.pools {
		next.hasBackendHeaders = next.hasBackendHeaders || pool.hasBackendHeaders
	}
	next.applyLimits = p.concurrency.limiting(&cfg, next.pool)
	return next
}

// Close drops the idle connections that no open proxy can use. Requests in flight go on.
func (p *Proxy) Close() {
	for pool := range p.pools {
		pool.close()
	}
}

// Problem is why a request gets an answer of ours.
type Problem struct {
	Status int
	Detail string
	Retry  bool // the client may try again in a moment
	Last   bool // its connection is to be closed
}

func (p *Problem) Error() string { return p.Detail }

// Event is something that a proxy counts.
type Event uint8

// The events.
const (
	Gone     Event = iota // a client left before its answer
	Retried               // an attempt after the first
	Resent                // a backend declared a request unprocessed
	Looped                // a request came back to this listener
	Declined              // an offer to upgrade was not forwarded
	BadBody               // too large, too slow or malformed
	// A request was turned away.
	OverInFlight
	TenantFull
	BackendsFull
	Overloaded
	// An answer was cut short.
	CutByClient
	CutByBackend
	CutByEgress
	CutByIdle
	CutByCharge
	events
)

// Count returns how often an event has happened at the listener.
func (p *Proxy) Count(e Event) int64 { return p.counts[e].Load() }

// Failures returns the attempts that got no answer, by the host of each present backend.
func (p *Proxy) Failures() map[string]int64 {
	byHost := map[string]int64{}
	for pool := range p.pools {
		for _, b := range pool.backends {
			byHost[b.name] = b.host.failures.Load()
		}
	}
	return byHost
}
