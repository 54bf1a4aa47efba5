// Package proxy is the reverse proxy behind package gate: it forwards one listener's admitted
// requests to its backends, and relays their responses. It knows nothing of rules or budgets, and
// writes no error response itself, but returns a [Problem].
//
// Its API may change at any time.
//
// A request counts as in flight from [Proxy.Arrive], takes a [Seat] if concurrency is limited
// (concurrency.go), and then becomes an [Exchange] (forward.go, send.go, resend.go), of which the
// node has room for a limited number (slots.go). outbound.go builds the request for the backend,
// and relay.go relays the [Response]. The request's body is either streamed, with a
// small buffer for resends (replay.go), or buffered entirely in advance (body.go). One [bodyPool]
// bounds the memory of both. A call to a language model may go to another backend after a failure
// (failover.go), which includes a refused API key (key.go) and an error before the first output of
// a stream (stream.go).
//
// # Backends
//
// A backend's name resolves to addresses (addresses.go), each with its own connections (link.go)
// and health state (health.go). Requests (verdict.go) and probes (probe.go) update that state, and
// pick.go reads it. protocol.go chooses between HTTP/1.1, which package httpclient speaks, and HTTP/2.
// An HTTP/2 connection that falls silent is replaced (silence.go). With steering, the
// routing table gets a summary for each backend. A rule may have its own backends (pool.go), and a
// request may be tied to one backend (placement.go).
//
// # State that survives a reload
//
// A Proxy represents one configuration, and is immutable. [Proxy.Renew] creates its successor, and
// the two share:
//
//   - the counters, the concurrency slots, the shedding level and the round-robin position;
//   - a backend's addresses and their health, if its URL and its own headers are unchanged;
//   - a backend's idle connections, if its scheme, its host and the response timeout are unchanged.
//
// The caller is responsible for carrying over the routing table.
//
// A Proxy is safe for concurrent use, except for Renew. An Exchange belongs to its handler's
// goroutine.
package proxy

import (
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/shed"
	"github.com/subak-io/subak/internal/base/apierror"
	"github.com/subak-io/subak/internal/base/capacity"
)

// Config describes a proxy. It has no defaults; gate.Config and gate.Limits explain the fields.
type Config struct {
	Backends    []Backend
	Groups      []Group
	Steering    *Steering // nil chooses by weight
	Retries     int       // attempts after the first
	RewriteHost bool
	BehindCache bool
	// OnlyTeams sends a backend's configured headers, such as its API key, only with requests that
	// were authenticated as a team's.
	OnlyTeams bool
	// Gateway says that the backends are providers of language models, whose errors are then read.
	Gateway bool
	// RuleHeaders are the canonical names of the headers that rules and tenant sources read. A
	// client must not be able to send them to the backend under another spelling, or as trailers.
	RuleHeaders []string
	// PrivateHeader, if not empty, is a response header that is meant for the caller. It is removed
	// from informational responses and trailers.
	PrivateHeader string

	// InFlight limits the requests in flight. If it is 0, Deps.Slots does; see slots.go.
	InFlight int

	// In the following fields, 0 means no limit.
	BodyBytes                                          int64
	ResponseTimeout, BodyStall, WriteStall, StreamIdle time.Duration
	Concurrency                                        Concurrency
	Shed                                               shed.Load
}

// Deps are a proxy's dependencies, which Renew keeps.
type Deps struct {
	Now       func() int64      // the lease clock
	Transport http.RoundTripper // nil means a tuned one for each address
	Resolver  *net.Resolver     // nil means the system's
	Slots     *capacity.Pool    // nil means a new pool, sized for this process
	// Classifier is used only with Config.Gateway or Call.Failover.
	Classifier Classifier

	// Tests set these to run the real transports in virtual time. nil means the system's.
	dial  dialFunc
	roots *x509.CertPool
}

// Classifier interprets the requests and responses of a model provider's API.
type Classifier struct {
	RunsModel   func(*http.Request) bool // the request asks for a model's output
	ListsModels func(*http.Request) bool // the request asks for the list of models
	// FaultOf returns the cause of an error response. body is its start, without compression.
	FaultOf        func(status int, body []byte) apierror.Fault
	NewEventReader func() EventReader
}

// Proxy is a listener's backends under one configuration.
type Proxy struct {
	cfg               Config
	pool              *pool
	groups            []*Proxy // of cfg.Groups
	hasBackendHeaders bool     // some backend of any pool has headers of its own
	// applyLimits activates this configuration's concurrency and load shedding limits; it is nil if
	// there are none. The first request calls it. Renew does not, because the new proxy is
	// discarded if another part of the reload fails.
	applyLimits func()
	*sharedState
}

// sharedState is shared by all of a listener's proxies, across reloads.
type sharedState struct {
	via         *via
	concurrency *concurrency
	counts      [events]atomic.Int64
	fullUntil   atomic.Int64 // until when Faults reports a lack of slots; 0 before the first
	fullDomain  atomic.Pointer[fullDomain]
	bodies      bodyPool
	buffers     sync.Pool // of *[bufferBytes]byte
}

// New returns a proxy that has no backends yet. Renew gives it some.
func New(deps Deps) *Proxy {
	if deps.Slots == nil {
		deps.Slots = capacity.NewPool(capacity.OfProcess().Requests())
	}
	empty := &pool{Deps: deps, turn: new(atomic.Uint64), groups: new(slotGroups), hosts: map[string]*host{}}
	return &Proxy{pool: empty, sharedState: &sharedState{via: newVia(), concurrency: newConcurrency()}}
}

// Renew returns the proxy for a new configuration. p is unaffected until the new proxy gets a
// request, so the new one may still be discarded. Both must be closed.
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

// Problem describes an error response that the listener generates itself, instead of relaying a
// backend's.
type Problem struct {
	Status int
	Detail string
	Retry  bool // the client may try again in a moment
	Last   bool // the client's connection is to be closed after the response
}

func (p *Problem) Error() string { return p.Detail }

// Event is something that a proxy counts.
type Event uint8

// The events.
const (
	Gone     Event = iota // a client disconnected before the response
	Retried               // an attempt after the first
	Resent                // a backend declared a request unprocessed
	Looped                // a request came back to this listener
	Declined              // an offer to upgrade was not forwarded
	BadBody               // too large, too slow or malformed
	// A request was rejected before it was charged.
	OverInFlight
	TenantFull
	BackendsFull
	Overloaded
	// A response was cut short.
	CutByClient
	CutByBackend
	CutByEgress
	CutByIdle
	CutByCharge
	events
)

// Count returns how often an event has happened at the listener.
func (p *Proxy) Count(e Event) int64 { return p.counts[e].Load() }

// Failures returns the number of attempts that got no response, by the host of each current
// backend.
func (p *Proxy) Failures() map[string]int64 {
	byHost := map[string]int64{}
	for pool := range p.pools {
		for _, b := range pool.backends {
			byHost[b.name] = b.host.failures.Load()
		}
	}
	return byHost
}
