//go:build slow

package nodes

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

func TestABillIsIncompleteAfterAllPodsCrashWithTheirFirstCall(t *testing.T) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 3, Mode: history.Witness}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, slog.DiscardHandler)
		defer cluster.close()
		o := &operator{cluster: cluster, log: &recorder{}, setup: plan.Setup}
		clients := newClients(plan, o)
		start := func() {
			for machine := range plan.All().Each {
				cluster.Start(machine, plan.config([]string{gossipKey}, cluster.ServeBackend(provider{o.log}), false))
			}
			if why := o.awaitSettled(); why != "" {
				t.Fatal(why)
			}
		}
		start()
		clients.send(0, key{history.Plain, "k"})
		time.Sleep(3 * time.Second) // time for the witness to record that state exists; it stores no bill
		if r := clients.send(0, key{history.Dollars, "k"}); r.Outcome != history.Admitted {
			t.Fatal(r)
		}
		cluster.Kill(plan.All())
		start()
		o.readBill(0)
		if bill := o.log.result().Bills[0]; bill.Complete {
			t.Errorf("the bill is complete with %d of 1 calls", bill.Calls)
		}
	})
}

func TestTheLastMemberDoesNotCountFromZeroAfterLosingItsDisk(t *testing.T) {
	staysExhausted(t, Step{Action: RotateKey}, Step{Action: Stop, Nodes: nodeA | nodeB}, Step{Action: Kill, Nodes: nodeC},
		Step{Action: LoseDisk, Nodes: nodeC}, Step{Action: Start, Nodes: nodeA | nodeB | nodeC})
}

func TestADeployWithoutDisksJustAfterAMonthHasEndedKeepsItsUsage(t *testing.T) {
	plan := &Plan{Setup: history.Setup{Nodes: 3, Mode: history.Refuse}, MonthEndsIn: 15 * time.Second, Steps: []Step{{Action: Settle, Wait: 11 * time.Second}}}
	for machine := range plan.All().Each {
		node := history.One(machine)
		plan.Steps = append(plan.Steps, Step{Action: Stop, Nodes: node}, Step{Action: Start, Nodes: node}, Step{Action: AwaitReady, Nodes: node})
	}
	plan.Steps = append(plan.Steps, Step{Action: Settle})
	h := runVirtual(t, plan)
	check(t, plan, h)
	if !slices.ContainsFunc(h.Exports, func(x history.Export) bool { return x.Month.Month() != x.Sent.UTC().Month() && x.AtLeast > 0 }) {
		t.Error("no export has usage of last month")
	}
}
