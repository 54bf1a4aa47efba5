package replication

import (
	"cmp"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// stableAfter is how long all members must have been healthy before an owner assumes that no other
// node counts its keys, and that no copies are in flight.
const stableAfter = int64(time.Minute)

// view is this node's assignment of slots to nodes. Each node computes it independently from the
// hellos that it receives, so views may differ briefly.
type view struct {
	*network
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
}

func newView(n *network) *view {
	slots := cmp.Or(n.Slots, table.Slots)
	v := &view{network: n, slots: make([]placement, slots), successors: make([]*peer, slots), stableOwners: make([]*peer, slots)}
	v.servingNow.top = make([][2]*peer, slots)
	return v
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
func (v *view) rank() {
	var now, soon, staying, demoted []*peer
	v.moving = nil
	v.present = 0
	for _, p := range v.peers {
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
			v.moving = append(v.moving, p)
		}
		if p.live && p.member {
			v.present++
		}
	}
	v.servingNow.update(now)
	steady := slices.Equal(now, soon)
	v.rankIf(!steady, &v.servingSoon, soon)
	v.rankIf(!steady, &v.staying, staying)
	//mutant:demoted-still-stores set false
	demotedStore := len(demoted) > 0
	v.rankIf(demotedStore, &v.withDemoted, slices.Concat(staying, demoted))
	var own slotSet
	for slot := range v.slots {
		o := &v.slots[slot]
		*o = placement{v.servingNow.top[slot][0], v.servingNow.top[slot][1]}
		v.successors[slot] = o[0]
		v.stableOwners[slot] = o[0]
		if !steady {
			v.placeMoves(slot)
		}
		if demotedStore {
			v.placeDemoted(slot)
		}
		if o[0] == v.self {
			own.add(slot)
		}
	}
	v.listCopiedSlots()
	if !v.viewChangedRecently() {
		clear(v.gained[:])
	}
	for i := range v.gained {
		v.gained[i] |= own[i] &^ v.ownedSlots[i].Swap(own[i])
	}
	v.serving = len(now) + countOf(v.roll, (*peer).isDemoted)
	v.stale = false
	v.changedAt = v.now
	v.rankedAt = v.now
}

// rankIf makes r the ranking of peers while it is needed, and frees it otherwise.
func (v *view) rankIf(needed bool, r *ranking, peers []*peer) {
	if !needed {
		*r = ranking{}
		return
	}
	if r.top == nil {
		*r = v.servingNow.clone()
	}
	r.update(peers)
}

// placeMoves adds the nodes that a slot may have during and after the joins and leaves in progress.
func (v *view) placeMoves(slot int) {
	next := v.servingSoon.top[slot]
	v.successors[slot] = next[0]
	if next[0] != nil {
		v.stableOwners[slot] = v.staying.top[slot][0]
	}
	o := &v.slots[slot]
	for i, p := range [...]*peer{next[0], next[1], v.stableOwners[slot]} {
		if !o.has(p) {
			o[2+i] = p
		}
	}
}

// placeDemoted adds the demoted nodes that would otherwise store a slot (rule "demoted-still-stores").
func (v *view) placeDemoted(slot int) {
	for i, p := range v.withDemoted.top[slot] {
		if p != nil && p.isDemoted() {
			v.slots[slot][5+i] = p
		}
	}
}

// listCopiedSlots records for each peer the slots whose counts this node sends to it. Only the owner sends them to
// nodes outside the placement. Otherwise all nodes of a cluster that starts would be sent all saved counts.
func (v *view) listCopiedSlots() {
	for _, p := range v.peers {
		p.copied = slotSet{}
	}
	for slot := range v.slots {
		for _, p := range &v.slots[slot] {
			if p != nil {
				p.copied.add(slot)
			}
		}
		if v.slots[slot][0] != v.self {
			continue
		}
		for _, p := range v.moving {
			if v.mayTakeOver(p, slot) {
				p.copied.add(slot)
			}
		}
	}
}

// viewChangedRecently reports whether slots were reassigned so recently that other nodes may still
// be using the earlier assignment.
func (v *view) viewChangedRecently() bool { return v.now-v.rankedAt < v.heartbeat()*deadHeartbeats }

// inherits reports whether another node may have leased out tokens of a key that this node serves.
// That is possible if this node stands in for an unresponsive owner, or has only recently become
// the owner.
func (v *view) inherits(id uint64) bool {
	slot := table.SlotOf(id)
	return v.slots[slot][0] != v.self || v.viewChangedRecently() && v.gained[slot/64]>>(slot%64)&1 != 0
}

// mayOwn reports whether a joining or leaving node can own a slot before all joins and leaves have ended.
// With three or more of them, such a node need not be in the slot's placement.
func (v *view) mayOwn(p *peer, slot int) bool {
	stable := v.stableOwners[slot]
	return p.moves() && (stable == nil || rankOf(slot, p) > rankOf(slot, stable))
}

// mayTakeOver reports whether a join or leave in progress can pass a slot from this node to a peer.
// Several peers may qualify, because simultaneous joins and leaves end in any order.
func (v *view) mayTakeOver(p *peer, slot int) bool {
	o := &v.slots[slot]
	if o[0] != v.self || p == v.self {
		return false
	}
	return v.state() == wire.Leaving && o.has(p) || v.mayOwn(p, slot)
}

// route returns the node that serves a key: its owner or, while the owner is silent, the replica as
// a substitute. It returns nil while this node is starting and knows no owner.
func (v *view) route(id uint64) (to *peer, substitute bool) {
	o := &v.slots[table.SlotOf(id)]
	switch {
	case o[0] == nil && (v.state() == wire.Joining || !v.knowsItsSide()):
		return nil, false
	case o[0] == nil:
		return v.self, true
	case o[0].silent && o[1] != nil && !o[1].silent:
		return o[1], true
	}
	return o[0], false
}

// stable reports whether all members have been healthy for so long that no node other than the
// owner can be counting a key.
func (v *view) stable() bool {
	return v.now-v.changedAt > stableAfter && v.present == len(v.members)
}

func (v *view) placementOf(id uint64) *placement { return &v.slots[table.SlotOf(id)] }

func (v *view) setState(s wire.State) {
	v.self.hello.State = s
	v.stateAt = v.now
	v.stale = true
}
