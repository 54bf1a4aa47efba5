//go:build linux && frontends

package frontends

import (
	"fmt"
	"testing"
	"time"
)

func restartRefusesNothing(t *testing.T, c *cluster) string {
	var readyAt time.Time
	restart := func(m *machine, t *testing.T) {
		m.restartNode(t)
		m.awaitReady(t)
		readyAt = time.Now()
	}
	r := &run{cluster: c, faults: []fault{{2 * time.Second, amsterdam, restart}}}
	steady := r.steady(caller{machine: amsterdam, class: "paid"}, 10, 10*time.Second)
	r.play(t)
	promised := steady.where(func(req *request) bool { return c.frontend.withoutNode != fails || req.sent.After(readyAt) })
	if promised.refused() > 0 {
		t.Errorf("want no refusal: %s", steady)
	}
	if late := readyAt.Sub(steady[len(steady)-1].sent); late > 0 {
		t.Errorf("the node was ready only %s after the last request", late)
	}
	return fmt.Sprint(steady.refused())
}

// The flood spends the stored tokens first, so any that a new process creates would exceed the bound.
func boundSurvivesAReloadAndAKill(t *testing.T, c *cluster) string {
	recovered := 11 * time.Second
	if c.frontend.name == "varnish" { // two daemons compile their VCL in turn before the cache listens again
		recovered += 9 * time.Second
	}
	r := &run{cluster: c, faults: []fault{
		{2 * time.Second, newYork, (*machine).reloadFrontend},
		{5 * time.Second, newYork, (*machine).crashFrontend},
	}}
	flood := r.steady(caller{machine: newYork, class: "gold"}, c.policy.flood(), recovered+3*time.Second)
	r.play(t)
	most, _ := excess(flood, c.policy.limit)
	return fmt.Sprintf("%.0f, %s", most, wantRate(t, "afterwards, the flood", flood.since(recovered), c.policy.limit, floodPercent))
}

func deadNodeAffectsOnlyItsClients(t *testing.T, c *cluster) string {
	const quotasExpired = warmUp + 3*time.Second
	kill := func(m *machine, _ *testing.T) { m.killNode() }
	r := &run{cluster: c, faults: []fault{{warmUp, chicago, kill}}}
	r.steady(caller{machine: newYork, class: "free"}, c.policy.limit, warmUp+measured)
	pages := schedulePages(r, warmUp, measured, amsterdam, singapore, frankfurt)
	local := r.steady(caller{machine: chicago, class: "paid"}, 5, warmUp+measured)
	fallback := c.frontend.withoutNode
	r.play(t)

	local = local.since(quotasExpired)
	want := len(local)
	if fallback == fails {
		want = 0
	}
	unanswered := local.where(func(req *request) bool { return req.status == noResponse })
	if local.served() != want || len(unanswered) > 0 {
		t.Errorf("want a frontend that %s without its node: %s", fallback, local)
	}
	return fmt.Sprintf("%s, %d%%", wantWhole(t, pages), 100*local.served()/len(local))
}
