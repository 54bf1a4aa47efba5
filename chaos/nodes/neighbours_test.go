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
// configuration with the given machine as the seed.
func withStaging(t *testing.T, test func(t *testing.T, cluster *virtual, file func(seed int) string)) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 4, Auto: true, Mode: history.Refuse}}, memoryDir(t)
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

func TestAClusterDoesNotMergeWithOneThatGetsADeadMembersAddress(t *testing.T) {
	withStaging(t, func(t *testing.T, cluster *virtual, _ func(int) string) {
		cluster.Kill(nodeC)
		time.Sleep(45 * time.Second) // until memberlist itself sends nothing more to c
		cluster.processes[3].Move(gossipAddress(2))
		time.Sleep(30 * time.Second)
		if a, d := statusAt(cluster, 0), statusAt(cluster, 3); a.Epoch.Fingerprint == d.Epoch.Fingerprint || !a.Ready || !d.Ready {
			t.Errorf("the clusters have merged; production says %q, and staging %q", a.Reason, d.Reason)
		}
	})
}
