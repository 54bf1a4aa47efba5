package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestANodeDropsTrafficForTheFormerHolderOfItsAddress(t *testing.T) {
	a, b := expressPair(t)
	holder, _ := a.peers.nodeOf("b")
	former := copyNode(holder)
	former.Name = "former"
	a.peers.joined(former, a.Fingerprint(), time.Now())

	for _, to := range []*memberlist.Node{former, holder} {
		if got, want := a.contactMember(to.Name, to.Address()), to == holder; got != want {
			t.Errorf("a push/pull with %s succeeds: %t, want %t", to.Name, got, want)
		}
	}
	for name, send := range map[string]func(*memberlist.Node, []byte) error{"memberlist": a.ml.Load().SendBestEffort, "the shortcut": a.shortcut.send} {
		for _, to := range []*memberlist.Node{former, holder} {
			if err := send(to, a.encodeFrame(kindUnicast, []byte(to.Name))); err != nil {
				t.Fatal(err)
			}
		}
		if m := within(t, b.Inbox(), "a datagram of "+name); string(m.Packet) != holder.Name {
			t.Errorf("b has accepted what %s sent to %s", name, m.Packet)
		}
	}
}

// Both clusters have the same label, key and fingerprint, so only the tag keeps them apart.
func TestANodeOfAnotherClusterAtADeadMembersAddressStaysApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6)
		for i := range 3 {
			c.start(i, func(cfg *Config) { cfg.Seeds = []string{addrOf(0)} })
		}
		c.within(15*time.Second, "all see all", c.see(2))
		c.kill(2)
		stranger := c.start(2, func(cfg *Config) { cfg.Name, cfg.Seeds = "stranger", nil })
		c.tick(10, 1)
		time.Sleep(time.Minute)
		if got := stranger.Members(); len(got) > 0 || stranger.newest(nameOf(0))[1] != 0 {
			t.Errorf("the stranger has the members %+v, and the row %v", got, stranger.newest(nameOf(0)))
		}
		dropped := func(n *node) float64 { return counter(n.metrics.dropped.WithLabelValues(reasonReceiver)) }
		if dropped(stranger) == 0 || dropped(c.nodes[0]) != 0 {
			t.Errorf("the stranger has dropped %v messages, and a member %v", dropped(stranger), dropped(c.nodes[0]))
		}
		c.stop()
	})
}

// An outdated peer could not read the tag. It may run at any address that the peer has not announced.
func TestOnlyTrafficToAProcessThatAcceptsTagsIsTagged(t *testing.T) {
	process := func(name string, host byte, accepts bool) *memberlist.Node {
		n := alive(name, 42)
		n.Addr, n.Port = []byte{10, 0, 0, host}, 7946
		if !accepts {
			n.Meta[metaBytes] >>= 1
		}
		return n
	}
	g := offlineGossip(t)
	older, upgraded, newer := process("a", 1, false), process("a", 2, true), process("b", 3, true)
	g.peers.joined(older, 42, time.Now())
	g.peers.joined(newer, 42, time.Now())
	g.peers.replace(upgraded, time.Now())
	for to, want := range map[*memberlist.Node]bool{
		older: false, upgraded: true, newer: true, process("b", 4, true): false, process("unknown", 5, true): false,
	} {
		if got := g.shortcut.names.applies(to.FullAddress()); got != want {
			t.Errorf("traffic to %+v is tagged: %v", to.FullAddress(), got)
		}
	}
}

func TestAMemberWithASlashInItsNameCanBeContacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6)
		c.start(0, nil)
		c.start(1, func(cfg *Config) { cfg.Name = "zone/host" })
		c.within(15*time.Second, "both see each other", c.see(1))
		if !c.nodes[0].contactMember("zone/host", addrOf(1)) {
			t.Error("the push/pull has failed")
		}
		c.stop()
	})
}

// A push/pull with an outdated peer has no tag, so only a ping shows who has the address now.
func TestALostOutdatedMemberIsNotSoughtAtAStranger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6)
		member := c.start(0, func(cfg *Config) { cfg.Seeds = nil })
		c.start(1, nil)
		c.within(15*time.Second, "both see each other", c.see(1))
		c.kill(1)
		time.Sleep(2 * time.Minute) // until memberlist has stopped sending to the address
		member.peers.mu.Lock()
		lost := member.peers.byName[nameOf(1)]
		lost.node = copyNode(lost.node)
		lost.node.Meta = lost.node.Meta[:metaBytes]
		member.peers.mu.Unlock()

		stranger := c.start(1, func(cfg *Config) { cfg.Name, cfg.Seeds = "stranger", nil })
		time.Sleep(2 * time.Minute)
		if got := stranger.Members(); len(got) > 0 {
			t.Errorf("the stranger has the members %+v", got)
		}
		c.stop()
	})
}
