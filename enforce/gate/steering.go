package gate

import (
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
