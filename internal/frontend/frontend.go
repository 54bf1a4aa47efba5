// Package frontend opens, reconfigures, drains and closes the ports at which requests reach a node.
//
// There are four kinds of frontend: HTTP listeners, the gRPC services for Envoy, the JSON endpoint
// that envoyproxy/ratelimit offers, and the limit API. Packages gate, envoy, quota and limitapi
// decide on the requests. This package only manages their life cycle, for package node, which calls
// [Manager].
//
// # Life cycle
//
// A frontend opens, is renewed at every config epoch and every reload, is drained, and closes. It
// is identified by its address, and a renewal preserves as much as possible: always the socket; the
// server and its connections unless TLS or the kind of service changes; and the counters, the
// backends' health and the assigned quotas. A change is first planned, and then applied to all
// frontends or to none.
//
// # Files
//
//	frontend.go          Manager, the entry point
//	lifecycle.go         planning and applying a change
//	socket.go            replacing a server without closing its socket
//	listener.go          HTTP listeners; teams.go and prices.go reload their key files and prices
//	envoy.go             Envoy frontends; ratelimit.go adds envoyproxy/ratelimit compatibility
//	limitapi.go          the limit API and its tokens
//	quotas.go            quotas for proxies; quota_record.go preserves them across a restart
//	proxy_checks.go      key limit checks from nginx and HAProxy
//	remote.go            the proxies of other nodes; credentials.go finds those with old files
//	steering.go          backend probes and routing tables
//	weights.go           exporting backend weights to Envoy, nginx and HAProxy
//	missing_targets.go   rules whose budget or class has gone
//	renamed.go           rules whose budget is in force under another name
//	decisions.go         the frontends' counts of requests, by decision and by rule
//	shared_address.go    load balancers whose clients share one count
//	warm.go              delaying requests just after a start
//
// # Concurrency
//
// Requests take no lock in this package. The methods of [Manager] are safe for concurrent use.
package frontend

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/bearer"
	"github.com/subak-io/subak/internal/base/capacity"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Deps holds the frontends' dependencies on the node. The functions may be called from any
// goroutine.
type Deps struct {
	Log *slog.Logger
	// Volume gives the writes to the data directory a deadline.
	Volume *volume.Volume
	// Now reads the lease clock. Relaxed is a cheaper reading of the same clock, used for decisions
	// on requests.
	Now, Relaxed func() int64
	// Tenant hashes a tenant's name. All frontends use the same hash.
	Tenant func(string) uint64
	// Budgets returns the current limiters. Limit returns a budget's cluster-wide rate.
	Budgets func() gate.Budgets
	Limit   func(budget string) allocator.Rate
	// Document returns the configuration that those budgets come from. Source is that of this node's file.
	Document func() *epoch.Document
	Source   epoch.Source
	// Keys enforces the current key limits. It may be nil.
	Keys *keylimit.Service
	// Spending records the cost of calls to models. It may be nil.
	Spending *spending.Store
	// Forecasts predicts the tokens of those calls. It may be nil.
	Forecasts *forecast.Forecaster
	// TagKeys has the keys for the IDs of objects at model providers. It may be nil.
	TagKeys *objects.CurrentKeys
	// ClearanceKeys has the keys for clearance cookies. It may be nil.
	ClearanceKeys *clearance.CurrentKeys
	// GossipKeys returns the keys from which proxies have their certificates. It may be nil.
	GossipKeys func() [][]byte
	// CountsKeys reports whether the node has its key limits and is able to count against them. It
	// may be nil.
	CountsKeys func() bool
	// Ready reports the node's readiness, which the Envoy frontends serve as their gRPC health
	// status.
	Ready func() (ok bool, reason string)
	// RecentlyReady is like Ready, but cheap enough for every call of the limit API.
	RecentlyReady func() (ok bool, reason string)
	// Recovering reports whether the node is stalled, or has just been. It may be nil.
	Recovering func() bool
	// OnCut is called when a proxy's usage report is implausible and is not accepted in full.
	OnCut func(quota.Cut)
	// OnQuotasFull is called when a proxy gets no quota because the node has too many proxies or buckets.
	OnQuotasFull func(problem string)
	// WholeBursts is shared with the node's core. It may be nil.
	WholeBursts *sharedbucket.WholeBursts
	// DrainMax overrides node.drain unless it is 0.
	DrainMax time.Duration
	// Listen and Backends, if set, replace the system's network for the frontends.
	Listen   func(address string) (net.Listener, error)
	Backends http.RoundTripper

	// Set by New.
	access    *accesslog.Log
	names     bool // the setting usage.names: whether tenant names may be shown
	prices    *prices
	waitQueue *queue.Queue
	slots     *capacity.Pool
	arrived   *atomic.Int64 // requests at the HTTP listeners
	renames   *atomic.Pointer[renames]

	credentials *credentialWatch
}

