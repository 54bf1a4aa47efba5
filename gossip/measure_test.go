package gossip

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestEveryPeerOfALargeClusterGetsItsTurnToBePinged(t *testing.T) {
	const peers = 330
	table, now := newPeerTable(42), time.Unix(1, 0)
	for i := range peers {
		table.joined(&memberlist.Node{Name: fmt.Sprintf("n%03d", i), Meta: encodeMeta(42)}, 42, now)
	}
	pings := map[string]int{}
	for range 2 * (peers/maxPings + 1) {
		now = now.Add(pingTick)
		for _, due := range table.duePings(now, LAN.pingEvery(), maxPings) {
			pings[due.name]++
		}
	}
	for _, peer := range *table.targets.Load() {
		if pings[peer.name] < 2 {
			t.Fatalf("%s has had %d pings in two rounds", peer.name, pings[peer.name])
		}
	}
}
