package nodes

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

// withStaging runs a test on a production cluster of a, b and c, and a staging cluster of d
// with the same name and key, its own seed, and a lower limit. file returns production's
// configuration with the given machine as the seed. Machines e and f are spare.
func withStaging(t *testing.T, test func(t *testing.T, cluster *virtual, file func(seed int) string)) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 6, Auto: true, Mode: history.Refuse}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, nodeLog())
		defer cluster.close()
		text := plan.config([]string{gossipKey}, cluster.ServeBackend(http.NotFoundHandler()), true)
		file := func(seed int) string {
			return strings.Replace(text, "gossip: {", fmt.Sprintf("gossip: {seeds: [%q], ", gossipAddress(seed)), 1)
		}
		cluster.Start(3, strings.NewReplacer("founder: a", "founder: d", "limit: 100000/s", "limit: 100/s").Replace(file(3)))
		awaitWithin(t, settleMax, "staging is ready", func() bool { return statusAt(cluster, 3).Ready })
		for machine := range threeNodes.Each {
			cluster.Start(machine, file(0))
		}
		for machine := range threeNodes.Each {
			awaitWithin(t, settleMax, "production is ready", func() bool { return statusAt(cluster, machine).Ready })
		}
		test(t, cluster, file)
	})
}

func TestAMergeThatChangesALimitRaisesAnAlarm(t *testing.T) {
	withStaging(t, func(t *testing.T, cluster *virtual, file func(int) string) {
		production := statusAt(cluster, 1).Epoch.Fingerprint
		cluster.Reload(0, file(3))
		awaitWithin(t, settleMax, "the clusters merge", func() bool {
			b, d := statusAt(cluster, 1), statusAt(cluster, 3)
			return b.Ready && d.Ready && b.Epoch.Fingerprint == d.Epoch.Fingerprint
		})
		winner, loser := 3, 1
		if statusAt(cluster, 1).Epoch.Fingerprint == production {
			winner, loser = loser, winner
		}
		if words := alarmAt(cluster, loser, api.AlarmMerged); !strings.Contains(words, "budget allowance: limit 100") {
			t.Errorf("the limit of %s has changed, but its alarm is %q", history.Name(loser), words)
		}
		if words := alarmAt(cluster, winner, api.AlarmMerged); words != "" {
			t.Errorf("%s has kept its limits, but says: %s", history.Name(winner), words)
		}
	})
}

// Production goes on sending to a dead member for most of a minute. Its replacement makes production
// announce a node without a lineage, which every cluster accepts.
func TestAClusterDoesNotMergeWithOneThatGetsADeadMembersAddress(t *testing.T) {
	for name, tc := range map[string]struct {
		after   time.Duration
		newNode bool
	}{
		"a running node, at once":    {0, false},
		"a new node, at once":        {0, true},
		"a running node, after 45 s": {45 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			withStaging(t, func(t *testing.T, cluster *virtual, file func(int) string) {
				production, staging := statusAt(cluster, 0).Epoch.Fingerprint, statusAt(cluster, 3).Epoch.Fingerprint
				want := map[int]string{0: production, 1: production, 3: staging, 5: production}
				cluster.Kill(nodeC)
				time.Sleep(tc.after)
				if tc.newNode {
					cluster.addresses[4], want[4] = gossipAddress(2), staging
					cluster.Start(4, file(3))
				} else {
					cluster.processes[3].Move(gossipAddress(2))
				}
				cluster.Start(5, file(0))
				time.Sleep(20 * time.Second)
				for machine, lineage := range want {
					if s := statusAt(cluster, machine); s.Epoch.Fingerprint != lineage || !s.Ready || alarmAt(cluster, machine, api.AlarmSplit) != "" {
						t.Errorf("%s has the lineage %s, want %s; it says %q, with the alarms %v", history.Name(machine), s.Epoch.Fingerprint, lineage, s.Reason, s.Alarms)
					}
				}
			})
		})
	}
}
