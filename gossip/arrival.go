package gossip

import "time"

// memberlist announces a new node to a few random members, which pass the announcement on in the
// same way. In a small cluster, some member is missed in about one start out of fifty. That member
// sends no gossip rows to the new node until its next push/pull, up to a minute later. So the new
// node repeats the announcement, and each repetition takes a different random path.
const (
	arrivalRepeats = 3
	arrivalEvery   = 600 * time.Millisecond
)

// repeatArrival announces this node a few more times once it has a live peer.
func (g *Gossip) repeatArrival() {
	for left := arrivalRepeats; left > 0 && g.pause(arrivalEvery); {
		if len(*g.peers.reach.Load()) == 0 {
			continue
		}
		left--
		if !g.leaving.Load() && !g.offline.Load() {
			g.announce()
		}
	}
}
