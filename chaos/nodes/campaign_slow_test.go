//go:build slow

package nodes

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/chaos/nodes/history"
)

func TestDeploysScalingAndPausesEndWithNoAlarmAndExactInvoices(t *testing.T) {
	plan := GenerateRoutine(*from, *routine)
	h := runVirtual(t, plan)
	t.Logf("%v of virtual time, %d requests", h.Events[len(h.Events)-1].At.Sub(h.Events[0].At), len(h.Requests))
	check(t, plan, h)
	// The clients have stopped before the last export, so their own count is known.
	told := map[key]float64{}
	for _, r := range h.Requests {
		if r.Outcome == history.Admitted {
			told[key{r.Limit, r.Key}]++
		}
	}
	for _, hold := range h.Holds {
		if hold.Outcome == history.Admitted {
			told[key{history.Held, hold.Key}] += history.HoldCost
		}
	}
	exported, total := map[key]history.Export{}, 0.0
	for _, x := range h.Exports {
		exported[key{x.Limit, x.Key}] = x
	}
	for k, x := range exported {
		total += x.AtLeast
		if !x.Exact || x.AtLeast != told[k] {
			t.Errorf("%s %s: clients count %g, and the export has %g, exact: %t %s", k.limit, k.name, told[k], x.AtLeast, x.Exact, x.Note)
		}
	}
	if slices.ContainsFunc(h.Losses, func(l history.Loss) bool { return l.Lasting }) || !h.Bills[len(h.Bills)-1].Complete || total == 0 {
		t.Errorf("the run ends with the losses %v, the bill %+v, and %g exported", h.Losses, h.Bills[len(h.Bills)-1], total)
	}
	t.Logf("%g exported for %d keys", total, len(exported))
}
