package gate

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
)

// Prober checks every address of the backends, and finds out when one is back. With steering,
// it also measures the routes.
type Prober struct {
	Table    *route.Table // nil without steering
	Backends []Backend
	Interval time.Duration
	// Path is requested with GET. If it is empty, a probe only opens a connection.
	Path   string
	Metric orca.Metric
	// Always keeps probing backends that are up. Otherwise the requests watch those.
	Always bool
	// Host replaces the backend's own name as Host, and as the server name in TLS.
	Host string
	// Headers are sent with the request for Path.
	Headers map[string]string

	gate *Gate // nil unless a gate made it
}

// Prober returns a prober for the gate's backends. It also serves the gates that Renew makes,
// while their backends are the same. Without one, requests find out when a backend is back.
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
		// With other budgets or other backends, a probe would speak for an origin that it has not seen.
		if !slices.ContainsFunc(g.backendSets, func(w backendSet) bool { return w.charges != nil || w.proxy != g.proxy }) {
			probe.Saw = g.biller.Probed
		}
		g.proxy.Watch(ctx, probe)
		return
	}
	// These are not a gate's backends, so only the table learns the results.
	start, cfg := time.Now(), Config{Backends: p.Backends, Steering: &Steering{Table: p.Table}}
	own := proxy.New(proxy.Deps{Now: func() int64 { return int64(time.Since(start)) }}).Renew(cfg.proxy(), logOf(nil, ""))
	defer own.Close()
	own.Watch(ctx, probe)
}

// BackendFaults has a sentence, with a fix, for each address of a backend that is down or
// failing. It leaves out the backends that the routing table shows as unusable.
func (g *Gate) BackendFaults() []string { return g.proxy.Faults() }
