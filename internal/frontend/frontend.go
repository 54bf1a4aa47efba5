// Package frontend keeps the listeners of a node: those for HTTP, those for Envoys, and the
// quotas that both assign to proxies.
//
// # Model
//
// All doors have one life cycle (door.go). A door opens, is renewed for every epoch and every
// reload, is drained, and closes. It is known by its address, and keeps as much as a change
// allows: always the socket; the server and its connections unless TLS or the kind of service
// changes; the counters, the backends' health and the quotas that were assigned. A change is
// planned first, and then done at all doors or at none.
//
// # Concurrency
//
// Requests take no lock of this package. The methods of [Manager] are safe for concurrent use.
package frontend

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/gateway/queue"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit"
)

// Deps is what the doors need of their node. The functions are called from any goroutine.
type Deps struct {
	Log *slog.Logger
	// Now is the lease clock. Relaxed is the cheaper reading of it that decisions use.
	Now, Relaxed func() int64
	// Tenant hashes a tenant's name, alike for all doors.
	Tenant func(string) uint64
	// Budgets returns the limiters in force, and Limit a budget's rate over all nodes.
	Budgets func() gate.Budgets
	Limit   func(budget string) allocator.Rate
	// Keys has the key limits in force. It may be nil.
	Keys *keylimit.Service
	// Spending counts the calls to models. It may be nil.
	Spending *spending.Store
	// CountsKeys reports whether the node knows its key limits, and can count them. It may be nil.
	CountsKeys func() bool
	// Ready answers the health checks of Envoys.
	Ready func() (ok bool, reason string)
	// OnCut is told of a usage report that was not believed.
	OnCut func(quota.Cut)
	// DrainMax, unless it is 0, takes the place of node.drain.
	DrainMax time.Duration
	// Listen and Backends, if set, replace the system's network for the HTTP listeners.
	Listen   func(address string) (net.Listener, error)
	Backends http.RoundTripper

	// Set by New.
	access    *accesslog.Log
	names     bool // usage.names
	prices    *prices
	waitQueue *queue.Room
}

// Manager are all listeners of a node.
type Manager struct {
	deps     Deps
	planners *planners
	steering steeringWorkers

	mu        sync.Mutex
	cfg       *config.Config // in force
	listeners []*frontend[*listener]
	envoys    []*frontend[*envoyFrontend]
	jsons     []*frontend[*jsonFrontend]
	start     starter // nil until Serve
	closed    bool    // the node leaves

	retiring sync.WaitGroup // servers that are gone from the lists and drained
}

// starter runs a part in the background, for as long as the node lives.
type starter = func(func(context.Context) error)

// New returns a node's doors with none open. cfg is the file at the start, whose data
// directory and gossip.term hold until the node ends.
func New(cfg *config.Config, deps Deps) *Manager {
	deps.access, deps.waitQueue = newAccessLog(cfg, deps.Log), new(queue.Room)
	deps.names = cfg.Usage.Names
	deps.prices = &prices{log: deps.Log, fileNamed: make(chan struct{}, 1)}
	return &Manager{deps: deps, cfg: &config.Config{}, planners: newPlanners(cfg, deps), steering: steeringWorkers{next: make(chan []worker, 1)}}
}

// Set applies a configuration to all doors, or to none if one cannot be opened. A door with
// the same address keeps its socket, and keeps its connections too if only its rules change.
// A removed door is drained.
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

// Renew points every door to the limiters in force. That is a reload of the same file.
func (m *Manager) Renew() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.apply(m.cfg); err != nil { // it was applied before, and missing targets are not errors
		m.deps.Log.Error("the listeners keep their previous rules and limits", "err", err)
	}
}

