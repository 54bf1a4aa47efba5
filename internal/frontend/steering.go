package frontend

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/api"
)

// steeringWorkers runs the listeners' background tasks: backend probes, weight exporters and key
// file watchers. Manager.mu guards the slices.
type steeringWorkers struct {
	listeners []steering.Listener
	exporters []*weightExporter
	next      chan []worker // delivers the next set of workers to run; capacity 1
}

type worker interface{ Run(context.Context) }

// steering returns the backend selection settings for the listener's next gate, or nil if steering
// is off.
func (d *listener) steering(l *config.Listener) *proxy.Steering {
	if !l.Steering.On() {
		return nil
	}
	s := &proxy.Steering{Table: d.routeTable(l), Metric: l.Metric()}
	if l.Sticky != nil {
		s.Sticky = proxy.Sticky(*l.Sticky)
	}
	return s
}

// routeTable returns the listener's current routing table if the backends are unchanged. Otherwise
// it returns a new table in which ejected backends stay ejected.
func (d *listener) routeTable(l *config.Listener) *route.Table {
	var old *route.Table
	var before []config.Backend
	if d.cfg.Steering.On() {
		old, before = d.gate.Load().Routes(), d.cfg.Backends
	}
	if slices.EqualFunc(before, l.Backends, func(a, b config.Backend) bool { return a.URL == b.URL && a.Name == b.Name }) {
		return old
	}
	var names []string
	var capacities []float64
	for _, b := range l.Backends {
		names, capacities = append(names, b.Label()), append(capacities, b.PerSecond())
	}
	table := route.NewTable(names, capacities)
	for k, was := range before {
		j := slices.IndexFunc(l.Backends, func(b config.Backend) bool { return b.URL == was.URL })
		if cause := old.Health(k).Down; j >= 0 && cause != "" {
			table.Eject(j, cause)
		}
	}
	return table
}

// follow replaces the running workers with those that the given listeners need.
func (s *steeringWorkers) follow(cfg *config.Config, listeners []*frontend[*listener]) {
	s.listeners, s.exporters = nil, nil
	var workers []worker
	for _, d := range listeners {
		l, g := &d.kind.cfg, d.kind.gate.Load()
		if d.kind.keys != nil {
			workers = append(workers, d.kind.keys)
		}
		workers = append(workers, prober{g, probeOf(l)})
		if !l.Steering.On() {
			continue
		}
		s.listeners = append(s.listeners, steeredListener(cfg, l, g.Routes()))
		for _, e := range exporters(l, g.Routes()) {
			s.exporters = append(s.exporters, e)
			workers = append(workers, e)
		}
	}
	select {
	case <-s.next:
	default:
	}
	s.next <- workers
}

// prober is the worker that probes the backends of a gate.
type prober struct {
	gate  *gate.Gate
	probe proxy.Probe
}

func (p prober) Run(ctx context.Context) { p.gate.Watch(ctx, p.probe) }

func probeOf(l *config.Listener) proxy.Probe {
	// Probe healthy backends too if probes are configured, or if exported weights or sticky routing
	// need the probes' latency measurements.
	needsLatencies := l.Steering.On() && (l.ExportWeights != nil || l.Sticky != nil)
	p := proxy.Probe{Interval: time.Second, Header: http.Header{}, Always: l.Probe != nil || needsLatencies}
	if c := l.Probe; c != nil {
		p.Path = c.Path
		p.Interval = c.Interval
		p.Host = c.Host
		for name, value := range c.Headers {
			p.Header.Set(name, value)
		}
	}
	return p
}

func steeredListener(cfg *config.Config, l *config.Listener, table *route.Table) steering.Listener {
	out := steering.Listener{Name: l.Name, Table: table, Metric: l.Metric(), Sticky: l.Sticky != nil, Exported: l.ExportWeights != nil}
	out.Budget, out.Sheds = cfg.SteeredBudget(l)
	if string(l.Steering) == steer.Market.String() {
		out.Method = steer.Market
	}
	for _, b := range l.Backends {
		out.Backends = append(out.Backends, steering.Backend{Name: b.Label(), Capacity: b.PerSecond(), Penalty: b.Penalty})
	}
	return out
}

func exporters(l *config.Listener, table *route.Table) (all []*weightExporter) {
	if l.ExportWeights == nil {
		return nil
	}
	var servers []weightedServer
	for _, b := range l.Backends {
		servers = append(servers, weightedServer{Name: b.Label(), Address: b.Address()})
	}
	add := func(p weightedProxy, interval time.Duration) {
		all = append(all, &weightExporter{Proxy: p, Servers: servers, Weights: table.Weights, Interval: interval})
	}
	if e := l.ExportWeights.Envoy; e != nil {
		add(envoyWeights(*e), time.Second)
	}
	if e := l.ExportWeights.Nginx; e != nil {
		add(&nginxWeights{File: e.File, Reload: e.Reload}, e.Interval)
	}
	if e := l.ExportWeights.HAProxy; e != nil {
		network := "tcp"
		if filepath.IsAbs(e.Socket) {
			network = "unix"
		}
		add(haproxyWeights{Network: network, Address: e.Socket, Backend: e.Backend}, time.Second)
	}
	return all
}

// run runs the latest set of workers until ctx ends. The previous set stops first, so that two
// workers never write the same file.
func (s *steeringWorkers) run(ctx context.Context) error {
	var workers []worker
	for ctx.Err() == nil {
		turn, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		for _, w := range workers {
			running.Go(func() { w.Run(turn) })
		}
		select {
		case workers = <-s.next:
		case <-ctx.Done():
		}
		stop()
		running.Wait()
	}
	return nil
}

// Steered returns the listeners that have steering enabled, so that the core can plan their backend
// weights.
func (m *Manager) Steered() []steering.Listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.steering.listeners
}

// Alarms reports unusable key files, rules without their class, outdated snippets,
// failing backends, failed weight exports, untrusted proxies,
// and Envoy domains whose reported costs are not charged.
func (m *Manager) Alarms() []api.Alarm {
	m.mu.Lock()
	defer m.mu.Unlock()
	var backends, weights, unbooked []fault.Fault
	for _, d := range m.listeners {
		for _, f := range d.kind.gate.Load().Faults() {
			backends = append(backends, f.WithPrefix("at listener %s, ", d.kind.cfg.Name))
		}
	}
	for _, e := range m.steering.exporters {
		if err := e.Err(); err != nil {
			weights = append(weights, fault.Of(err).WithPrefix("a proxy keeps its old weights: "))
		}
	}
	for _, d := range m.envoys {
		if s := d.kind.service(); s != nil && s.Unbooked() != "" {
			unbooked = append(unbooked, fault.New("at envoy frontend %s, domain %q checks with 0 and reports costs afterwards, so it is not limited", d.kind.cfg.Name, s.Unbooked()).
				WithFix("set costs_afterwards: true for that domain or rule"))
		}
	}
	return slices.Concat(m.keyAlarms(), m.ruleAlarms(), api.AlarmOf(api.AlarmBackend, backends...), api.AlarmOf(api.AlarmWeights, weights...),
		api.AlarmOf(api.AlarmUnbooked, unbooked...), m.proxyAlarms(), m.snippetAlarms(), accessAlarms(m.deps.access))
}