// Manager owns all frontends of a node.
type Manager struct {
	deps      Deps
	planners  *planners
	warmUpMin time.Duration
	steering  steeringWorkers
	remote    *remoteProxies
	apiTokens atomic.Pointer[bearer.Tokens]

	mu           sync.Mutex
	cfg          *config.Config // the configuration that was last applied
	listeners    []*frontend[*listener]
	envoys       []*frontend[*envoyFrontend]
	jsons        []*frontend[*jsonFrontend]
	apis         []*frontend[*limitAPI] // at most one
	start        starter                // nil until Serve
	ruleProblems []string               // about rules whose budget or class is not in force
	awaitsLoans  bool                   // see awaitLoans
	closed       bool                   // the node is stopping

	retiring sync.WaitGroup // counts the removed frontends and replaced servers that are still draining
}

// starter runs a function in a background goroutine, with a context that ends when the node stops.
type starter = func(func(context.Context) error)

// New returns a manager with no open frontends. cfg is the configuration at startup; its data
// directory and gossip.term are not affected by later reloads.
func New(cfg *config.Config, deps Deps) *Manager {
	deps.access, deps.waitQueue = newAccessLog(cfg, deps.Log), new(queue.Queue)
	deps.slots = capacity.NewPool(capacity.OfProcess().Requests())
	deps.arrived = new(atomic.Int64)
	deps.renames = new(atomic.Pointer[renames])
	deps.renames.Store(new(renames))
	deps.names = cfg.Usage.Names
	deps.prices = &prices{log: deps.Log, fileNamed: make(chan struct{}, 1)}
	if deps.GossipKeys == nil {
		deps.GossipKeys = func() [][]byte { return nil }
	}
	deps.credentials = &credentialWatch{ring: authority.NewRing(deps.GossipKeys), until: map[oldProxy]int64{}}
	m := &Manager{warmUpMin: shortestWarmUp(cfg), deps: deps, cfg: &config.Config{}, planners: newPlanners(cfg, deps), steering: steeringWorkers{next: make(chan []worker, 1)}}
	m.remote = newRemoteProxies(&m.deps, m.awaitLoans)
	return m
}

// Set applies a configuration to all frontends, or to none if any cannot be opened. A frontend
// whose address is unchanged keeps its socket, and also its connections if only its rules change. A
// removed frontend is drained.
func (m *Manager) Set(cfg *config.Config) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return errors.New("this node is leaving")
	}
	if err := m.apply(cfg); err != nil {
		return err
	}
	m.steering.follow(cfg, m.listeners)
	return nil
}

// Renew switches every frontend to the current limiters, by applying the same configuration again.
func (m *Manager) Renew() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.apply(m.cfg); err != nil { // not expected: this configuration was applied before, and a missing budget is no error
		m.deps.Log.Error("the listeners keep their previous rules and limits", "err", err)
	}
}

