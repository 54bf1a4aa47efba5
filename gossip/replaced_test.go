package gossip

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// listening returns a condition that holds when want nodes send their traffic for name to addr.
func (c *cluster) listening(name, addr string, want int) func() bool {
	return func() bool {
		got := 0
		for _, n := range c.nodes {
			if n == nil || n.cfg.Name == name {
				continue
			}
			if to, ok := n.peers.find(name); ok && to.node.Address() == addr {
				got++
			}
		}
		return got == want
	}
}

func TestANodeThatDiedAndComesBackElsewhereGetsRowsWithinSeconds(t *testing.T) {
	for _, profile := range []Profile{Local, LAN, WAN} {
		t.Run(profile.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const size = 7
				c := newCluster(t, 5)
				for i := range size {
					c.start(i, func(cfg *Config) { cfg.Profile = profile })
				}
				c.within(time.Minute, "all see all", c.see(size-1))
				c.kill(4)
				c.start(size, func(cfg *Config) { cfg.Name, cfg.Profile = nameOf(4), profile })
				took := c.within(6*time.Second, "everybody speaks to the new one", c.listening(nameOf(4), addrOf(size), size-1))
				t.Logf("%v after %v", profile, took)

				// Rows must keep going to the new address while memberlist removes the old node and
				// accepts the new one.
				for range 120 {
					time.Sleep(time.Second)
					if !c.listening(nameOf(4), addrOf(size), size-1)() {
						t.Fatalf("%v: lost again", profile)
					}
				}
				for i, n := range c.nodes[:4] {
					if m, _ := n.member(nameOf(4)); m.State != Alive || m.Addr != addrOf(size) || n.ml.Load().NumMembers() != size {
						t.Errorf("node %d sees %+v and %d members", i, m, n.ml.Load().NumMembers())
					}
				}
				c.stop()
			})
		})
	}
}

func TestASecondProcessOfANameDoesNotTakeTheRowsOfTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6)
		c.startAll(4)
		c.within(15*time.Second, "all see all", c.see(3))
		c.start(4, func(cfg *Config) { cfg.Name = nameOf(3) })
		c.within(30*time.Second, "the conflict is noticed", func() bool { return len(c.nodes[0].Conflicts()) == 1 })
		for range 60 {
			time.Sleep(time.Second)
			if !c.listening(nameOf(3), addrOf(3), 3)() {
				t.Fatal("somebody sends the rows elsewhere")
			}
		}
		c.stop()
	})
}

func TestASuccessorThatStopsAnsweringIsGivenUp(t *testing.T) {
	table, now := newPeerTable(42), time.Now()
	node := func(addr byte) *target {
		n := alive("a", 42)
		n.Addr, n.Port = []byte{10, 0, 0, addr}, 7946
		return &target{node: n}
	}
	table.joined(node(1).node, 42, now)
	if !table.replace(node(2).node, now) || table.replace(node(2).node, now) {
		t.Error("only the first of two counts as a change")
	}
	at := func() string { to, ok := table.find("a"); return fmt.Sprint(ok, " ", to.node.Addr) }
	if got := at(); got != "true 10.0.0.2" {
		t.Errorf("rows go to %s, want the successor", got)
	}
	for range suspectAfter {
		table.pinged("a", 0, false)
	}
	table.expire(now)
	if got := at(); got != "true 10.0.0.1" {
		t.Errorf("rows go to %s, want where memberlist holds it", got)
	}
}

// A node that replaces a dead node of the same name must get rows whenever it starts, although
// memberlist reports the name conflict only while the old node still counts as alive.
func TestAReplacementIsFoundWheneverItStarts(t *testing.T) {
	for _, profile := range []Profile{Local, LAN, WAN} {
		for _, after := range []time.Duration{3 * time.Second, 8 * time.Second, 20 * time.Second, 45 * time.Second} {
			t.Run(fmt.Sprint(profile, " ", after), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					const size = 5
					c := newCluster(t, 7)
					defer c.stop()
					for i := range size {
						c.start(i, func(cfg *Config) { cfg.Profile = profile })
					}
					c.within(time.Minute, "all see all", c.see(size-1))
					c.kill(4)
					c.net.setRule(func(_, dst string) link { return link{cut: dst == addrOf(4)} }) // the old node's machine is gone
					time.Sleep(after)
					c.start(size, func(cfg *Config) {
						cfg.Name = nameOf(4)
						cfg.Profile = profile
						cfg.Fingerprint = 0
						cfg.Seeds = []string{addrOf(4), addrOf(0), addrOf(4)}
					})
					c.within(5*time.Second, "everybody speaks to the new one", c.listening(nameOf(4), addrOf(size), size-1))
				})
			})
		}
	}
}
