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
// Requests take no lock of this package. The methods of [Doors] are safe for concurrent use.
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
	access *accesslog.Log
	names  bool // usage.names
	prices *prices
	room   *queue.Room
}

// Doors are all listeners of a node.
type Doors struct {
	deps     Deps
	planners *planners
	steering steered

	mu        sync.Mutex
	cfg       *config.Config // in force
	listeners []*door[*listener]
	envoys    []*door[*envoyDoor]
	jsons     []*door[*jsonDoor]
	start     starter // nil until Serve
	closed    bool    // the node leaves

	retiring sync.WaitGroup // servers that are gone from the lists and drained
}

// starter runs a part in the background, for as long as the node lives.
type starter = func(func(context.Context) error)

// New returns a node's doors with none open. cfg is the file at the start, whose data
// directory and gossip.term hold until the node ends.
func New(cfg *config.Config, deps Deps) *Doors {
	deps.access, deps.room = newAccessLog(cfg, deps.Log), new(queue.Room)
	deps.names = cfg.Usage.Names
	deps.prices = &prices{log: deps.Log, named: make(chan struct{}, 1)}
	return &Doors{deps: deps, cfg: &config.Config{}, planners: newPlanners(cfg, deps), steering: steered{next: make(chan []worker, 1)}}
}

// Set applies a configuration to all doors, or to none if one cannot be opened. A door with
// the same address keeps its socket, and keeps its connections too if only its rules change.
// A removed door is drained.
func (ds *Doors) Set(cfg *config.Config) error {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if ds.closed {
		return errors.New("this node is leaving")
	}
	if err := ds.apply(cfg); err != nil {
		return err
	}
	ds.steering.follow(cfg, ds.listeners)
	return nil
}

// Renew points every door to the limiters in force. That is a reload of the same file.
func (ds *Doors) Renew() {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if err := ds.apply(ds.cfg); err != nil { // it was applied before, and missing targets are not errors
		ds.deps.Log.Error("the listeners keep their previous rules and limits", "err", err)
	}
}

func (ds *Doors) apply(cfg *config.Config) error {
	e := &edit{deps: ds.deps}
	listeners, err := plan(e, ds.listeners, cfg.Listeners, func() *listener { return &listener{deps: ds.deps} },
		func(l *config.Listener) (string, string) { return l.Name, l.Listen.String() })
	var envoys []*door[*envoyDoor]
	if err == nil {
		envoys, err = plan(e, ds.envoys, cfg.Envoy, ds.newEnvoyDoor,
			func(c *config.Envoy) (string, string) { return c.Name, c.Listen.String() })
	}
	var jsons []*door[*jsonDoor]
	if err == nil {
		jsons, err = ds.planJSON(e, cfg, envoys)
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
	ds.cfg, ds.listeners, ds.envoys, ds.jsons = cfg, listeners, envoys, jsons
	for _, gone := range e.do(ds.start) {
		ds.retire(gone)
	}
	ds.renewQuotaDoors()
	if ds.start != nil {
		begin(ds.start, ds.allPlanners())
	}
	return nil
}

// Serve serves all doors, and from then on every new one, through start.
func (ds *Doors) Serve(start func(func(context.Context) error)) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.start = start
	if !ds.isWarm() {
		ds.deps.room.SetCold(true)
		start(ds.warmUp)
	}
	for _, d := range ds.listeners {
		if run := d.socket.tenure.run; len(d.kind.cfg.Backends) > 0 {
			start(ds.onceKeysCount(run))
		} else {
			start(run)
		}
	}
	for _, d := range ds.envoys {
		start(d.socket.tenure.run)
	}
	for _, d := range ds.jsons {
		start(d.socket.tenure.run)
	}
	begin(start, ds.allPlanners())
	start(ds.steering.run)
	start(ds.deps.prices.run)
}

// sockets lists the listeners, then the doors for Envoys, then theirs for HTTP. ds.mu is held.
func (ds *Doors) sockets() (all []*socket) {
	for _, d := range ds.listeners {
		all = append(all, d.socket)
	}
	for _, d := range ds.envoys {
		all = append(all, d.socket)
	}
	for _, d := range ds.jsons {
		all = append(all, d.socket)
	}
	return all
}

