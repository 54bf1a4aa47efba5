package replication

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// stableAfter is how long all members must have been well before a home takes for granted that no
// other node counts its keys, and that no copies are on their way.
const stableAfter = int64(time.Minute)

// view is where the slots live, as this node sees it.
type view struct {
	slots      []placement
	successors []*peer                         // the owner of each slot after the joins and leaves in progress
	ownedSlots [table.Slots / 64]atomic.Uint64 // the slots whose home is this node; atomic for Expect
	gained     [table.Slots / 64]uint64        // of those, the ones that came shortly before rankedAt
	rankedAt   int64
	stale      bool // rank must run
	changedAt  int64
	serving    int // nodes that are homes
	present    int // members that are live
	counted    int // of those, the ones that have not left
	expected   int // members that have not left, live or not
}

// placement names the nodes that hold a slot's counts, by rendezvous hashing: the home, the keeper of
// its copy, and those two as they will be after the joins and leaves in progress. No node is
// named twice, and any may be nil.
type placement [4]*peer

func (o *placement) has(p *peer) bool { return slices.Contains(o[:], p) }

// owned returns 1 if this node is the home of an ID, and else 0.
func (v *view) owned(id uint64) uint64 {
	slot := uint(table.SlotOf(id))
	return v.ownedSlots[slot/64].Load() >> (slot % 64) & 1
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// topTwo returns the two peers with the highest scores for a slot.
func topTwo(slot int, peers []*peer) (first, second *peer) {
	var best, next uint64
	for _, p := range peers {
		switch score := mix(p.hash + uint64(slot)*0x9e3779b97f4a7c15); {
		case first == nil || score > best:
			first, second, best, next = p, first, score, best
		case second == nil || score > next:
			second, next = p, score
		}
	}
	return first, second
}

// rank brings the view up to date.
func (c *cluster) rank() {
	var now, soon []*peer
	c.present, c.counted, c.expected = 0, 0, 0
	for _, p := range c.peers {
		s := p.hello.State
		if p.live && (s == wire.Serving || s == wire.Leaving) {
			now = append(now, p)
		}
		if p.live && (s == wire.Serving || s == wire.Joining) {
			soon = append(soon, p)
		}
		c.countMember(p)
	}
	steady := slices.Equal(now, soon)
	var own [len(c.ownedSlots)]uint64
	for slot := range c.slots {
		var o placement
		o[0], o[1] = topTwo(slot, now)
		if c.successors[slot] = o[0]; !steady {
			first, second := topTwo(slot, soon)
			c.successors[slot] = first
			if !o.has(first) {
				o[2] = first
			}
			if !o.has(second) {
				o[3] = second
			}
		}
		if c.slots[slot] = o; o[0] == c.self {
			own[slot/64] |= 1 << (slot % 64)
		}
	}
	if !c.viewChangedRecently() {
		clear(c.gained[:])
	}
	for i := range c.gained {
		c.gained[i] |= own[i] &^ c.ownedSlots[i].Swap(own[i])
	}
	c.serving, c.stale, c.changedAt, c.rankedAt = len(now), false, c.now, c.now
}

// viewChangedRecently reports whether other nodes may still have an earlier view.
func (c *cluster) viewChangedRecently() bool { return c.now-c.rankedAt < c.heartbeat()*deadHeartbeats }

// inherits reports whether this node answers for a key of which another home may have lent tokens.
func (c *cluster) inherits(id uint64) bool {
	slot := table.SlotOf(id)
	return c.slots[slot][0] != c.self || c.viewChangedRecently() && c.gained[slot/64]>>(slot%64)&1 != 0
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

// route returns the node to ask about a key, and whether that only stands in for a silent home. It
// returns nil while this node starts and knows no home.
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

// stable reports whether a home is surely the only node that counts its keys.
func (c *cluster) stable() bool {
	return c.now-c.changedAt > stableAfter && c.present == len(c.members)
}

// minority reports whether this node is with less than half of the members.
func (c *cluster) minority() bool { return 2*c.counted < c.expected }

// openKey finds a key. A minority has its fraction of what the key had left.
func (c *cluster) openKey(k *count.Key, counts *count.Counts, id uint64, r *count.Rule) {
	if k.Open(counts, c.now, id, r); c.minority() {
		k.Restrict(max(1, c.counted), c.expected)
	}
}

// far reports whether a request should not wait for a peer.
func (c *cluster) far(p *peer) bool { return p != nil && p.link.Farther(int64(c.Wait)) }

func (c *cluster) placementOf(id uint64) *placement { return &c.slots[table.SlotOf(id)] }
