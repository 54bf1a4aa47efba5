package gossip

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusedPeerIsListedWithReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 10)
		c.start(0, nil)
		c.start(1, func(cfg *Config) { cfg.Fingerprint = 43 })
		c.within(20*time.Second, "refusals", func() bool {
			a, ok := c.nodes[0].member(nameOf(1))
			b, ok2 := c.nodes[1].member(nameOf(0))
			return ok && ok2 && a.Refused == reasonFingerprint && a.Fingerprint == 43 && b.Refused == reasonFingerprint && b.Fingerprint == 42
		})
		time.Sleep(5 * time.Minute)
		if got := c.nodes[0].logs.count("peer refused"); got != 1 {
			t.Errorf("refusal logged %d times, want once", got)
		}
		if err := c.nodes[0].SendTo(nameOf(1), []byte("x")); !errors.Is(err, ErrUnknownPeer) {
			t.Errorf("sending to a refused peer: %v", err)
		}
		c.stop()
	})
}

func TestTwoNodesOfOneNameAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 11)
		c.startAll(3)
		c.within(15*time.Second, "all see all", c.see(2))
		c.start(3, func(cfg *Config) { cfg.Name = nameOf(1) })
		c.within(30*time.Second, "the holder of the name and another node notice", func() bool {
			return len(c.nodes[1].Conflicts()) == 1 && len(c.nodes[0].Conflicts()) == 1
		})
		got := c.nodes[1].Conflicts()[0]
		if got.Name != nameOf(1) || got.Addr != addrOf(1) || got.Other != addrOf(3) {
			t.Errorf("got %+v", got)
		}
		if c.nodes[1].logs.count("level=ERROR") == 0 {
			t.Error("a conflict about the own name must be an error in the log")
		}
		if counter(c.nodes[1].metrics.conflicts) == 0 {
			t.Error("conflict not counted")
		}
		c.stop()
	})
}
