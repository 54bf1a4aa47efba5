//go:build linux && frontends

package frontends

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// An upgrade of the node leaves a proxy's snippet and Lua module as the last release wrote them.
func TestReleasedSnippetsWorkWithThisNode(t *testing.T) {
	released := fleet.Released(t)
	shared := newComputer(t)
	for _, f := range frontends() {
		if !slices.Contains([]string{"nginx-4", "haproxy-4", "caddy", "traefik", "envoy", "varnish", "trafficserver"}, f.name) {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			checkReleased(t, deployment{computer: shared, distance: distances()[0], frontend: f, generator: released})
		})
	}
}

func checkReleased(t *testing.T, d deployment) {
	const paidRate = 10
	c := &cluster{deployment: d, policy: policy{limit: halfLimit, classes: paidAndFree}, owner: t}
	defer c.close()
	c.start(t)

	// The runs are separate, because quotas may refuse some steady requests beside a flood.
	calm, flood := &run{cluster: c}, &run{cluster: c}
	var paid [machines]traffic
	for i := range machines {
		paid[i] = calm.steady(caller{machine: i, class: "paid"}, paidRate, warmUp+measured)
		// If only one proxy did not limit its flood, that would break the bound.
		flood.steady(caller{machine: i, class: "free"}, c.policy.limit/2, warmUp+measured)
	}
	calm.play(t)
	flood.play(t)
	t.Log(wantRate(t, "the flood", flood.requests.since(warmUp), c.policy.limit, floodPercent), "of the limit was used")
	for i := range machines {
		wantRate(t, "steady traffic", paid[i].since(warmUp), paidRate, servedPercent)
	}
}
