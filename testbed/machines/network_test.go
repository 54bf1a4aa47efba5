//go:build linux && machines

package machines

import (
	"fmt"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// onlyReplies is a stateful firewall on the gossip port.
const onlyReplies = "ct state established,related accept ; meta l4proto { tcp, udp } th dport 7946 drop"

// withEachRoster runs a test with a list of nodes and with nodes: auto. It passes the flags for subak init.
func withEachRoster(t *testing.T, test func(t *testing.T, flags []string)) {
	t.Parallel()
	for name, flags := range map[string][]string{"listed": nil, "auto": {"--auto"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, flags)
		})
	}
}

func TestANodeWhoseAddressChangesRejoins(t *testing.T) {
	withEachRoster(t, func(t *testing.T, flags []string) {
		s := newSite(t, 4)
		nodes, c := s.machines[:3], s.machines[2]
		s.init(nodes, flags...)
		c.node.Without("--gossip-advertise")
		s.bootstrap(nodes)
		s.origin.checkSum(3)
		s.offer(c)
		c.takeAddressOf(s.machines[3])
		time.Sleep(30 * time.Second)
		s.origin.expect(whole, "30 s after the change")
		for _, m := range nodes {
			m.expectNot(m.awaitStatus(0, "3 of 3 nodes live"), "ALARM")
		}
	})
}

func TestAConfiguredAddressThatLeavesTheMachineRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	s := newSite(t, 4)
	nodes, c := s.machines[:3], s.machines[2]
	s.init(nodes)
	s.bootstrap(nodes)
	s.origin.checkSum(3)
	s.offer(nodes...)
	c.takeAddressOf(s.machines[3])
	first := c.awaitStatus(30*time.Second, "ALARM")
	t.Log(first, c.readyz(), nodes[0].status())
	c.await(0, func() string { return first }, "no longer has the address "+c.host.V4.String(), "gossip.advertise")

	c.node.Stop(time.Minute)
	c.node.Without("--gossip-advertise")
	c.start()
	for _, m := range nodes {
		m.awaitStatus(30*time.Second, "ready     yes", "3 of 3 nodes live")
	}
	s.origin.expect(whole, "after the fix")
}

func TestANodeWithTwoAddressesAdvertisesTheOneThatReachesItsSeeds(t *testing.T) {
	withEachRoster(t, func(t *testing.T, flags []string) {
		s := newSite(t, 3)
		s.init(s.machines, flags...)
		for i, m := range s.machines {
			m.administer("ip", fmt.Sprintf("address add 10.1.0.%d/24 dev lo", i+1)) // it is listed first
			m.node.Without("--gossip-advertise")
			m.start()
		}
		s.origin.checkSum(3)
		s.offer(s.machines[2])
		time.Sleep(20 * time.Second)
		s.origin.expect(whole, "20 s after the start")
		for _, m := range s.machines {
			m.expectNot(m.awaitStatus(0, "3 of 3 nodes live"), "ALARM")
		}
	})
}

func TestBlockedTCPRaisesAnAlarmAndNoNodeSuggestsABootstrap(t *testing.T) {
	t.Parallel()
	const fix = "open the gossip port for TCP"
	s := newSite(t, 3)
	a, c := s.machines[0], s.machines[2]
	s.init(s.machines, "--auto")
	s.bootstrap(s.machines)
	s.origin.checkSum(3)
	s.offer(s.machines...)
	for _, m := range s.machines {
		m.filter("tcp dport 7946 drop")
	}
	t.Log(a.awaitStatus(90*time.Second, "ALARM", fix))
	s.origin.expect(whole, "without TCP")

	c.replaceNode()
	c.awaitCause(fix)
	for _, m := range s.machines {
		m.removeFirewall()
	}
	c.awaitStatus(time.Minute, "ready     yes", "3 of 3 nodes live")
}

func TestANewNodeNamesAFirewallThatAdmitsOnlyReplies(t *testing.T) {
	withEachRoster(t, func(t *testing.T, flags []string) {
		s := newSite(t, 3)
		a, c := s.machines[0], s.machines[2]
		s.init(s.machines, flags...)
		s.bootstrap(s.machines)
		s.origin.checkSum(3)
		s.offer(s.machines...)
		c.filter(onlyReplies)
		c.replaceNode()
		c.awaitCause("open " + c.gossip() + " for incoming")
		t.Log(a.status())
		c.removeFirewall()
		c.awaitStatus(time.Minute, "ready     yes", "3 of 3 nodes live")
	})
}

// awaitCause waits until the status of a new node has the text. It must never suggest a second cluster.
func (m *machine) awaitCause(text string) {
	t := m.site.t
	t.Helper()
	start, before := time.Now(), ""
	t.Log(m.await(45*time.Second, func() string {
		if reason := m.readyz(); reason != before {
			t.Logf("after %.0f s, /readyz says: %s", time.Since(start).Seconds(), reason)
			before = reason
		}
		status := m.status()
		m.expectNot(status, "--bootstrap")
		return status
	}, text))
	m.expectNot(m.log(), "--bootstrap")
}

func TestANodeBehindANATOutlivesItsMappings(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	c := s.machines[2]
	c.administer("nft", "table ip nat { chain out { type nat hook postrouting priority 100 ; udp dport 7946 masquerade to :40000-50000 random ; } ; }")
	s.init(s.machines, "--auto", "--each", "100k/month")
	s.bootstrap(s.machines)
	s.origin.checkSum(3)
	s.offer(c)
	// Each time, the node's packets get new source ports, and packets to the old ones are lost.
	expire := func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }
	for range 3 {
		s.must(c.host.Do(expire))
		s.origin.expect(95, "after the mappings have expired")
	}
	c.expectNot(c.status(), "ALARM")

	c.filter(onlyReplies) // the forwarding of the gossip port expires too
	s.must(c.host.Do(expire))
	t.Log(c.awaitStatus(90*time.Second, "ALARM At c: this node reaches its seeds", "open "+c.gossip()+" for incoming"))
	s.offer(s.machines[0])
	time.Sleep(5 * time.Second)
	s.origin.expect(whole*2/3, "without the forwarding")
}
