//go:build linux && frontends

package frontends

import (
	"fmt"
	"math"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// The bursts fit the limit and the flood does not, so that no constant prediction passes.
func shadowPredictsEnforcement(t *testing.T, enforcing *cluster) string {
	shadow := &cluster{deployment: enforcing.deployment, policy: enforcing.policy, owner: t}
	shadow.policy.shadow = true
	defer shadow.close()
	shadow.start(t)

	limit := enforcing.policy.limit
	bursts := compareWithShadow(t, enforcing, shadow, func(r *run) {
		for due := time.Duration(0); due <= measured; due += 2 * time.Second {
			r.atOnce(caller{machine: amsterdam}, limit/2, due)
		}
	})
	flood := compareWithShadow(t, enforcing, shadow, func(r *run) { r.steady(caller{machine: amsterdam}, 2*limit, measured) })
	return bursts + ", " + flood
}

// compareWithShadow sends the same traffic to both clusters. It returns by how many percentage points
// the predicted refusals differ from the real ones.
func compareWithShadow(t *testing.T, enforcing, shadow *cluster, schedule func(*run)) string {
	const pointsMax = 3
	enforced, observed := &run{cluster: enforcing}, &run{cluster: shadow}
	schedule(enforced)
	schedule(observed)
	before := predictedRefusals(t, shadow)
	var playing sync.WaitGroup
	playing.Go(func() { enforced.play(t) })
	playing.Go(func() { observed.play(t) })
	playing.Wait()
	// A count can follow its request by the longest wait for tokens, and by a proxy's next report.
	rig.Sleep(t.Context(), 2*time.Second)
	predicted := predictedRefusals(t, shadow) - before

	if observed.requests.refused() > 0 {
		t.Errorf("shadow mode must refuse nothing: %s", observed.requests)
	}
	refused := enforced.requests.refused()
	points := 100 * math.Abs(predicted-float64(refused)) / float64(len(enforced.requests))
	if points > pointsMax {
		t.Errorf("shadow mode predicted %.0f refusals, and enforcement made %d: %s", predicted, refused, enforced.requests)
	}
	return fmt.Sprintf("%.1f", points)
}

// predictedRefusals returns the nodes' count of refusals.
func predictedRefusals(t *testing.T, c *cluster) (sum float64) {
	for _, m := range c.machines {
		_, page := m.call(http.MethodGet, adminAddress+"/metrics", nil, "")
		refused, found := rig.Metrics(page).Sum("budget_class_refused_units_total")
		if !found {
			t.Errorf("%s has no count of refusals", m.node.Name())
		}
		sum += refused
	}
	return sum
}