func (m *Manager) apply(cfg *config.Config) error {
	renamed := m.deps.renamesIn(cfg, m.deps.Document())
	former := m.deps.renames.Swap(&renamed)
	e := &changeSet{deps: m.deps}
	listeners, err := plan(e, m.listeners, cfg.Listeners, func() *listener { return &listener{deps: m.deps} },
		func(l *config.Listener) (string, string) { return l.Name, l.Listen.String() })
	var envoys []*frontend[*envoyFrontend]
	if err == nil {
		envoys, err = plan(e, m.envoys, cfg.Envoy, m.newEnvoyFrontend,
			func(c *config.Envoy) (string, string) { return c.Name, c.Listen.String() })
	}
	var jsons []*frontend[*jsonFrontend]
	if err == nil {
		jsons, err = m.planJSON(e, cfg, envoys)
	}
	var apis []*frontend[*limitAPI]
	if err == nil {
		apis, err = m.planLimitAPI(e, cfg)
	}
	if err == nil {
		err = e.planPrices(cfg)
	}
	if err == nil {
		err = e.planAccessLog(cfg.AccessLog)
	}
	if err != nil {
		m.deps.renames.Store(former)
		return errors.Join(err, e.undo())
	}
	if hasAPITokens(m.cfg) && !hasAPITokens(cfg) {
		m.apiTokens.Store(nil) // or they would be valid again if a later token file is unreadable
	}
	m.cfg = cfg
	m.listeners = listeners
	m.envoys = envoys
	m.jsons = jsons
	m.apis = apis
	for _, gone := range e.do(m.start) {
		m.retire(gone)
	}
	m.renewQuotaHandlers()
	m.remote.offer(listeners, envoys)
	m.setCold(m.deps.waitQueue.Cold())
	m.ruleProblems = lostTargets(cfg, classesInForce(m.deps.Budgets()), renamed)
	if m.start != nil {
		startPlanners(m.start, m.allPlanners())
	}
	return nil
}

// Serve starts the servers of all frontends, using start to launch each goroutine. The manager
// keeps start for frontends that open later.
func (m *Manager) Serve(start func(func(context.Context) error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.start = start
	if m.warmUpMin > 0 || !m.isWarm() {
		m.setCold(true)
		start(m.warmUp)
	}
	for _, d := range m.listeners {
		run := d.socket.lease.run
		if len(d.kind.cfg.Backends) > 0 || d.kind.cfg.Quota.Enabled {
			start(m.onceKeysCount(run))
		} else {
			start(run)
		}
	}
	for _, d := range m.envoys {
		start(d.socket.lease.run)
	}
	for _, d := range m.jsons {
		start(d.socket.lease.run)
	}
	for _, d := range m.apis {
		start(d.socket.lease.run)
	}
	startPlanners(start, m.allPlanners())
	start(m.steering.run)
	start(m.deps.prices.run)
}

// sockets returns the sockets of the HTTP listeners, the Envoy frontends, the JSON frontends and
// the limit API, in that order. The caller holds the manager's lock.
func (m *Manager) sockets() (all []*socket) {
	for _, d := range m.listeners {
		all = append(all, d.socket)
	}
	for _, d := range m.envoys {
		all = append(all, d.socket)
	}
	for _, d := range m.jsons {
		all = append(all, d.socket)
	}
	for _, d := range m.apis {
		all = append(all, d.socket)
	}
	return all
}

// Addrs returns the addresses of the HTTP listeners, the Envoy frontends, the JSON frontends and
// the limit API, in that order.
func (m *Manager) Addrs() (addrs []net.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.sockets() {
		addrs = append(addrs, s.listener.Addr())
	}
	return addrs
}

// ReloadTLS reloads the certificates of all frontends immediately, without waiting for the periodic
// check.
func (m *Manager) ReloadTLS() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.sockets() {
		if err := s.lease.server.ReloadTLS(); err != nil {
			m.deps.Log.Error("reload: the TLS files are not usable; the previous ones stay in force", "listener", s.name, "err", err)
		}
	}
}

const cutOff = "requests still under way were cut off; if they need longer, raise node.drain"

// DrainMax returns how long a closing frontend waits for requests in flight.
func (m *Manager) DrainMax() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.drainMaxLocked()
}

