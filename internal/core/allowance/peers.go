package allowance

import (
	"maps"
	"time"

	"github.com/cespare/xxhash/v2"
)

// goneAfter is how long a node outside the roster must be silent to count as departed.
const goneAfter = int64(5 * time.Second)

// membership is this node's place among the members. Its methods judge one table by the members'
// votes, and know nothing of budgets, other tables or the disk.
type membership struct {
	self    uint64
	peers   peers
	roster  uint64  // hash of the members
	adopted *Roster // which replaces the members once it is in force; nil for none
	auto    bool

	// The node has forgotten nothing since this time, under the roster with this hash.
	since      time.Time
	sinceUnder uint64

	leaving, withdrawing bool
}

// peers is the roster, and the other nodes that send parts. Nodes go by the hash of their name.
type peers struct {
	members map[uint64]bool
	staying map[uint64]bool // the roster of the adopted epoch; a member that it lacks has no vote
	byNode  map[uint64]*peer
	since   int64 // the first step
	mixed   bool  // a member has an older version
}

// peer is what its rows say of a node, and what it is owed.
type peer struct {
	name       string
	inc        uint64
	step       uint64 // at which it made its newest row
	receivedAt int64
	older      bool // its version knows neither sheets nor folds

	due          bool  // a sheet
	sentAt       int64 // the last sheet
	backoffUntil int64 // no sheet before this
	differsSince int64 // 0 unless its tables differ from this node's
}

func setOf(names []string) map[uint64]bool {
	set := map[uint64]bool{}
	for _, name := range names {
		set[xxhash.Sum64String(name)] = true
	}
	return set
}

// others returns the number of members besides a node.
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

// recordPeer notes a row of a peer. A new life has none of the votes of the former one.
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
		if b.peers.members[node] { // it may have passed a claim to a member that was matched before
			clear(t.matched)
		}
	}
}

// followPeers forgets departed nodes, and notes whether an older version is a member.
func (b *Tracker) followPeers(now int64) {
	p, mixed := &b.peers, false
	if p.since == 0 {
		p.since = now
	}
	maps.DeleteFunc(p.byNode, func(node uint64, x *peer) bool {
		mixed = mixed || x.older && p.members[node]
		gone := !p.members[node] && now-x.receivedAt >= goneAfter
		if gone {
			b.dropVotes(node)
		}
		return gone
	})
	was := p.mixed
	if p.mixed = mixed; was && !mixed {
		for _, t := range b.tables {
			b.dropFolded(t)
		}
	}
}
