package gossip

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestGreetingsPassBetweenLineagesAndANodeCanChangeItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 41)
		defer c.stop()
		c.startAll(2)
		ours := c.nodes[0]
		other := c.start(2, func(cfg *Config) { cfg.Fingerprint = ours.Fingerprint() + 1 })
		c.within(15*time.Second, "they refuse each other", func() bool { return slices.Contains(ours.fingerprints("refused"), nameOf(2)) })
		long := strings.Repeat("\xff", 2) + strings.Repeat("x", 100)
		c.within(15*time.Second, "a greeting arrives", func() bool {
			ours.Greet(nameOf(2), []byte(long))
			return strings.Contains(other.states(), long)
		})
		other.SetFingerprint(ours.Fingerprint())
		c.within(4*time.Second, "the node that has changed its lineage gets rows", func() bool {
			other.Greet(nameOf(0), []byte(long))
			return slices.Contains(other.fingerprints("accepted"), nameOf(0)) && slices.Contains(ours.fingerprints("accepted"), nameOf(2))
		})
	})
}

// A wait for a mutex stops virtual time, so this test would never end if Close waited for the announcement.
func TestCloseDoesNotWaitForTheAnnouncementOfAFingerprint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 42)
		defer c.stop()
		c.startAll(2)
		n := c.nodes[0]
		c.within(15*time.Second, "they meet", func() bool { return slices.Contains(n.fingerprints("accepted"), nameOf(1)) })
		go n.SetFingerprint(n.Fingerprint() + 1)
		synctest.Wait()
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

func tableWith(fingerprint uint64, now time.Time) *peerTable {
	table := newPeerTable(7)
	table.joined(&memberlist.Node{Name: "b", Meta: encodeMeta(fingerprint)}, fingerprint, now)
	return table
}

func TestAGreetingCorrectsTheLineageSetByALateRow(t *testing.T) {
	now := time.Now()
	table := tableWith(0, now)
	table.rowArrived("b", 1, false, now)
	table.greeted("b", 0, now)
	table.setOwn(8)
	if _, ok := table.find("b"); !ok {
		t.Error("a peer without a lineage cannot be given the new one")
	}
}

func TestAFailedReconnectDoesNotDelayTheNextIncarnation(t *testing.T) {
	now := time.Now()
	table := tableWith(7, now)
	table.gone("b", now)
	table.rowArrived("b", 1, false, now)
	table.reconnectFailed("b", now)
	if table.rowArrived("b", 2, false, now.Add(reconnectRetry/2)) || !table.rowArrived("b", 1, false, now.Add(reconnectRetry)) {
		t.Errorf("want the next reconnect after %v", reconnectRetry)
	}
}
