package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

// idleBy waits until the node's status reports idle capacity with an explanation that has the given
// prefix.
func (l *testNode) idleBy(message string) (found api.Idle) {
	l.t.Helper()
	eventually(l.t, l.name+" says "+message, func() bool {
		return slices.ContainsFunc(l.status().Budgets[0].Idle, func(x api.Idle) bool {
			found = x
			return strings.HasPrefix(x.Words, message)
		})
	})
	return found
}

func TestEveryViewReportsADeadNodesIdleCapacityAlike(t *testing.T) {
	t.Parallel()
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
	a.idleBy("1,000/s idle: c is delaying a change")
	a.change(api.ChangeRequest{Forget: []string{"c"}})
	eventually(t, "the command has helped", noneIdle)
}

func TestIdleCapacityIsAttributedToItsCause(t *testing.T) {
	t.Parallel()
	a := begin(t, setup{name: "a", dir: t.TempDir()})
	if got := a.idleBy("2,000/s out of reach: b, c are missing").Fix; !strings.Contains(got, "Half of the nodes or more cannot be removed") {
		t.Errorf("the advice is %q", got)
	}
	b := begin(t, setup{name: "b", dir: t.TempDir(), seed: a.node.gossip.Addr()})
	eventually(t, "only c is missing", func() bool { return a.status().Budgets[0].IdleRate() == 1000 })
	if err := b.node.Freeze(true); err != nil {
		t.Fatal(err)
	}
	a.idleBy("1,000/s not shared: b is running, but sharing nothing")
	b.end()
	a.idleBy("1,000/s idle: b is stopped")
}

func TestAStartingNodeBlamesNoPeer(t *testing.T) {
	t.Parallel()
	s := setup{name: "a", dir: t.TempDir()}
	a := beginText(t, s, strings.Replace(s.yaml(), "term: 1s", "term: 60s", 1))
	a.idleBy("1,000/s idle: a is starting")
	if got := a.status().Budgets[0].Idle; len(got) != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestANonMemberReportsNoChange(t *testing.T) {
	t.Parallel()
	nodes := cluster(t)
	nodes[0].change(api.ChangeRequest{Name: "f.yaml", File: budgetFile(1500, 60)})
	awaitLimitEverywhere(t, nodes, 1500)
	d := begin(t, setup{name: "d", existing: true, roster: []string{"a", "d"}, seed: nodes[0].node.gossip.Addr()})
	eventually(t, "d knows what is in force, and that nothing is under way", func() bool {
		s := d.status()
		if strings.HasSuffix(s.Change, " ") {
			t.Fatalf("half a sentence: %q", s.Change)
		}
		return !s.Provisional && s.Change == ""
	})
}

func TestStatusSaysWhatIsAdmittedAndRefusedHereAndElsewhere(t *testing.T) {
	t.Parallel()
	nodes := cluster(t)
	busy := nodes[0].node
	eventually(t, "all nodes see the limit admitted, and more refused", func() bool {
		for range 1000 {
			busy.inForce.Load().budgets[0].Limiter.Decide(busy.clock.Now(), 1, 1)
		}
		return !slices.ContainsFunc(nodes, func(l *testNode) bool {
			b := l.status().Budgets[0]
			return b.SumAdmitted < 2700 || b.SumAdmitted > 3300 || b.SumRefused < 3000
		})
	})
}
