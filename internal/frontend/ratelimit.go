package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"reflect"
	"sync/atomic"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/ratelimit"
	"github.com/subak-io/subak/internal/ratelimit/source"
)

// rateLimit is the part of an Envoy frontend that loads and enforces configuration in the format of
// envoyproxy/ratelimit.
type rateLimit struct {
	*ratelimit.Service
	log       *slog.Logger
	collector prometheus.Collector

	source ruleSource
	stop   func() // stops the goroutine that watches the source, and waits for it; nil until one is started
}

// ruleSource is the source of the envoyproxy/ratelimit configuration: either a directory or an xDS
// server.
type ruleSource struct {
	dir source.Dir
	xds *source.XDS
}

func newRateLimit(name string, deps Deps) *rateLimit {
	log := deps.Log.With("listener", name)
	s := ratelimit.New(ratelimit.Deps{Keys: deps.Keys, Wall: time.Now, Log: log, Names: deps.names})
	return &rateLimit{Service: s, log: log, collector: s.Stats().Collector(nil)}
}

func sourceOf(c *config.RateLimit) ruleSource {
	x := c.XDS
	if x == nil {
		return ruleSource{dir: source.Dir{Path: c.Dir, Merge: c.MergeDomains, IgnoreDotFiles: c.IgnoreDotFiles, Beside: c.WatchRoot}}
	}
	return ruleSource{xds: &source.XDS{
		Address: x.Address, Node: x.Node, Metadata: x.Metadata, Headers: x.Headers, Merge: c.MergeDomains,
		TLS: x.TLS, CertFile: x.CertFile, KeyFile: x.KeyFile, CAFile: x.CAFile, ServerName: x.ServerName,
		MaxBytes: x.MaxBytes, RetryMin: x.RetryMin, RetryMax: x.RetryMax,
	}}
}

// nextRateLimit returns the rateLimit that the frontend needs under c, or nil if it needs none. It
// starts no goroutine.
func (d *envoyFrontend) nextRateLimit(c *config.Envoy) (*rateLimit, error) {
	if c.RateLimit == nil {
		return nil, nil
	}
	if x := sourceOf(c.RateLimit).xds; x != nil && (d.limits == nil || !reflect.DeepEqual(x, d.limits.source.xds)) {
		if err := x.Validate(); err != nil {
			return nil, err
		}
	}
	if d.limits != nil {
		return d.limits, nil
	}
	r := newRateLimit(c.Name, d.deps)
	// Load the limits now, before the reload is committed. Otherwise the frontend would briefly
	// have no limits, which makes its node unready. A reload that reaches all nodes at once could
	// then make all of them unready.
	if from := sourceOf(c.RateLimit); from.xds == nil && d.nodeServes() {
		t, err := source.LoadDir(from.dir)
		if err != nil {
			return nil, fmt.Errorf("ratelimit.dir: %w", err)
		}
		r.Load(t, nil)
	}
	return r, nil
}