func (m *Manager) apply(cfg *config.Config) error {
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
	if err == nil {
		err = e.planPrices(cfg)
	}
	if err == nil {
		err = e.planAccessLog(cfg.AccessLog)
	}
	if err != nil {
		return errors.Join(err, e.undo())
	}
	m.cfg, m.listeners, m.envoys, m.jsons = cfg, listeners, envoys, jsons
	for _, gone := range e.do(m.start) {
		m.retire(gone)
	}
	m.renewQuotaHandlers()
	if m.start != nil {
		startPlanners(m.start, m.allPlanners())
	}
	return nil
}

// Serve serves all doors, and from then on every new one, through start.
func (m *Manager) Serve(start func(func(context.Context) error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.start = start
	if !m.isWarm() {
		m.deps.waitQueue.SetCold(true)
		start(m.warmUp)
	}
	for _, d := range m.listeners {
		if run := d.socket.lease.run; len(d.kind.cfg.Backends) > 0 {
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
	startPlanners(start, m.allPlanners())
	start(m.steering.run)
	start(m.deps.prices.run)
}

// sockets lists the listeners, then the doors for Envoys, then theirs for HTTP. ds.mu is held.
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
	return all
}

// Addrs returns where the listeners accept, then the doors for Envoys, then theirs for HTTP.
func (m *Manager) Addrs() (addrs []net.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.sockets() {
		addrs = append(addrs, s.listener.Addr())
	}
	return addrs
}

// ReloadTLS reads the certificates of all doors now, without waiting for their periodic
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

// DrainMax returns how long requests may delay the end of a door.
func (m *Manager) DrainMax() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.drainMaxLocked()
}

func (m *Manager) drainMaxLocked() time.Duration { return cmp.Or(m.deps.DrainMax, m.cfg.Node.Drain) }

// retire drains a server in the background. ds.mu is held.
func (m *Manager) retire(d retiree) {
	m.retiring.Add(1)
	timeout := m.drainMaxLocked()
	m.start(func(ctx context.Context) error {
		defer m.retiring.Done()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if d.drain(ctx) {
			m.deps.Log.Warn("door closed: "+cutOff, "listener", d.name, "after", timeout)
		}
		_ = d.close() // drained: nothing is left to fail
		return nil
	})
}

// end closes all listening sockets, forbids further changes and returns the doors to
// drain. An open socket would queue connections that nobody answers, while a refused
// client tries another node.
func (m *Manager) end() (all []retiree) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	for _, d := range m.listeners {
		all = append(all, d.leave())
	}
	for _, d := range m.envoys {
		all = append(all, d.leave())
	}
	for _, d := range m.jsons {
		all = append(all, d.leave())
	}
	if p := m.planners.proxies; p != nil {
		all = append(all, retiree{name: "quotas", drain: p.drain, close: nothingToClose})
	}
	return all
}

// Drain refuses new connections, and waits for the requests under way and for the quotas
// that were assigned, for at most DrainMax.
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
	m.retiring.Wait() // each within its own DrainMax, begun earlier
	if m.AssignsQuotas() {
		m.planners.recorder.recordNone()
	}
}

// Close releases the sockets, the connections to backends and the access log.
func (m *Manager) Close() (err error) {
	for _, d := range m.end() {
		err = errors.Join(err, d.close())
	}
	m.deps.access.Close()
	return err
}

// Collectors returns the metrics of whatever doors are open at a scrape.
func (m *Manager) Collectors() []prometheus.Collector {
	return append(accessCollectors(m.deps.access),
		gate.NewCollector(listParts(m, &m.listeners, func(d *frontend[*listener]) *gate.Gate { return d.kind.gate.Load() })),
		gate.NewServerCollector(listParts(m, &m.listeners, func(d *frontend[*listener]) *gate.Server { return d.lease.server.(*gate.Server) })),
		gate.NewLimitCollector(m.deps.Budgets),
		envoy.NewCollector(listParts(m, &m.envoys, func(d *frontend[*envoyFrontend]) *envoy.Service { return d.kind.service() })),
		quota.NewCollector(m.quotaServices),
		rateLimitMetrics{m},
	)
}

// listParts returns a function that lists one part of every door that has it.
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
