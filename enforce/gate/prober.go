package gate

import (
	"context"
	"slices"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/proxy"
)

// Watch probes every address of the gate's backends until ctx ends, and detects when a failed one has
// recovered. With steering, it also measures the latency of each route. It keeps working for the gates that
// Renew derives from g, as long as they have the same backends. It sets the probe's Metric and Saw.
//
// Without it, the gate detects that a failed backend has recovered by sending it an occasional client request.
func (g *Gate) Watch(ctx context.Context, probe proxy.Probe) {
	if g.cfg.Steering != nil {
		probe.Metric = g.cfg.Steering.Metric
	}
	// Feed probe results to budgets with adaptive limits only if all rules use these backends
	// and no backend has its own budget. Otherwise a probe of one backend could change the
	// limit of a budget that protects a different backend.
	if !slices.ContainsFunc(g.rules.backendSets, func(w charging.BackendSet) bool { return w.Charges != nil || w.Proxy != g.proxy }) {
		probe.Saw = g.biller.Probed
	}
	g.proxy.Watch(ctx, probe)
}
