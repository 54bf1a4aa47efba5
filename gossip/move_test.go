package gossip

import (
	"testing"
	"testing/synctest"
	"time"
)

const movedTo = "10.0.9.9:7946"

func TestANodeWhoseAddressChangesRejoinsOnceAndKeepsItsPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6)
		c.startAll(4)
		c.within(15*time.Second, "all see all", c.see(3))
		moved := c.nodes[3]
		c.net.Endpoint(addrOf(3)).Move(movedTo)
		c.within(15*time.Second, "all send to the new address", c.listening(nameOf(3), movedTo, 3))
		c.within(15*time.Second, "all see all again", c.see(3))

		// The replaced memberlist's suspicions of the peers end within this time.
		for range 60 {
			time.Sleep(time.Second)
			if got := moved.Joined().Live; got != 3 {
				t.Fatalf("the node has %d live peers", got)
			}
		}
		c.tick(3, 1)
		if moved.newest(nameOf(0))[1] == 0 || c.nodes[0].newest(nameOf(3))[1] == 0 {
			t.Error("rows do not flow in both directions")
		}
		if got := counter(moved.metrics.moves); got != 1 || moved.Addr() != movedTo {
			t.Errorf("the node is at %s after %v moves", moved.Addr(), got)
		}
		c.stop()
	})
}

func TestANodeThatHasLeftDoesNotReturnAtANewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6)
		c.startAll(2)
		c.within(15*time.Second, "both see each other", c.see(1))
		if err := c.nodes[1].Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		c.net.Endpoint(addrOf(1)).Move(movedTo)
		time.Sleep(15 * time.Second)
		if got := counter(c.nodes[1].metrics.moves); got != 0 || c.nodes[0].Joined().Live != 0 {
			t.Errorf("it has moved %v times, and its peer has %+v", got, c.nodes[0].Joined())
		}
		c.stop()
	})
}

// A node without usable peers may have lost them because its address has changed.
func TestAnAdvertisedNameIsResolvedAgainEvery30SecondsOrAtOnceWithoutPeers(t *testing.T) {
	g := offlineGossip(t)
	g.cfg.Advertise = "node.test"
	want := func(peers string, since time.Duration, resolves bool) {
		t.Helper()
		if got := g.mayHaveMoved(since); got != resolves {
			t.Errorf("%s, after %v: the name is resolved: %v", peers, since, got)
		}
	}
	g.peers.joined(alive("foreign", g.Fingerprint()+1), g.Fingerprint()+1, time.Now())
	want("a peer of another lineage", time.Second, true)
	g.peers.joined(alive("a", g.Fingerprint()), g.Fingerprint(), time.Now())
	want("a live peer", 29*time.Second, false)
	want("a live peer", 30*time.Second, true)
	g.peers.allGone(time.Now())
	want("a dead peer", time.Second, true)
}
