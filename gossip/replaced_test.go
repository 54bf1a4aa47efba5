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
