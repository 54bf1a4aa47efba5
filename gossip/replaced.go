package gossip

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// A node that died may be replaced by one of the same name at another address, as when a container
// is restarted elsewhere. memberlist reserves the name for the dead node until its failure detector
// confirms the death, 14 to 45 s later, and the new node would get no rows for that long. To
// shorten that:
//
//   - The new node notices that its name is taken and contacts every member, since memberlist does
//     not propagate name conflicts.
//   - Each member that sees the conflict pings both addresses. If only the new node responds, rows
//     go there from then on. If the old one responds too, they are duplicate nodes: nothing
//     changes, and the conflict is reported.
//
// The destination of rows does not affect the safety of the budget, because the ledger
// distinguishes the processes of one name by their incarnation numbers.

const (
	// holderPings is the number of pings sent to each of two nodes that claim the same name, so
	// that one lost datagram does not make a node look dead. A node counts as alive if it responds
	// to any of them within holderWait.
	holderPings = 3
	holderWait  = 1500 * time.Millisecond
	// mergeWait is how long a node waits before it contacts all members, after it has found its own
	// name at another address in a peer's member list. memberlist needs that time to merge the rest
	// of the list.
	mergeWait = 200 * time.Millisecond
	// conflictCheckEvery is the minimum interval between two checks of the same name conflict, and
	// between two rounds in which a replacement node contacts all members.
	conflictCheckEvery = 5 * time.Second
	// maxQueuedConflicts bounds the name conflicts that wait to be checked, and maxIntroductions
	// the members that a replacement node contacts concurrently.
	maxQueuedConflicts, maxIntroductions = 32, 8
)

// nameConflict is a pair of nodes with the same name: holder is in memberlist's list, and other is
// not.
type nameConflict struct{ holder, other *memberlist.Node }

// queueConflict queues a name conflict for conflictLoop. It may be called with memberlist's lock
// held.
func (k *joiner) queueConflict(holder, other *memberlist.Node) {
	if ok, _ := k.limit.allow("claim "+holder.Name+" "+other.Address(), conflictCheckEvery); !ok {
		return
	}
	offer(k.conflicts, nameConflict{copyNode(holder), copyNode(other)}) // if the queue is full, the new node makes contact again
}

// NotifyMerge runs before a join merges a peer's member list. It checks whether that list has this
// node's name at another address. NotifyConflict is not enough for that: memberlist calls it only
// while the old node counts as alive, but keeps the name reserved while that node is suspect or
// dead too.
func (d delegate) NotifyMerge(nodes []*memberlist.Node) error {
	self := d.g.self.Load()
	for _, n := range nodes {
		if self != nil && n.Name == d.g.cfg.Name && n.Address() != *self && n.State != memberlist.StateLeft {
			d.g.joiner.queueConflict(n, n)
		}
	}
	return nil
}

func (k *joiner) conflictLoop() {
	var looks sync.WaitGroup
	defer looks.Wait()
	consume(k.ctx, k.conflicts, func(c nameConflict) {
		if c.holder.Name == k.cfg.Name {
			looks.Go(k.introduce)
			return
		}
		looks.Go(func() { k.resolveConflict(c) })
	})
}

// introduce does a push/pull with every member, so that each sees this node's address.
func (k *joiner) introduce() {
	if !k.pause(mergeWait) {
		return
	}
	slots := make(chan struct{}, maxIntroductions)
	var all sync.WaitGroup
	defer all.Wait()
	for _, t := range *k.peers.reach.Load() {
		select {
		case slots <- struct{}{}:
		case <-k.ctx.Done():
			return
		}
		all.Go(func() {
			defer func() { <-slots }()
			if !k.leaving.Load() {
				k.contactMember(t.name, t.node.Address())
			}
		})
	}
}

// resolveConflict pings both nodes that claim the same name. If only the new node responds, gossip
// rows for that name are sent to the new node from then on.
func (k *joiner) resolveConflict(c nameConflict) {
	if to, ok := k.peers.find(c.holder.Name); ok {
		// Ping the address that currently gets this name's traffic. It may belong to an earlier
		// replacement node that memberlist has not accepted yet.
		c.holder = to.node
	}
	if k.anyResponds(holderWait, holderPings, c.holder) || !k.anyResponds(holderWait, holderPings, c.other) || k.ctx.Err() != nil {
		return
	}
	if k.peers.replace(c.other, time.Now()) {
		k.log.Info("peer replaced: its name is used at another address, and nobody answers at the old one",
			"peer", c.other.Name, "addr", c.other.Address(), "was", c.holder.Address())
	}
}

// replace redirects traffic for a name to node n, until memberlist accepts n itself or n stops
// responding.
func (t *peerTable) replace(n *memberlist.Node, now time.Time) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[n.Name]
	if p == nil {
		return false
	}
	acceptedByMemberlist := p.member && p.successor == nil && p.node.Address() == n.Address()
	if acceptedByMemberlist {
		return false
	}
	if changed = p.successor == nil || p.successor.Address() != n.Address(); changed {
		p.rows = rowLoss{}
		p.pings = pingLoss{}
		p.rttCount = 0
		p.nextPing = time.Time{}
		p.since = now
	}
	p.successor = copyNode(n)
	t.publishLocked()
	return changed
}

// dropSuccessor ends a replacement, because n, the entry in memberlist, responds again. Those responses would
// otherwise hide that the successor's address does not.
func (t *peerTable) dropSuccessor(n *memberlist.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[n.Name]; p != nil && p.successor != nil && p.successor.Address() != n.Address() {
		p.successor = nil
		t.publishLocked()
	}
}

// endpoint returns the node to which traffic for the peer is sent, or nil if it is unknown.
func (p *peer) endpoint() *memberlist.Node {
	return cmp.Or(p.successor, p.node)
}

// Conflict describes two nodes that use the same name.
type Conflict struct {
	Name  string
	Addr  string // the node that holds the name in this node's member list
	Other string // the second node that claims it
	Count int    // how often that was noticed
	Last  time.Time
}

const maxConflicts = 64

// conflictTable keeps the latest conflict per name. The zero value is ready.
type conflictTable struct {
	mu     sync.Mutex
	byName map[string]Conflict
}

func (t *conflictTable) note(c Conflict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil {
		t.byName = map[string]Conflict{}
	}
	old, known := t.byName[c.Name]
	if known || len(t.byName) < maxConflicts { // if the table is full, the caller still counts and logs the conflict
		c.Count = old.Count + 1
		t.byName[c.Name] = c
	}
}

func (t *conflictTable) list() []Conflict {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.byName), func(a, b Conflict) int { return cmp.Compare(a.Name, b.Name) })
}
