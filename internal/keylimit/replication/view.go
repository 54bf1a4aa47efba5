package replication

import (
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// stableAfter is how long all members must have been healthy before an owner assumes that no other
// node counts its keys, and that no copies are in flight.
const stableAfter = int64(time.Minute)

// view is this node's assignment of slots to nodes. Each node computes it independently from the
// hellos that it receives, so views may differ briefly.
type view struct {
	slots      []placement
	successors []*peer // the owner of each slot after the joins and leaves in progress
	// stableOwners has each slot's highest-ranked node that is neither joining nor leaving, or nil. No node below
	// it can become the owner. If all nodes are leaving, it has the owner, since a handover would save nothing.
	stableOwners []*peer
	moving       []*peer // the live peers that are joining or leaving
	// The rankings of the peers that serve now, of those that will serve after the joins and leaves in progress, and
	// of those that are in both sets. The last two are empty while no peer is moving.
	servingNow, servingSoon, staying ranking
	// withDemoted is staying as it would be without demotions. It is empty while no live peer is demoted.
	withDemoted ranking
	// Bitmap of the slots that this node owns; atomic because Prefetch runs without the lock.
	ownedSlots [table.Slots / 64]atomic.Uint64
	gained     [table.Slots / 64]uint64 // the owned slots that were acquired shortly before rankedAt
	rankedAt   int64
	stale      bool // the assignment of slots is outdated, and rank must recompute it
	changedAt  int64
	serving    int // nodes that take requests: those that own slots, and the demoted ones
	present    int // members that are live
	counted    int // live members, excluding those that have handed over their slots to leave
	expected   int // members, live or not, excluding those that have handed over their slots to leave
}

// placement lists the nodes that store a slot's counts, chosen by rendezvous hashing. [0] is the
// owner, and [1] is the replica. [2] and [3] are the owner and the replica after the joins and
// leaves in progress. [4] is the stable owner, which has the slot if the leaves end before the joins.
// [5] and [6] are the demoted nodes that would be the owner or the replica. They get copies, but no requests.
// No node appears twice, and any element may be nil.
type placement [7]*peer

func (pl *placement) has(p *peer) bool { return slices.Contains(pl[:], p) }

// slotSet is a bitmap of slots.
type slotSet [table.Slots / 64]uint64

func (s *slotSet) add(slot int) { s[slot/64] |= 1 << (slot % 64) }

// next returns the first slot of the set that is at least from and not in except, or table.Slots.
func (s *slotSet) next(from int, except *slotSet) int {
	for ; from < table.Slots; from += 64 - from%64 {
		if rest := (s[from/64] &^ except[from/64]) >> (from % 64); rest != 0 {
			return from + bits.TrailingZeros64(rest)
		}
	}
	return table.Slots
}

// owned returns 1 if this node owns the count with that ID, and 0 otherwise.
func (v *view) owned(id uint64) uint64 {
	slot := uint(table.SlotOf(id))
	return v.ownedSlots[slot/64].Load() >> (slot % 64) & 1
}

func (p *peer) serves() bool { return p.hello.State == wire.Serving || p.hello.State == wire.Leaving }

func (p *peer) isDemoted() bool { return p.live && p.hello.State == wire.Demoted }

func (p *peer) moves() bool {
	return p.live && (p.hello.State == wire.Joining || p.hello.State == wire.Leaving)
}

// rank recomputes the placement of every slot from the peers' liveness and states.
func (c *cluster) rank() {
	var now, soon, staying, demoted []*peer
	c.moving = nil
	c.present = 0
	c.counted = 0
	c.expected = 0
	for _, p := range c.peers {
		s := p.hello.State
		if p.live && p.serves() {
			now = append(now, p)
		}
		if p.live && (s == wire.Serving || s == wire.Joining) {
			soon = append(soon, p)
		}
		if p.live && s == wire.Serving {
			staying = append(staying, p)
		}
		if p.isDemoted() {
			demoted = append(demoted, p)
		}
		if p.moves() {
			c.moving = append(c.moving, p)
		}
		c.countMember(p)
	}
	c.servingNow.update(now)
	steady := slices.Equal(now, soon)
	c.rankIf(!steady, &c.servingSoon, soon)
	c.rankIf(!steady, &c.staying, staying)
	//mutant:demoted-still-stores set false
	demotedStore := len(demoted) > 0
	c.rankIf(demotedStore, &c.withDemoted, slices.Concat(staying, demoted))
	var own slotSet
	for slot := range c.slots {
		o := &c.slots[slot]
		*o = placement{c.servingNow.top[slot][0], c.servingNow.top[slot][1]}
		c.successors[slot] = o[0]
		c.stableOwners[slot] = o[0]
		if !steady {
			c.placeMoves(slot)
		}
		if demotedStore {
			c.placeDemoted(slot)
		}
		if o[0] == c.self {
			own.add(slot)
		}
	}
	c.listCopiedSlots()
	if !c.viewChangedRecently() {
		clear(c.gained[:])
	}
	for i := range c.gained {
		c.gained[i] |= own[i] &^ c.ownedSlots[i].Swap(own[i])
	}
	c.serving = len(now) + countOf(c.roll, (*peer).isDemoted)
	c.stale = false
	c.changedAt = c.now
	c.rankedAt = c.now
}

// rankIf makes r the ranking of peers while it is needed, and frees it otherwise.
func (c *cluster) rankIf(needed bool, r *ranking, peers []*peer) {
	if !needed {
		*r = ranking{}
		return
	}
	if r.top == nil {
		*r = c.servingNow.clone()
	}
	r.update(peers)
}

// placeMoves adds the nodes that a slot may have during and after the joins and leaves in progress.
func (c *cluster) placeMoves(slot int) {
	next := c.servingSoon.top[slot]
	c.successors[slot] = next[0]
	if next[0] != nil {
		c.stableOwners[slot] = c.staying.top[slot][0]
	}
	o := &c.slots[slot]
	for i, p := range [...]*peer{next[0], next[1], c.stableOwners[slot]} {
		if !o.has(p) {
			o[2+i] = p
		}
	}
}

// placeDemoted adds the demoted nodes that would otherwise store a slot (rule "demoted-still-stores").
func (c *cluster) placeDemoted(slot int) {
	for i, p := range c.withDemoted.top[slot] {
		if p != nil && p.isDemoted() {
			c.slots[slot][5+i] = p
		}
	}
}

// listCopiedSlots records for each peer the slots whose counts this node sends to it. Only the owner sends them to
// nodes outside the placement. Otherwise all nodes of a cluster that starts would be sent all saved counts.
func (c *cluster) listCopiedSlots() {
	for _, p := range c.peers {
		p.copied = slotSet{}
	}
	for slot := range c.slots {
		for _, p := range &c.slots[slot] {
			if p != nil {
				p.copied.add(slot)
			}
		}
		if c.slots[slot][0] != c.self {
			continue
		}
		for _, p := range c.moving {
			if c.mayTakeOver(p, slot) {
				p.copied.add(slot)
			}
		}
	}
}

// viewChangedRecently reports whether slots were reassigned so recently that other nodes may still
// be using the earlier assignment.
func (c *cluster) viewChangedRecently() bool { return c.now-c.rankedAt < c.heartbeat()*deadHeartbeats }

// inherits reports whether another node may have leased out tokens of a key that this node serves.
// That is possible if this node stands in for an unresponsive owner, or has only recently become
// the owner.
func (c *cluster) inherits(id uint64) bool {
	slot := table.SlotOf(id)
	return c.slots[slot][0] != c.self || c.viewChangedRecently() && c.gained[slot/64]>>(slot%64)&1 != 0
}

// mayOwn reports whether a joining or leaving node can own a slot before all joins and leaves have ended.
// With three or more of them, such a node need not be in the slot's placement.
func (c *cluster) mayOwn(p *peer, slot int) bool {
	stable := c.stableOwners[slot]
	return p.moves() && (stable == nil || rankOf(slot, p) > rankOf(slot, stable))
}

// mayTakeOver reports whether a join or leave in progress can pass a slot from this node to a peer.
// Several peers may qualify, because simultaneous joins and leaves end in any order.
func (c *cluster) mayTakeOver(p *peer, slot int) bool {
	o := &c.slots[slot]
	if o[0] != c.self || p == c.self {
		return false
	}
	return c.state() == wire.Leaving && o.has(p) || c.mayOwn(p, slot)
}

func (c *cluster) countMember(p *peer) {
	if !p.member {
		return
	}
	left := p.hasHello && p.hello.State == wire.Guest
	if !left {
		c.expected++
	}
	if p.live {
		c.present++
	}
	if p.live && !left {
		c.counted++
	}
}

// route returns the node that serves a key: its owner or, while the owner is silent, the replica as
// a substitute. It returns nil while this node is starting and knows no owner.
func (c *cluster) route(id uint64) (to *peer, substitute bool) {
	o := &c.slots[table.SlotOf(id)]
	switch {
	case o[0] == nil && (c.state() == wire.Joining || !c.metAll()):
		return nil, false
	case o[0] == nil:
		return c.self, true
	case o[0].silent && o[1] != nil && !o[1].silent:
		return o[1], true
	}
	return o[0], false
}

// stable reports whether all members have been healthy for so long that no node other than the
// owner can be counting a key.
func (c *cluster) stable() bool {
	return c.now-c.changedAt > stableAfter && c.present == len(c.members)
}

// minority reports whether this node can reach fewer than half of the members.
func (c *cluster) minority() bool { return 2*c.counted < c.expected }

// openKey opens a key's count. In a minority partition, it restricts the key to that partition's
// share of the remaining units. A conserved key is restricted to this node's part instead.
func (c *cluster) openKey(k *count.Key, counts *count.Counts, id uint64, r *count.Rule) {
	if r.Conserved {
		c.openConserved(k, counts, id, r, c.partOf(id, r))
		return
	}
	k.Open(counts, c.now, id, r)
	if c.minority() {
		k.Restrict(max(1, c.counted), c.expected)
	}
}

// far reports whether the round trip to a peer is too long for a request to wait for it.
func (c *cluster) far(p *peer) bool { return p != nil && p.link.Farther(int64(c.Wait)) }

func (c *cluster) placementOf(id uint64) *placement { return &c.slots[table.SlotOf(id)] }
