package nodes

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// The smaller side has most of the first eight addresses of the name.
func TestTheSmallerSideOfElevenNodesBehindOneNameDoesNotRegroup(t *testing.T) {
	const nodes, smaller = 11, 5
	plan, root := &Plan{Setup: history.Setup{Nodes: nodes, Auto: true, Mode: history.Regroup}, SeedsByName: true}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, nodeLog())
		defer cluster.close()
		file := plan.config([]string{gossipKey}, cluster.ServeBackend(http.NotFoundHandler()), false)
		for machine := range nodes {
			cluster.Start(machine, file)
			defer cluster.processes[machine].Kill() // a history.Set is too small for all machines
		}
		for machine := range nodes {
			awaitWithin(t, settleMax, history.Name(machine)+" is ready", func() bool { return statusAt(cluster, machine).Ready })
		}
		lineage := statusAt(cluster, 0).Epoch.Fingerprint
		for a := range smaller {
			for b := smaller; b < nodes; b++ {
				cluster.Cut(a, b, true)
				cluster.Cut(b, a, true)
			}
		}
		time.Sleep(12 * time.Second)
		for machine := range nodes {
			if s := statusAt(cluster, machine); s.Epoch.Fingerprint != lineage {
				t.Errorf("%s has left the cluster for one with a second limit: %s", history.Name(machine), s.Reason)
			}
		}
	})
}

func statusAt(cluster *virtual, machine int) (s status) {
	cluster.t.Helper()
	_, err := (&operator{cluster: cluster}).call(machine, "/v1/status", nil, &s)
	cluster.check(err)
	return s
}

// awaitWithin fails the test unless the condition holds within the limit.
func awaitWithin(t *testing.T, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(limit); !holds(); time.Sleep(pollEvery) {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", limit, what)
		}
	}
}
