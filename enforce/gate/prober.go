package gate

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/base/fault"
)

// Prober health-checks every address of the backends, and detects when a failed one has recovered.
// With steering, it also measures the latency of each route.
type Prober struct {
	Table    *route.Table // nil without steering
	Backends []Backend
	Interval time.Duration
	// Path is requested with GET. If it is empty, a probe only opens a connection.
	Path   string
	Metric orca.Metric
	// Always makes the prober probe healthy backends too. If it is false, only a failed client
	// request reveals that a healthy backend has gone down.
	Always bool
	// Host replaces the backend's own name as Host, and as the server name in TLS.
	Host string
	// Headers are sent with the request for Path.
	Headers map[string]string

	gate *Gate // nil unless created by Gate.Prober
}

// Prober returns a prober for the gate's backends. The prober keeps working for the gates that
// Renew derives from g, as long as they have the same backends. Without a prober, the gate detects
// that a failed backend has recovered by sending it an occasional client request.
func (g *Gate) Prober() *Prober {
	p := &Prober{Table: g.Routes(), Backends: slices.Clone(g.cfg.Backends), Interval: time.Second, gate: g}
	if g.cfg.Steering != nil {
		p.Metric = g.cfg.Steering.Metric
	}
	return p
}

// Run probes until ctx ends.
func (p *Prober) Run(ctx context.Context) {
	probe := proxy.Probe{Interval: p.Interval, Path: p.Path, Host: p.Host, Header: http.Header{}, Metric: p.Metric, Always: p.Always}
	for name, value := range p.Headers {
		probe.Header.Set(name, value)
	}
	if g := p.gate; g != nil && p.Table == g.Routes() && slices.Equal(p.Backends, g.cfg.Backends) {
		// Feed probe results to budgets with adaptive limits only if all rules use these backends
		// and no backend has its own budget. Otherwise a probe of one backend could change the
		// limit of a budget that protects a different backend.
		if !slices.ContainsFunc(g.rules.backendSets, func(w charging.BackendSet) bool { return w.Charges != nil || w.Proxy != g.proxy }) {
			probe.Saw = g.biller.Probed
		}
		g.proxy.Watch(ctx, probe)
		return
	}
	// These are not a gate's backends, so the results go only to the routing table.
	start, cfg := time.Now(), Config{Backends: p.Backends, Steering: &Steering{Table: p.Table}}
	own := proxy.New(proxy.Deps{Now: func() int64 { return int64(time.Since(start)) }}).Renew(cfg.proxy(), logOf(nil, ""))
	defer own.Close()
	own.Watch(ctx, probe)
}

// BackendFaults returns one message, with a suggested fix, for each backend address that is down or
// failing. It omits backends that the routing table already shows as unusable.
func (g *Gate) BackendFaults() []string { return fault.Strings(g.proxy.Faults()) }
