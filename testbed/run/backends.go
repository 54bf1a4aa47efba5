//go:build linux

package run

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// queuedTime is the expected request latency in scenarios whose backends queue requests. Clients
// get enough extra connections to sustain their rate at this latency.
const queuedTime = 2 * time.Second

// backendHost returns the host index of backend j. The backends' hosts come after the origin's.
func (r *session) backendHost(j int) int { return r.nodes + 1 + j }

func (r *session) capacity(j int) float64 {
	return math.Ceil(r.spec.Limit() * float64(ppm(r.spec.Backends[j].Capacity)) / 1e6)
}

func (r *session) serveBackends() error {
	for j := range r.spec.Backends {
		r.backends = append(r.backends, r.origin.NewQueue(r.capacity(j), r.seed+uint64(j)))
		if err := r.serve(r.backendHost(j), r.backends[j]); err != nil {
			return err
		}
	}
	return nil
}

// routing returns the configuration lines that select backends for node i's listener.
func (r *session) routing(i int) []string {
	if len(r.spec.Backends) == 0 {
		return nil
	}
	var weighted, steered []string
	var distance []time.Duration
	for j, b := range r.spec.Backends {
		url := "http://" + r.at(r.backendHost(j), originPort)
		weighted = append(weighted, fmt.Sprintf("{url: %q, weight: %.0f}", url, r.capacity(j)))
		steered = append(steered, fmt.Sprintf("{url: %q, name: %s, capacity: %.0f/s}", url, b.At, r.capacity(j)))
		distance = append(distance, r.top.OneWay[i][r.top.Index(b.At)])
	}
	list := func(backends ...string) string { return "backends: [" + strings.Join(backends, ", ") + "]" }
	switch {
	case r.opt.Variant == evidence.ByCapacity, r.spec.Budget.Adapt:
		return []string{list(weighted...)}
	case r.opt.Variant == evidence.Nearest:
		return []string{list(weighted[slices.Index(distance, slices.Min(distance))])}
	}
	lines := []string{list(steered...), "steering: price"}
	if slices.ContainsFunc(r.spec.Faults, func(f scenario.Fault) bool { return f.Kind == scenario.LoseBackend }) {
		lines = append(lines, "probe: {interval: 200ms, path: "+origin.HealthPath+"}")
	}
	return lines
}

// impair calls set to degrade each of the fault's backends, and restores them when the fault ends.
func (d *activeFault) impair(ctx context.Context, set func(*origin.Queue, bool)) {
	for j, b := range d.spec.Backends {
		if slices.Contains(d.Nodes, b.At) {
			set(d.backends[j], true)
			defer set(d.backends[j], false)
		}
	}
	d.waitForEnd(ctx)
}

func (r *session) addBackends(out *evidence.Run) {
	for j, q := range r.backends {
		out.Backends = append(out.Backends, evidence.Backend{
			Name: r.spec.Backends[j].At, Capacity: r.capacity(j), Arrivals: q.Arrivals(r.record.start, scenario.Bin, int(out.Length/scenario.Bin)),
		})
	}
}