// follow applies the settings in c, and starts watching the directory or xDS server that c names.
// If that differs from the previous source, the old rules apply until the new ones are loaded.
func (r *rateLimit) follow(c *config.RateLimit) {
	r.Set(c.Settings)
	from := sourceOf(c)
	if r.stop != nil && reflect.DeepEqual(from, r.source) {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	before, done := r.stop, make(chan struct{})
	r.source, r.stop = from, func() { cancel(); <-done }
	go func() {
		defer close(done)
		if before != nil {
			before()
		}
		if from.xds == nil {
			source.FollowDir(ctx, from.dir, r.Load)
			return
		}
		x := *from.xds
		x.Log = r.log
		source.FollowXDS(ctx, x, r.Load)
	}()
}

func (r *rateLimit) close() {
	if r != nil && r.stop != nil {
		r.stop()
	}
}

// RateLimits returns the services of the frontends that have a ratelimit section, in configuration
// order.
func (m *Manager) RateLimits() (all []*ratelimit.Service) {
	m.eachRateLimit(func(_ string, r *rateLimit) { all = append(all, r.Service) })
	return all
}

func (m *Manager) eachRateLimit(visit func(name string, r *rateLimit)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.envoys {
		if d.kind.limits != nil {
			visit(d.name, d.kind.limits)
		}
	}
}

// Unready returns the reason why a frontend is not ready, or "" if all are ready.
func (m *Manager) Unready() (reason string) {
	m.eachRateLimit(func(name string, r *rateLimit) {
		if why := r.Unready(); why != "" {
			reason = fmt.Sprintf("envoy frontend %s: %s", name, why)
		}
	})
	return reason
}

// Problems returns a message for each frontend whose latest rate limit configuration was rejected,
// and for an unusable price table.
func (m *Manager) Problems() (lines []string) {
	m.eachRateLimit(func(name string, r *rateLimit) {
		if why := r.Problem(); why != "" {
			lines = append(lines, fmt.Sprintf("envoy frontend %s: %s", name, why))
		}
	})
	return append(lines, m.deps.prices.problems()...)
}

// rateLimitMetrics exports the metrics of envoyproxy/ratelimit, labelled with the frontend's name.
type rateLimitMetrics struct{ *Manager }

// Describe sends nothing, because metric names are not known until they are first used.
func (rateLimitMetrics) Describe(chan<- *prometheus.Desc) {}

func (m rateLimitMetrics) Collect(out chan<- prometheus.Metric) {
	var all []prometheus.Collector
	m.eachRateLimit(func(name string, r *rateLimit) {
		all = append(all, prometheus.WrapCollectorWith(prometheus.Labels{"door": name}, r.collector))
	})
	for _, c := range all { // collect outside the manager's lock, because the node's main loop takes that lock too
		c.Collect(out)
	}
}

// jsonFrontend serves /json and /healthcheck over HTTP on behalf of an Envoy frontend.
type jsonFrontend struct {
	deps    Deps
	at      int // index of the Envoy frontend in the configuration file
	started bool
	callers callers
	rates   atomic.Pointer[envoy.Door]
}

// jsonEntry is the configuration of a jsonFrontend.
type jsonEntry struct {
	name, address string
	at            int
	parent        *envoyFrontend
	callers       callers
}

// planJSON plans the JSON frontends. Call it after planning the Envoy frontends, so that those are
// committed first.
func (m *Manager) planJSON(e *changeSet, cfg *config.Config, envoys []*frontend[*envoyFrontend]) ([]*frontend[*jsonFrontend], error) {
	var entries []jsonEntry
	for i := range cfg.Envoy {
		if c := &cfg.Envoy[i]; c.RateLimit != nil && c.RateLimit.HTTP != nil {
			entries = append(entries, jsonEntry{c.Name + "/http", c.RateLimit.HTTP.String(), i, envoys[i].kind, callers{networks: c.TrustedPeers}})
		}
	}
	return plan(e, m.jsons, entries, func() *jsonFrontend { return &jsonFrontend{deps: m.deps} },
		func(j *jsonEntry) (string, string) { return j.name, j.address })
}

var _ kind[jsonEntry] = (*jsonFrontend)(nil)

func (d *jsonFrontend) listen(address string, _ int, name string) (net.Listener, error) {
	l, err := d.deps.listen(address)
	if err != nil {
		return nil, config.ListenError(fmt.Sprintf("envoy[%d].ratelimit.http", d.at), fmt.Errorf("envoy frontend %q: %w", name, err))
	}
	return l, nil
}

// jsonTimeout limits the time to read a request, and the time to write the response.
const jsonTimeout = 10 * time.Second

func (d *jsonFrontend) prepare(j *jsonEntry, _ int) (r renewal, err error) {
	d.at = j.at
	if !d.started || !d.callers.equal(j.callers) {
		r.restart = "trusted_peers"
		r.server = j.callers.restrict(jsonServer{&http.Server{
			Handler: ratelimit.Handler(d.check, d.deps.Ready), ErrorLog: slog.NewLogLogger(d.deps.Log.Handler(), slog.LevelDebug),
			ReadTimeout: jsonTimeout, WriteTimeout: jsonTimeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		}})
	}
	r.commit = func() { d.started, d.callers = true, j.callers; d.rates.Store(j.parent.rates) }
	return r, nil
}

func (d *jsonFrontend) check(ctx context.Context, r *ratelimitv3.RateLimitRequest) (*ratelimitv3.RateLimitResponse, error) {
	return d.rates.Load().Service().ShouldRateLimit(ctx, r)
}

func (*jsonFrontend) planner() *planner { return nil }

func (*jsonFrontend) close() {}

// jsonServer adapts an http.Server to the server interface.
type jsonServer struct{ *http.Server }

func (jsonServer) ReloadTLS() error { return nil }
