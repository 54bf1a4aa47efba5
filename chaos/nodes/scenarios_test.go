package nodes

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

const gossipKey = `"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="`

func TestANodeThatHasNotJoinedItsClusterCallsNoBillComplete(t *testing.T) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 3, Auto: true, Mode: history.Refuse}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, slog.DiscardHandler)
		defer cluster.close()
		cluster.Start(1, plan.config([]string{gossipKey}, cluster.ServeBackend(http.NotFoundHandler()), false))
		var usage api.Usage
		if _, err := (&operator{cluster: cluster}).call(1, api.UsagePath, nil, &usage); err != nil {
			t.Fatal(err)
		}
		if usage.Complete || usage.Tenants != nil && usage.Tenants.Complete {
			t.Errorf("a node without peers or configuration answers %+v", usage)
		}
	})
}

// staysExhausted exhausts a strict key in a cluster of three with "nodes: auto". It then runs the
// steps, and fails the test if any node admits the key in the next seconds.
func staysExhausted(t *testing.T, steps ...Step) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 3, Auto: true, Mode: history.Refuse, Disks: true}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, nodeLog())
		defer cluster.close()
		r, spent := startRun(plan, cluster), key{history.Strict, "k"}
		defer r.end()
		cluster.check(r.settle(1))
		for range history.Strict.Amount() {
			if q := r.clients.send(0, spent); q.Outcome != history.Admitted {
				t.Fatal(q)
			}
		}
		for _, s := range steps {
			cluster.check(r.step(s))
		}
		for i := range 100 {
			time.Sleep(50 * time.Millisecond)
			if r.clients.send(i%plan.Nodes, spent).Outcome == history.Admitted {
				t.Fatalf("the exhausted key is admitted again\n%s", r.log.result().Explain(history.Violation{At: time.Now()}))
			}
		}
	})
}

const nodeA, nodeB, nodeC history.Set = 1, 2, 4

func TestTheLastMemberKeepsStrictCountsIfItCrashesAfterTheOthersHaveLeft(t *testing.T) {
	staysExhausted(t, Step{Action: Stop, Nodes: nodeA | nodeB}, Step{Action: Kill, Nodes: nodeC}, Step{Action: Start, Nodes: nodeC})
}

func TestABillIsIncompleteFromTheDiscoveryOfAnotherClusterUntilTheMerge(t *testing.T) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 3, Auto: true, Mode: history.Regroup}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, nodeLog())
		defer cluster.close()
		r := startRun(plan, cluster)
		defer r.end()
		cluster.check(r.settle(1))
		r.stop(nodeC)
		r.cut(Step{Action: Cut, Nodes: nodeC, To: nodeA | nodeB})
		r.start(nodeC, false)
		r.awaitReady(nodeC)
		if q := r.clients.send(2, key{history.Dollars, "k"}); q.Outcome != history.Admitted {
			t.Fatal(q)
		}
		r.cut(Step{Action: Heal, Nodes: nodeC, To: nodeA | nodeB})
		discovered := false
		for deadline := time.Now().Add(settleMax); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
			var bill api.Usage
			_, err := r.operator.call(0, api.UsagePath, nil, &bill)
			cluster.check(err)
			switch {
			case !bill.Complete:
				discovered = discovered || strings.Contains(strings.Join(bill.Gaps, " "), "c runs in a separate cluster")
			case len(bill.Lines) == 0 && discovered:
				t.Fatal("the bill is complete again, but lacks the other cluster's call")
			case len(bill.Lines) > 0 && !discovered:
				t.Fatal("no bill named the other cluster before the merge")
			case len(bill.Lines) > 0:
				return
			}
		}
		t.Error("the bill has not become complete")
	})
}
