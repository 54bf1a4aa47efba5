package allowance

import (
	"maps"
	"time"

	"github.com/cespare/xxhash/v2"
)

// goneAfter is how long a node outside the roster must send nothing before it counts as departed.
const goneAfter = int64(5 * time.Second)

// membership is this node's view of the roster. Its methods evaluate the members' votes on one
// table, and do not depend on budgets, other tables or the disk.
type membership struct {
	self    uint64
	peers   peers
	roster  uint64  // hash of the members
	adopted *Roster // the pending roster, which replaces the members once it is in force; nil for none
	auto    bool

	// since is a time after which this node has lost none of its allowance state. It is valid only
	// for the member list whose hash is sinceUnder.
	since      time.Time
	sinceUnder uint64

	leaving, withdrawing bool
}

// peers holds the roster and the other nodes that send tables. Nodes are keyed by the hash of their
// name.
type peers struct {
	members map[uint64]bool
	staying map[uint64]bool // the roster of the adopted epoch; a member that is not in it has no vote
	byNode  map[uint64]*peer
	since   int64 // time of the first step
}

// peer is the state of one other node, including the schedule of sync messages to it.
type peer struct {
	name       string
	inc        uint64
	step       uint64 // the peer's step number in its newest row
	receivedAt int64

	due          bool  // the peer needs a sync message
	sentAt       int64 // when the last sync message was sent
	backoffUntil int64 // no sync message is sent before this time
	differsSince int64 // since when the peer's tables have differed from this node's; 0 if they are equal
}

func setOf(names []string) map[uint64]bool {
	set := map[uint64]bool{}
	for _, name := range names {
		set[xxhash.Sum64String(name)] = true
	}
	return set
}

// others returns the number of members, excluding the given node.
func (p *peers) others(node uint64) int {
	if p.members[node] {
		return len(p.members) - 1
	}
	return len(p.members)
}

func (p *peers) gone(now int64, node uint64) bool {
	return !p.members[node] && p.byNode[node] == nil && now-p.since >= goneAfter
}

func (p *peer) live(now int64) bool { return p != nil && now-p.receivedAt < peerTimeout }

// recordPeer records the arrival of a peer's row. If the peer has restarted, its earlier votes are
// dropped.
func (b *Tracker) recordPeer(now int64, name string, inc uint64) (node uint64, p *peer) {
	node = xxhash.Sum64String(name)
	if p = b.peers.byNode[node]; p == nil || p.inc != inc {
		p = &peer{name: name, inc: inc, due: true}
		b.peers.byNode[node] = p
		b.dropVotes(node)
	}
	p.receivedAt = now
	return node, p
}

func (b *Tracker) dropVotes(node uint64) {
	for _, t := range b.tables {
		delete(t.votes, node)
		if b.peers.members[node] { // the node may have passed a claim to a member after that member's table matched ours
			clear(t.matched)
		}
	}
}

// followPeers drops departed nodes.
func (b *Tracker) followPeers(now int64) {
	p := &b.peers
	if p.since == 0 {
		p.since = now
	}
	maps.DeleteFunc(p.byNode, func(node uint64, x *peer) bool {
		gone := !p.members[node] && now-x.receivedAt >= goneAfter
		if gone {
			b.dropVotes(node)
		}
		return gone
	})
}
