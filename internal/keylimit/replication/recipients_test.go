package replication_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// moves has the state of each live node while joins and leaves are in progress.
type moves map[string]wire.State

// holders returns the owner and the replica of a slot, once the named nodes have ended their joins and leaves.
func (m moves) holders(ranking, ended []string) []string {
	serving := slices.DeleteFunc(slices.Clone(ranking), func(name string) bool {
		state, live := m[name]
		done := slices.Contains(ended, name)
		return !live || state == wire.Joining && !done || state == wire.Leaving && done
	})
	return serving[:min(2, len(serving))]
}

// recipients returns the nodes to which a must send its counts of a slot: the holders now and in the end, and
// the owner after the leaves. If a owns the slot, they include every node that owns it after some of the moves.
func (m moves) recipients(ranking []string) []string {
	now, last := m.holders(ranking, nil), m.holders(ranking, ranking)
	names := slices.Concat(now, last)
	if now[0] != "a" {
		leavers := slices.DeleteFunc(slices.Clone(ranking), func(name string) bool { return m[name] != wire.Leaving })
		afterLeaves := m.holders(ranking, leavers)
		return append(names, afterLeaves[:min(1, len(afterLeaves))]...)
	}
	for subset := range 1 << len(ranking) {
		var ended []string
		for i, name := range ranking {
			if subset>>i&1 == 1 {
				ended = append(ended, name)
			}
		}
		if then := m.holders(ranking, ended); len(then) > 0 {
			names = append(names, then[0])
		}
	}
	return names
}

// allMoves returns each choice of states for a and four peers, one of which may be dead. The quick tier takes one order
// of the peers' states, and leaves it to the slots to rank them, which gives most orders but not all.
func allMoves() (all []moves) {
	const dead = wire.Guest
	states := []wire.State{dead, wire.Joining, wire.Serving, wire.Leaving}
	for choice := range 1 << 8 {
		chosen := []int{choice & 3, choice >> 2 & 3, choice >> 4 & 3, choice >> 6}
		sorted := slices.Sorted(slices.Values(chosen))
		if states[sorted[1]] == dead || tier.Pick(true, false, false) && !slices.Equal(chosen, sorted) {
			continue
		}
		for _, own := range []wire.State{wire.Serving, wire.Leaving} {
			m := moves{"a": own}
			for i, name := range []string{"b", "c", "d", "e"} {
				if states[chosen[i]] != dead {
					m[name] = states[chosen[i]]
				}
			}
			all = append(all, m)
		}
	}
	return all
}

// before returns a node whose peers are about to move, and that has counted one unit for a key in each slot.
func (m moves) before(t *testing.T) (n *node, keys []key) {
	n = quintet(t)
	for _, p := range n.peers {
		switch state, live := m[p.name]; {
		case !live:
			p.die()
		case state == wire.Joining:
			p.become(wire.Guest)
		}
	}
	for slot := range testSlots {
		k := key{table.First(slot) | 1, unconserved(hourly(99))}
		keys = append(keys, k)
		if owner := n.OwnerOf(k.ID); owner == "a" {
			n.request(k, 1)
		} else {
			n.peer(owner).send(plainCopy(k.shard(ownersTag, 1)))
		}
	}
	n.run(heartbeat)
	return n, keys
}

// begin starts all moves at once. No peer acknowledges packets afterwards, so a cannot end its leave.
func (m moves) begin(n *node) {
	for _, p := range n.peers {
		p.hello.State, p.withholdsAcks = m[p.name], true
		p.beat()
	}
	if m["a"] == wire.Leaving {
		n.Leave()
	}
	n.run(tick)
}

// check expects that each recipient of a's own keys was sent the amount once, and that no other node was sent a count.
func (m moves) check(n *node, keys []key, amount int64) {
	n.t.Helper()
	for slot, k := range keys {
		ranking := n.Ranking(slot)
		for _, p := range n.peers {
			got, want := p.copied(k), []int64{amount}
			if !slices.Contains(m.recipients(ranking), p.name) {
				want = nil
			} else if n.OwnerOf(k.ID) != "a" {
				continue
			}
			if !slices.Equal(got, want) {
				n.t.Fatalf("with the ranking %v, %s got the copies %v, want %v", ranking, p.name, got, want)
			}
		}
	}
}

// Joins and leaves lose no count, in whichever order they end, and send none to a node that cannot need it.
func TestCountsGoOnceToExactlyTheNodesThatMayNeedThem(t *testing.T) {
	for _, m := range allMoves() {
		t.Run(fmt.Sprint(m), func(t *testing.T) {
			n, keys := m.before(t)
			m.begin(n)
			if len(m.holders(n.Ranking(0), n.Ranking(0))) == 0 {
				equal(t, "the state, when all nodes leave", n.Stats().State, wire.Guest)
				return
			}
			equal(t, "the state", n.Stats().State, m["a"])
			m.check(n, keys, 1)
			if m["a"] == wire.Leaving {
				return
			}
			for _, p := range n.peers {
				if !p.mute {
					p.congest(200) // so that only the regular copies have the next charges
				}
			}
			for _, k := range keys {
				if n.OwnerOf(k.ID) == "a" {
					n.request(k, 1)
				}
			}
			for _, p := range n.peers {
				p.drain()
			}
			n.run(time.Second)
			m.check(n, keys, 2)
		})
	}
}
