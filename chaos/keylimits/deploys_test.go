package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
)

// restartUnderLoad stops and starts a node. Each key sends the given number of requests while the
// node is down, and again after it has returned.
func restartUnderLoad(w *World, n *Node, keys []*client, requests int) {
	for _, step := range []func(){func() { n.Stop(false) }, n.Start} {
		step()
		w.Run(2 * second)
		for _, c := range keys {
			c.spread(requests, second)
		}
		w.Run(3 * second)
	}
}

func TestAnOutdatedDiskCountsNothingTwice(t *testing.T) {
	t.Parallel()
	w := running(3)
	keys := w.clients(30, perHour(100))
	restartUnderLoad(w, w.Nodes[0], keys, 20)
	w.Run(70 * second)
	w.Nodes[0].Save()
	for _, c := range keys {
		c.spread(1, second)
	}
	w.Run(2 * second)
	w.Nodes[0].Kill()
	w.Nodes[0].Start()
	w.Run(4 * second)
	useUp(t, w, keys)
}

func TestTokensOfAFormerOwnerNeverCostAKeyItsLimit(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{250 * time.Microsecond, 40 * time.Millisecond} {
		w := NewWorld(1, 4)
		w.Delay = func(_, _ *Node) time.Duration { return delay }
		w.startAll()
		keys := w.clients(40, perMinute(100))
		send := func(to *Node, requests int) {
			for i := range requests {
				for _, c := range keys {
					w.After(time.Duration(i)*5*time.Millisecond, func() { c.call(to) })
				}
			}
		}
		send(w.Nodes[0], 60)
		w.Run(310 * time.Millisecond)
		w.Nodes[3].Stop(false)
		w.Run(600 * time.Millisecond)
		send(w.Nodes[1], 40)
		w.Run(3 * second)
		for _, c := range keys {
			c.want(t, 100, 0)
		}
	}
}

func TestAStoppingNodeWaitsForTheResponsesThatItForwards(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	w.Slots = 64
	w.startAll()
	old, requester, next := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	keys := make([]*client, 20)
	for i := range keys {
		keys[i] = w.clientOf(old, perHour(10))
	}
	near := w.Delay
	w.Delay = func(from, to *Node) time.Duration {
		if from == requester && to == old {
			return 60 * time.Millisecond
		}
		return near(from, to)
	}
	for _, c := range keys {
		c.call(requester)
	}
	old.Stop(false)
	w.Run(30 * time.Millisecond)
	next.Pause(second / 2)
	w.Run(5 * second)
	useUp(t, w, keys)
}

// Peers send to a restarted node only once gossip has told them that it is back. Across continents that takes
// longer than noticing a failure does.
func TestARestartedNodeThatItsPeersFindLateRefusesNothing(t *testing.T) {
	t.Parallel()
	w := running(5)
	keys, restarted := w.clients(40, perMinute(100)), w.Nodes[4]
	for _, c := range keys {
		c.spread(60, 2*second)
	}
	w.Run(3 * second)
	w.stop(restarted)
	w.isolate(restarted.Index)
	restarted.Start()
	for at := 500 * ms; at < 2*second; at += 100 * ms {
		w.After(at, func() {
			restarted.With(func(core *replication.Core, now int64) { core.ExpectPeers(now, restarted.Members) })
		})
	}
	for i, c := range keys {
		w.After(time.Duration(i)*60*ms, func() { c.call(restarted) })
	}
	w.Run(1900 * ms)
	w.cut(func(int, int) bool { return false })
	w.Run(4 * second)
	for _, c := range keys {
		c.want(t, 61, 0)
	}
}