func (m *Manager) drainMaxLocked() time.Duration { return cmp.Or(m.deps.DrainMax, m.cfg.Node.Drain) }

// retire drains and closes a retiree in the background. The caller holds the manager's lock.
func (m *Manager) retire(d retiree) {
	m.retiring.Add(1)
	timeout := m.drainMaxLocked()
	m.start(func(ctx context.Context) error {
		defer m.retiring.Done()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if d.drain(ctx) {
			m.deps.Log.Warn("frontend closed: "+cutOff, "listener", d.name, "after", timeout)
		}
		_ = d.close() // an error is harmless after the drain
		return nil
	})
}

// end closes all listening sockets, forbids further changes, and returns the frontends to drain.
// The sockets are closed first because an open one would queue connections that are never served,
// whereas a refused client tries another node.
func (m *Manager) end() (all []retiree) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.remote.offer(nil, nil)
	for _, d := range m.listeners {
		all = append(all, d.leave())
	}
	for _, d := range m.envoys {
		all = append(all, d.leave())
	}
	for _, d := range m.jsons {
		all = append(all, d.leave())
	}
	for _, d := range m.apis {
		all = append(all, d.leave())
	}
	if p := m.planners.proxies; p != nil {
		all = append(all, retiree{name: "quotas", drain: p.drain, close: nothingToClose})
	}
	return all
}

// Drain refuses new connections, and waits up to DrainMax for requests in flight to finish and for
// assigned quotas to expire.
func (m *Manager) Drain() {
	timeout := m.DrainMax()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var draining sync.WaitGroup
	for _, d := range m.end() {
		draining.Go(func() {
			if d.drain(ctx) {
				m.deps.Log.Warn("leaving: "+cutOff, "listener", d.name, "after", timeout)
			}
		})
	}
	draining.Wait()
	m.retiring.Wait() // frontends removed earlier finish draining within their own, earlier, deadlines
	if m.AssignsQuotas() {
		m.planners.recorder.recordNone()
	}
}

// InFlight returns the number of requests that the listeners are forwarding.
func (m *Manager) InFlight() (requests int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.listeners {
		requests += d.kind.gate.Load().InFlight()
	}
	return requests
}

// PausedConnections returns the number of connections that the listeners do not read because of
// limits.refusals.
func (m *Manager) PausedConnections() (connections int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.listeners {
		connections += d.lease.server.(*httpserver.Server).Counts().Paused
	}
	return connections
}

// Close releases the sockets, the connections to backends and the access log.
func (m *Manager) Close() (err error) {
	for _, d := range m.end() {
		err = errors.Join(err, d.close())
	}
	m.deps.access.Close()
	return errors.Join(err, m.remote.http.Close())
}

// Collectors returns Prometheus collectors that report on the frontends that are open at each
// scrape.
func (m *Manager) Collectors() []prometheus.Collector {
	return append(accessCollectors(m.deps.access),
		gate.NewCollector(m.gates()),
		gate.NewServerCollector(listParts(m, &m.listeners, func(d *frontend[*listener]) *httpserver.Server { return d.lease.server.(*httpserver.Server) })),
		gate.NewLimitCollector(m.deps.Budgets),
		envoy.NewCollector(m.services()),
		quota.NewCollector(m.quotaServices),
		rateLimitMetrics{m},
		limitAPIMetrics{m},
	)
}

func (m *Manager) gates() func() []*gate.Gate {
	return listParts(m, &m.listeners, func(d *frontend[*listener]) *gate.Gate { return d.kind.gate.Load() })
}

func (m *Manager) services() func() []*envoy.Service {
	return listParts(m, &m.envoys, func(d *frontend[*envoyFrontend]) *envoy.Service { return d.kind.service() })
}

// listParts returns a function that applies part to every frontend, and collects the non-nil
// results.
func listParts[D, P any](m *Manager, frontends *[]D, part func(D) *P) func() []*P {
	return func() (parts []*P) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, d := range *frontends {
			if p := part(d); p != nil {
				parts = append(parts, p)
			}
		}
		return parts
	}
}
