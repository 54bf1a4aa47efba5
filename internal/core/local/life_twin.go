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
	node            *Node
	newIncarnation  func(floor uint64) (uint64, error)
	duplicate       Duplicate
	stateOutdatedAt int64 // when the state file was found to be an old copy; 0 for never
}

// NewIdentity returns an identity that gets its incarnations from newIncarnation.
func NewIdentity(node *Node, newIncarnation func(floor uint64) (uint64, error)) *Identity {
	return &Identity{node: node, newIncarnation: newIncarnation}
}

// duplicateWindow is how long a sighting counts, in ns.
const duplicateWindow = int64(10 * time.Minute)

// Duplicate is what is known of another process of this name.
type Duplicate struct {
	Seen    int    // sightings in all
	Last    int64  // the newest, lease clock; 0 for never
	Above   uint64 // the highest incarnation of the name seen then
	Yielded bool   // this process gave way: it enforces nothing until it is restarted
}

// Recent reports whether the other was seen lately.
func (t Duplicate) Recent(now int64) bool { return t.Seen > 0 && now-t.Last < duplicateWindow }

// Duplicate returns what is known of another process of this name.
func (i *Identity) Duplicate() Duplicate { return i.duplicate }

// StateOutdated reports whether the state file was recently found to be an old copy.
func (i *Identity) StateOutdated(now int64) bool {
	return i.stateOutdatedAt != 0 && now-i.stateOutdatedAt < duplicateWindow
}

// incarnationJump is how far a new life begins above the one that was seen: an hour's worth
// of incarnations. A node without a state file whose clock was set back may meet several
// of its former lives in turn, which must not look like a twin. One step passes most of
// them, and only a life at least a step higher counts as a twin's answer.
const incarnationJump = uint64(time.Hour/time.Millisecond) << ledger.IncarnationRandomBits

// Overtaken begins a new life or yields, after a peer reported a later life of this
// name. That was a twin, or a former process whose state file was replaced by an old copy.
func (i *Identity) Overtaken(now int64) {
	if i.duplicate.Yielded {
		return
	}
	if i.node.Ledger.MemoryOld() && i.stateOutdatedAt == 0 {
		i.stateOutdatedAt = now
		i.node.CountDrop("memory-outdated")
	} else {
		i.node.CountDrop("own-name-higher")
		i.duplicate.Yielded = i.duplicate.Recent(now) && i.node.Ledger.HighestOwn()-i.node.Ledger.Incarnation() >= incarnationJump
		i.duplicate.Seen, i.duplicate.Last, i.duplicate.Above = i.duplicate.Seen+1, now, i.node.Ledger.HighestOwn()
	}
	if !i.duplicate.Yielded {
		inc, err := i.newIncarnation(min(i.node.Ledger.HighestOwn()+incarnationJump, max(i.node.Ledger.HighestOwn(), ledger.MaxIncarnation-incarnationJump)))
		if err == nil {
			err = i.node.Ledger.Restart(now, inc)
		}
		if err != nil {
			i.node.CountDrop("no-new-life")
		}
	}
}
