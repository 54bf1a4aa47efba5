package gate

import (
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
)

// Steering makes a gate choose backends by a routing table instead of by their weights.
type Steering struct {
	// Table lists the backends in the order of Config.Backends. The caller must update the table
	// with SetPlan, and must probe the backends that the gate marks as down.
	Table *route.Table
	// Sticky identifies the requests that should go to the same backend.
	Sticky Sticky
	// Metric selects which value in the backends' load reports represents their utilization.
	Metric orca.Metric
}

// Sticky selects the part of a request that serves as its affinity key. At most one field may be
// set.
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
