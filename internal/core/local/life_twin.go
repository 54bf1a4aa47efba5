package local

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// Identity keeps the node's incarnation the highest of its name (rule "unique-life").
//
// Twins are two live processes with one name. If neither the lock on the data directory
// nor the gossip port prevents that, each learns of the other through its peers. The
// lower one stops and begins a new life above the other, without a base until it is
// proved. To keep them from overtaking each other forever, a process that is overtaken
// a second time yields: it enforces 0 until it is restarted. The older process is
// overtaken first, so it yields and the other does not.
type Identity struct {
	node      *Node
	newLife   func(floor uint64) (uint64, error)
	twin      Twin
	memoryOld int64 // when the state file was found to be an old copy; 0 for never
}

// NewIdentity returns an identity that gets its incarnations from newLife.
func NewIdentity(node *Node, newLife func(floor uint64) (uint64, error)) *Identity {
	return &Identity{node: node, newLife: newLife}
}

// twinWindow is how long a sighting counts, in ns.
const twinWindow = int64(10 * time.Minute)

// Twin is what is known of another process of this name.
type Twin struct {
	Seen    int    // sightings in all
	Last    int64  // the newest, lease clock; 0 for never
	Above   uint64 // the highest incarnation of the name seen then
	Yielded bool   // this process gave way: it enforces nothing until it is restarted
}

// Recent reports whether the other was seen lately.
func (t Twin) Recent(now int64) bool { return t.Seen > 0 && now-t.Last < twinWindow }

// Twin returns what is known of another process of this name.
func (i *Identity) Twin() Twin { return i.twin }

// MemoryOld reports whether the state file was recently found to be an old copy.
func (i *Identity) MemoryOld(now int64) bool {
	return i.memoryOld != 0 && now-i.memoryOld < twinWindow
}

// aboveFormer is how far a new life begins above the one that was seen: an hour's worth
// of incarnations. A node without a state file whose clock was set back may meet several
// of its former lives in turn, which must not look like a twin. One step passes most of
// them, and only a life at least a step higher counts as a twin's answer.
const aboveFormer = uint64(time.Hour/time.Millisecond) << ledger.IncarnationRandomBits

// Overtaken begins a new life or yields, after a peer reported a later life of this
// name. That was a twin, or a former process whose state file was replaced by an old copy.
func (i *Identity) Overtaken(now int64) {
	if i.twin.Yielded {
		return
	}
	if i.node.Ledger.MemoryOld() && i.memoryOld == 0 {
		i.memoryOld = now
		i.node.CountDrop("memory-outdated")
	} else {
		i.node.CountDrop("own-name-higher")
		i.twin.Yielded = i.twin.Recent(now) && i.node.Ledger.HighestOwn()-i.node.Ledger.Incarnation() >= aboveFormer
		i.twin.Seen, i.twin.Last, i.twin.Above = i.twin.Seen+1, now, i.node.Ledger.HighestOwn()
	}
	if !i.twin.Yielded {
		inc, err := i.newLife(min(i.node.Ledger.HighestOwn()+aboveFormer, max(i.node.Ledger.HighestOwn(), ledger.MaxIncarnation-aboveFormer)))
		if err == nil {
			err = i.node.Ledger.Restart(now, inc)
		}
		if err != nil {
			i.node.CountDrop("no-new-life")
		}
	}
}
