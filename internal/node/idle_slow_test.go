//go:build slow

package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

func TestEveryViewReportsADeadNodesIdleCapacityAlike(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		began := time.Now()
		nodes := cluster(t)
		a, c := nodes[0], nodes[2]
		noneIdle := func() bool { sum, n := metric(t, a, "budget_idle_rate"); return sum == 0 && n == 1 }
		eventually(t, "nothing is idle", noneIdle)

		wake := make(chan struct{})
		defer close(wake)
		c.node.calls <- func(loop.Turn) { <-wake } // block the loop, so that the node goes silent without leaving
		var idle api.Idle
		// The status suggests a different fix as long as b's gossip is delayed too.
		eventually(t, "the fix is the command", func() bool {
			idle = a.idleBy("1,000/s out of reach: c is unreachable since ")
			return strings.HasSuffix(idle.Fix, "subak forget c")
		})
		if idle.Since.Before(began) || time.Since(idle.Since) < 500*time.Millisecond {
			t.Errorf("got %+v, want the time of its last row", idle)
		}
		eventually(t, "explain and the metrics say the same", func() bool {
			a.node.inForce.Load().budgets[0].Limiter.Decide(a.node.clock.Now(), 1, 400)
			e, err := a.node.Explain("origin", "low", "")
			sum, _ := metric(t, a, "budget_idle_rate", "budget=origin")
			since, _ := metric(t, a, "budget_idle_since_timestamp_seconds", "nodes=c", "cause=down", "words="+idle.Words, "fix="+idle.Fix)
			return err == nil && e.Demand > e.Target && !strings.Contains(strings.Join(e.Words, " "), "whole budget") &&
				slices.Contains(e.Words, idle.Words+". "+idle.Fix) && sum == 1000 && int64(since) == idle.Since.Unix()
		})

		a.change(api.ChangeRequest{Name: "f.yaml", File: budgetFile(6000, 60)})
		a.idleBy("2,000/s out of reach: c is unreachable")
		eventually(t, "a and b have their parts of the new limit", func() bool { return a.status().Budgets[0].IdleRate() == 2000 })
		a.change(api.ChangeRequest{Name: "f.yaml", File: "nodes: [{name: a, weight: 2}, {name: b, weight: 1}, {name: c, weight: 1}]\n"})
		eventually(t, "the change is postponed, and costs nothing", func() bool {
			s := a.status()
			return strings.HasSuffix(s.Change, "subak forget c") && s.Budgets[0].IdleRate() == 2000
		})
		a.change(api.ChangeRequest{Forget: []string{"c"}})
		eventually(t, "the command has helped", noneIdle)
	})
}

func TestANodeThatFailsDuringAChangeOfWeightsIsNamedForTheIdleCapacity(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := newDeployment(t).nodes
		wake := make(chan struct{})
		defer close(wake)
		nodes[2].node.calls <- func(loop.Turn) { <-wake }
		nodes[0].change(api.ChangeRequest{Name: "f.yaml", File: "nodes: [{name: a, weight: 2}, {name: b, weight: 1}, {name: c, weight: 1}]\n"})
		nodes[0].idleBy("500/s idle: c is delaying a change")
	})
}
