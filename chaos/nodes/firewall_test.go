package nodes

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/model/api"
)

// firewall blocks protocols on the way to the gossip ports of some machines.
type firewall struct {
	from, to history.Set
	udp, tcp bool
}

func (f firewall) install(n *network) {
	has := func(machines history.Set, address string) bool {
		return slices.ContainsFunc(slices.Collect(machines.Each), func(m int) bool { return gossipAddress(m) == address })
	}
	n.SetLinks(func(from, to string) memnet.Link {
		blocked := has(f.from, from) && has(f.to, to)
		return memnet.Link{Delay: latency, InstantStreams: true, NoDatagrams: blocked && f.udp, NoDials: blocked && f.tcp}
	})
}

const threeNodes = nodeA | nodeB | nodeC

// withThreeNodes runs a test on a settled cluster with "nodes: auto" and no disks.
func withThreeNodes(t *testing.T, mode history.Mode, test func(*testing.T, *virtual, *run)) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 3, Auto: true, Mode: mode}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, nodeLog())
		defer cluster.close()
		r := startRun(plan, cluster)
		defer r.end()
		cluster.check(r.settle(1))
		test(t, cluster, r)
	})
}

func networkAlarm(cluster *virtual, machine int) string {
	return alarmAt(cluster, machine, api.AlarmNetwork)
}

// alarmAt returns the words of a node's alarm of the given kind, or "".
func alarmAt(cluster *virtual, machine int, kind api.AlarmKind) string {
	for _, a := range statusAt(cluster, machine).Alarms {
		if a.Kind == kind {
			return a.Words
		}
	}
	return ""
}

func TestBlockedTCPRaisesAnAlarmBeforeAnyNodeRestarts(t *testing.T) {
	for _, tc := range []struct {
		name     string
		firewall firewall
		want     string
	}{
		{"everywhere", firewall{from: threeNodes, to: threeNodes, tcp: true}, "answer by UDP, but not by TCP"},
		{"into one node", firewall{from: threeNodes, to: nodeC, tcp: true}, "open 10.0.0.3:7946 for incoming TCP"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withThreeNodes(t, history.Refuse, func(t *testing.T, cluster *virtual, _ *run) {
				tc.firewall.install(cluster.net)
				awaitWithin(t, 90*time.Second, "c names the cause", func() bool { return strings.Contains(networkAlarm(cluster, 2), tc.want) })
				for machine := range (threeNodes &^ tc.firewall.to).Each {
					if words := networkAlarm(cluster, machine); words != "" {
						t.Errorf("%s has no fault, but says: %s", history.Name(machine), words)
					}
				}
				firewall{}.install(cluster.net)
				awaitWithin(t, 30*time.Second, "the alarm ends", func() bool { return networkAlarm(cluster, 2) == "" })
			})
		})
	}
}

func TestANewNodeNamesTheFirewallAndNeverSuggestsABootstrap(t *testing.T) {
	for _, tc := range []struct {
		name     string
		firewall firewall
		want     string
	}{
		{"no TCP", firewall{from: threeNodes, to: threeNodes, tcp: true}, "fix: open the gossip port for TCP"},
		{"nothing comes in", firewall{from: threeNodes, to: nodeC, udp: true, tcp: true}, "fix: open 10.0.0.3:7946 for incoming UDP and TCP"},
		{"no UDP comes in", firewall{from: threeNodes, to: nodeC, udp: true}, "fix: open 10.0.0.3:7946 for incoming UDP,"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withThreeNodes(t, history.Refuse, func(t *testing.T, cluster *virtual, r *run) {
				r.stop(nodeC)
				tc.firewall.install(cluster.net)
				r.start(nodeC, false)
				awaitWithin(t, 20*time.Second, "c names the cause", func() bool {
					reason := statusAt(cluster, 2).Reason
					if strings.Contains(reason, "--bootstrap") {
						t.Fatal(reason)
					}
					return strings.Contains(reason, tc.want)
				})
				firewall{}.install(cluster.net)
				awaitWithin(t, settleMax, "c is ready", func() bool { return statusAt(cluster, 2).Ready })
			})
		})
	}
}

func TestDeadPeersAreNoFaultOfTheNetwork(t *testing.T) {
	withThreeNodes(t, history.Refuse, func(t *testing.T, cluster *virtual, r *run) {
		r.kill(nodeA)
		r.pause(nodeB, true)
		for range 60 {
			time.Sleep(time.Second)
			if words := networkAlarm(cluster, 2); words != "" {
				t.Fatal(words)
			}
		}
		r.kill(nodeB | nodeC)
		r.start(nodeC, false)
		awaitWithin(t, 10*time.Second, "c says how to start a cluster whose nodes are all gone", func() bool {
			reason := statusAt(cluster, 2).Reason
			return strings.Contains(reason, "--bootstrap") && strings.Contains(reason, "nothing listens there")
		})
	})
}

func TestANewNodeBehindAFirewallDoesNotRegroupWhileItsSeedsRun(t *testing.T) {
	for name, f := range map[string]firewall{
		"no TCP":           {from: threeNodes, to: threeNodes, tcp: true},
		"nothing comes in": {from: threeNodes, to: nodeC, udp: true, tcp: true},
	} {
		t.Run(name, func(t *testing.T) {
			withThreeNodes(t, history.Regroup, func(t *testing.T, cluster *virtual, r *run) {
				r.stop(nodeC)
				f.install(cluster.net)
				r.start(nodeC, false)
				time.Sleep(30 * time.Second)
				if s := statusAt(cluster, 2); s.Ready {
					t.Fatalf("c serves with a second limit: %s", s.Reason)
				}
				r.kill(nodeA | nodeB)
				awaitWithin(t, settleMax, "c regroups once its seeds are gone", func() bool { return statusAt(cluster, 2).Ready })
			})
		})
	}
}
