package local

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// Identity ensures that this process has the highest incarnation of its node name (rule
// "unique-incarnation").
//
// Duplicate nodes are two running processes with the same name. If neither the lock on the data
// directory nor the gossip port prevents that, each detects the other through its peers. The
// process with the lower incarnation starts a new incarnation above the other's, and has no base
// until peers confirm it. To keep the two from overtaking each other forever, a process that is
// overtaken a second time yields: it admits nothing until it is restarted. The older process is
// overtaken first, so it is the one that yields.
type Identity struct {
	node            *Node
	newIncarnation  func(floor uint64) (uint64, error)
	duplicate       Duplicate
	stateOutdatedAt int64 // when the state file was found to be an old copy; 0 for never
}

// NewIdentity returns an Identity that gets its incarnations from newIncarnation.
func NewIdentity(node *Node, newIncarnation func(floor uint64) (uint64, error)) *Identity {
	return &Identity{node: node, newIncarnation: newIncarnation}
}

// duplicateWindow is how long the sighting of a duplicate node stays relevant, in nanoseconds.
const duplicateWindow = int64(10 * time.Minute)

// Duplicate records the sightings of another process with this node's name.
type Duplicate struct {
	Seen    int   // total number of sightings
	Last    int64 // time of the latest sighting, on the lease clock; 0 for never
	Yielded bool  // this process has given way, and admits nothing until it is restarted
}

// Recent reports whether the duplicate was seen within duplicateWindow.
func (t Duplicate) Recent(now int64) bool { return t.Seen > 0 && now-t.Last < duplicateWindow }

// Duplicate returns how often and when another process with this node's name was detected.
func (i *Identity) Duplicate() Duplicate { return i.duplicate }

// StateOutdated reports whether the state file was recently found to be an outdated copy.
func (i *Identity) StateOutdated(now int64) bool {
	return i.stateOutdatedAt != 0 && now-i.stateOutdatedAt < duplicateWindow
}

// incarnationJump is how far a new incarnation number starts above the higher one that a peer
// reported: an hour's worth of numbers. A node without a state file whose clock was set back may
// see several of its own earlier incarnations in turn, and must not mistake them for a duplicate
// node. One jump passes most of them. A running duplicate would jump too, so only an incarnation
// that is at least one jump higher counts as evidence of a duplicate.
const incarnationJump = uint64(time.Hour/time.Millisecond) << ledger.IncarnationRandomBits

// Overtaken starts a new incarnation or yields, after a peer has reported a higher incarnation of
// this node's name. The cause is either a duplicate node, or a state file that was replaced by an
// outdated copy.
//
// Of two processes with one name, the one with the lower incarnation gives up all its capacity and
// rejoins with a higher number. If a process is overtaken again within duplicateWindow, it yields:
// it admits no requests until it is restarted. Otherwise the two would overtake each other forever.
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
		i.duplicate.Seen, i.duplicate.Last = i.duplicate.Seen+1, now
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
