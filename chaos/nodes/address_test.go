package nodes

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

func TestANodeWhoseAddressChangesRejoins(t *testing.T) {
	for name, auto := range map[string]bool{"listed": false, "auto": true} {
		t.Run(name, func(t *testing.T) {
			plan, root := &Plan{Setup: history.Setup{Nodes: 3, Auto: auto, Mode: history.Refuse, Disks: true}}, memoryDir(t)
			synctest.Test(t, func(t *testing.T) {
				cluster := newVirtual(t, plan, root, nodeLog())
				defer cluster.close()
				r := startRun(plan, cluster)
				defer r.end()
				cluster.check(r.settle(1))
				const moved = "10.0.0.99:7946"
				cluster.processes[2].Move(moved)
				time.Sleep(20 * time.Second)
				if why := r.operator.unsettled(); why != "" {
					t.Fatal(why)
				}
				for machine := range plan.Nodes {
					var s api.Status
					_, err := r.operator.call(machine, "/v1/status", nil, &s)
					cluster.check(err)
					for _, m := range s.Members {
						if !m.Live || m.Name == "c" && m.Address != moved {
							t.Errorf("%s sees %s at %s, live: %t", s.Node, m.Name, m.Address, m.Live)
						}
					}
					if len(s.Alarms) > 0 {
						t.Errorf("%s has the alarms %v", s.Node, s.Alarms)
					}
				}
			})
		})
	}
}
