package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// When a key has used half of its amount, its owner sends a closure to every member. A closure has two uses.
// It ends the member's local reserve of the key (reserves.go). And a side that loses the key's count knows that a key
// without a closure has more than half left (sides.go).

// closures holds the closures that this node has sent or received. A shard lasts as long as its closure, and has a
// level if the key is past half. At the key's owner, its amount is the time up to which all reserves are known to be
// closed, in milliseconds.
type closures struct {
	*network
	keys *table.Table
	// slotUntil stands in for the closures that did not fit, since a promise must not be lost. It is nil until the first.
	slotUntil []int64
}

// closuresDivisor bounds the closures of a node, as a fraction of its table of counts.
const closuresDivisor = 2

func newClosures(n *network) *closures {
	return &closures{network: n, keys: table.New(n.MaxShards/closuresDivisor, false)}
}

// isClosable reports whether the counts of a rule get closures, and so have local reserves.
func isClosable(r *count.Rule) bool { return !r.Strict && !r.Sum && !r.IsBrief() }

// halfOf returns the units that a key has left when it is closed. All local reserves together are no more.
func halfOf(r *count.Rule) int64 { return r.Capacity() / 2 }

func (cs *closures) closureOf(id uint64) *table.Shard {
	if found := cs.keys.Find(id); len(found) > 0 && found[0].End() > cs.now {
		return &found[0]
	}
	return nil
}

// isClosed reports whether this node has no reserve of a key.
func (cs *closures) isClosed(id uint64) bool {
	//mutant:closure-is-kept/full set false at 2
	return cs.closureOf(id) != nil || cs.isSlotClosed(id)
}

func (cs *closures) isSlotClosed(id uint64) bool {
	return cs.slotUntil != nil && cs.now < cs.slotUntil[table.SlotOf(id)]
}

func (cs *closures) isPastHalf(id uint64) bool {
	l := cs.closureOf(id)
	return l != nil && l.Level() > 0
}

// closeKey records a closure. It returns nil if the whole slot had to be closed instead.
func (cs *closures) closeKey(id uint64, length time.Duration, pastHalf bool) *table.Shard {
	until := cs.now + int64(length)
	found := cs.keys.Find(id)
	if len(found) == 0 {
		found = cs.keys.Insert(cs.now, id, 0)
	}
	if len(found) == 0 {
		if cs.slotUntil == nil {
			cs.slotUntil = make([]int64, table.Slots)
		}
		cs.slotUntil[table.SlotOf(id)] = max(cs.slotUntil[table.SlotOf(id)], until)
		return nil
	}
	l := &found[0]
	if l.End() <= cs.now {
		*l = table.Shard{ID: id}
	}
	l.SetEnd(max(l.End(), until))
	if pastHalf {
		l.SetLevel(table.HalfLevel)
	}
	return l
}

func confirmedUntil(l *table.Shard) int64 {
	if l == nil {
		return 0
	}
	return l.Used() * int64(time.Millisecond)
}

func setConfirmedUntil(l *table.Shard, at int64) {
	if l != nil {
		l.SetUsed(max(l.Used(), at/int64(time.Millisecond)+1))
	}
}

// noticeOf returns the item that passes on a closure, or a count that has passed half, without asking for a confirmation.
func (cs *closures) noticeOf(l *table.Shard) *wire.Closure {
	return &wire.Closure{ID: l.ID, For: time.Duration(l.End() - cs.now), PastHalf: l.Level() > 0}
}