// Addrs returns where the listeners accept, then the doors for Envoys, then theirs for HTTP.
func (ds *Doors) Addrs() (addrs []net.Addr) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, s := range ds.sockets() {
		addrs = append(addrs, s.listener.Addr())
	}
	return addrs
}

// ReloadTLS reads the certificates of all doors now, without waiting for their periodic
// check.
func (ds *Doors) ReloadTLS() {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, s := range ds.sockets() {
		if err := s.tenure.server.ReloadTLS(); err != nil {
			ds.deps.Log.Error("reload: the TLS files are not usable; the previous ones stay in force", "listener", s.name, "err", err)
		}
	}
}

const cutOff = "requests still under way were cut off; if they need longer, raise node.drain"

// DrainMax returns how long requests may delay the end of a door.
func (ds *Doors) DrainMax() time.Duration {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return ds.drainMaxLocked()
}

func (ds *Doors) drainMaxLocked() time.Duration { return cmp.Or(ds.deps.DrainMax, ds.cfg.Node.Drain) }

// retire drains a server in the background. ds.mu is held.
func (ds *Doors) retire(d leaver) {
	ds.retiring.Add(1)
	most := ds.drainMaxLocked()
	ds.start(func(ctx context.Context) error {
		defer ds.retiring.Done()
		ctx, cancel := context.WithTimeout(ctx, most)
		defer cancel()
		if d.drain(ctx) {
			ds.deps.Log.Warn("door closed: "+cutOff, "listener", d.name, "after", most)
		}
		_ = d.close() // drained: nothing is left to fail
		return nil
	})
}

// end closes all listening sockets, forbids further changes and returns the doors to
// drain. An open socket would queue connections that nobody answers, while a refused
// client tries another node.
func (ds *Doors) end() (all []leaver) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.closed = true
	for _, d := range ds.listeners {
		all = append(all, d.leave())
	}
	for _, d := range ds.envoys {
		all = append(all, d.leave())
	}
	for _, d := range ds.jsons {
		all = append(all, d.leave())
	}
	if p := ds.planners.proxies; p != nil {
		all = append(all, leaver{name: "quotas", drain: p.drain, close: nothingToClose})
	}
	return all
}

// Drain refuses new connections, and waits for the requests under way and for the quotas
// that were assigned, for at most DrainMax.
func (ds *Doors) Drain() {
	most := ds.DrainMax()
	ctx, cancel := context.WithTimeout(context.Background(), most)
	defer cancel()
	var draining sync.WaitGroup
	for _, d := range ds.end() {
		draining.Go(func() {
			if d.drain(ctx) {
				ds.deps.Log.Warn("leaving: "+cutOff, "listener", d.name, "after", most)
			}
		})
	}
	draining.Wait()
	ds.retiring.Wait() // each within its own DrainMax, begun earlier
	if ds.AssignQuotas() {
		ds.planners.notes.noteNone()
	}
}

// Close releases the sockets, the connections to backends and the access log.
func (ds *Doors) Close() (err error) {
	for _, d := range ds.end() {
		err = errors.Join(err, d.close())
	}
	ds.deps.access.Close()
	return err
}

// Collectors returns the metrics of whatever doors are open at a scrape.
func (ds *Doors) Collectors() []prometheus.Collector {
	return append(accessCollectors(ds.deps.access),
		gate.NewCollector(each(ds, &ds.listeners, func(d *door[*listener]) *gate.Gate { return d.kind.gate.Load() })),
		gate.NewServerCollector(each(ds, &ds.listeners, func(d *door[*listener]) *gate.Server { return d.tenure.server.(*gate.Server) })),
		gate.NewLimitCollector(ds.deps.Budgets),
		envoy.NewCollector(each(ds, &ds.envoys, func(d *door[*envoyDoor]) *envoy.Service { return d.kind.service() })),
		quota.NewCollector(ds.quotaServices),
		rateLimitMetrics{ds},
	)
}

// each returns a function that lists one part of every door that has it.
func each[D, P any](ds *Doors, doors *[]D, part func(D) *P) func() []*P {
	return func() (parts []*P) {
		ds.mu.Lock()
		defer ds.mu.Unlock()
		for _, d := range *doors {
			if p := part(d); p != nil {
				parts = append(parts, p)
			}
		}
		return parts
	}
}
