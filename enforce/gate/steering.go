package gate

import (
	"context"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
)

// Steering makes a gate choose backends by a routing table instead of by their weights.
type Steering struct {
	// Table has the backends in the order of Config.Backends. Its owner sets the plans and
	// probes the backends that the gate ejects.
	Table *route.Table
	// Sticky identifies the requests that should go to the same backend.
	Sticky Sticky
	// Metric selects the utilization in the backends' load reports.
	Metric orca.Metric
}

// Sticky names the key of a request by at most one of its fields.
type Sticky struct {
	Header, Cookie string
	Client         bool
}

// Routes returns the gate's routing table, or nil without steering.
func (g *Gate) Routes() *route.Table {
	if g.cfg.Steering == nil {
		return nil
	}
	return g.cfg.Steering.Table
}

// Prober measures the routes of a table and finds out when an ejected backend is back.
type Prober struct {
	Table    *route.Table
	Backends []Backend
	Interval time.Duration
	// Path is requested with GET. If it is empty, a probe only opens a connection.
	Path   string
	Metric orca.Metric
	// Always keeps probing backends that are up. Otherwise the requests watch those.
	Always bool
}

// Prober returns a prober for a gate that steers.
func (g *Gate) Prober() *Prober {
	return &Prober{Table: g.Routes(), Backends: g.cfg.Backends, Interval: time.Second, Metric: g.cfg.Steering.Metric}
}

// Run probes until ctx ends.
func (p *Prober) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for j, b := range p.Backends {
		probe := proxy.Probe{Backend: proxy.Backend(b), Table: p.Table, Index: j, Interval: p.Interval, Path: p.Path, Metric: p.Metric, Always: p.Always}
		wg.Go(func() { probe.Run(ctx) })
	}
	wg.Wait()
}
