package gossip

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// A node that died may be replaced by one of the same name at another address, as
// when a container is started again elsewhere. memberlist keeps the name for the
// dead node until its failure detector is sure, 14 to 45 s later, and the
// newcomer would stay without rows for that long. So both sides help:
//
//   - The newcomer notices that its name is taken and makes itself known to every
//     member, since memberlist does not pass such news on.
//   - Each member that hears of it looks for both holders of the name. If only the
//     newcomer answers, rows go there from now on. If the old one answers too, these
//     are two processes under one name: nothing changes, and the conflict is reported.
//
// Whom rows are sent to has no part in keeping the budget: the ledger tells lives of
// one name apart by their incarnation.

const (
	// holderPings are sent to a holder of a disputed name, so that one lost datagram does
	// not make it look dead. It has holderWait to answer one of them.
	holderPings = 3
	holderWait  = 1500 * time.Millisecond
	// mergeWait lets memberlist take in the rest of the list in which it found our name.
	mergeWait = 200 * time.Millisecond
	// conflictCheckEvery is the least time between two looks at the same name, and between
	// two rounds in which a newcomer makes itself known.
	conflictCheckEvery = 5 * time.Second
	// maxQueuedConflicts is how many claims wait to be looked at, and maxIntroductions how many
	// members a newcomer speaks to at a time.
	maxQueuedConflicts, maxIntroductions = 32, 8
)

// nameConflict is a name that memberlist holds for one node while another bears it too.
type nameConflict struct{ holder, other *memberlist.Node }

// queueConflict notes a claim for conflictLoop. memberlist's lock may be held.
func (k *joiner) queueConflict(holder, other *memberlist.Node) {
	if ok, _ := k.limit.allow("claim "+holder.Name+" "+other.Address(), conflictCheckEvery); !ok {
		return
	}
	select {
	case k.conflicts <- nameConflict{copyNode(holder), copyNode(other)}:
	default: // the newcomer comes again
	}
}

// NotifyMerge sees a peer's list of nodes before a join merges it. memberlist reports a
// conflict only while the old holder of our name counts as alive, not once it is suspect
// or dead, though the name is still kept for it then.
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
	for {
		select {
		case <-k.ctx.Done():
			return
		case c := <-k.conflicts:
			if c.holder.Name == k.cfg.Name {
				looks.Go(k.introduce)
				continue
			}
			looks.Go(func() { k.resolveConflict(c) })
		}
	}
}

// introduce makes this node known to every member.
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
				k.contact(t.name, []string{t.node.Address()})
			}
		})
	}
}

// resolveConflict finds out who of the two answers, and sends rows there.
func (k *joiner) resolveConflict(c nameConflict) {
	if to, ok := k.peers.find(c.holder.Name); ok {
		c.holder = to.node // a successor is the holder, though memberlist does not know yet
	}
	if k.anyResponds(holderWait, holderPings, c.holder) || !k.anyResponds(holderWait, holderPings, c.other) || k.ctx.Err() != nil {
		return
	}
	if k.peers.replace(c.other, time.Now()) {
		k.log.Info("peer replaced: its name is used at another address, and nobody answers at the old one",
			"peer", c.other.Name, "addr", c.other.Address(), "was", c.holder.Address())
	}
}

// replace makes another node of the same name the one that is meant by it, until
// memberlist knows that one itself, or it stops answering.
func (t *peerTable) replace(n *memberlist.Node, now time.Time) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[n.Name]
	if p == nil || p.member && p.successor == nil && p.node.Address() == n.Address() { // memberlist was faster
		return false
	}
	if changed = p.successor == nil || p.successor.Address() != n.Address(); changed {
		p.rows, p.pings, p.rttCount, p.nextPing, p.since = rowLoss{}, pingLoss{}, 0, time.Time{}, now
	}
	p.successor = copyNode(n)
	t.publishLocked()
	return changed
}

// endpoint is where a peer is spoken to; nil if that is not known.
func (p *peer) endpoint() *memberlist.Node {
	return cmp.Or(p.successor, p.node)
}
