package durable

import (
	"cmp"
	"slices"
	"time"
)

// This file detects data loss. A node cannot detect it from its own state, because a table that was
// lost looks like one from a month without traffic. Every node therefore keeps, for each kind, a
// list of the holders (the nodes that have facts of that kind), and saves the list in its manifest.
//
// Each node's state of a kind has a random generation number. It is preserved across restarts while
// the files are intact, and is replaced when they are missing or damaged. Nodes report their
// generations to each other. A holder is absent if it has been silent for a while, reports another
// generation, has started from a disk that is older than its last report, or has restarted without
// the facts since its last save.
//
// A few absent holders are harmless, because the other nodes have their facts and replicate them
// again. The absent holder is then removed from the list. But if as many holders are absent at once
// as there are copies of a fact, some facts may have no copy left, and the node reports a gap. The
// gap is recovered if enough of those holders return with their state.
//
// For example, key counts have two copies, and the holders are a, b and c.
//
//   - b loses its disk, and restarts with a new generation. Once it has caught up, and both a and c
//     have reported since, the new b replaces the old one in the list. No gap is reported.
//   - b and c lose their disks together. Two holders are absent, so a reports a gap.
//   - a is the only node, and its file is deleted. The manifest lists one holder, the old a, which
//     is absent. So a reports a gap.
//   - All three are killed, and restart. Three holders are absent, so they report a gap that begins
//     at the oldest of their last saves.
//   - c stops, then b, and then a loses its disk. A node that hands over saves only its successors
//     as holders, so b's manifest lists only a. b reports a gap when it returns.

const (
	// silentReports is the number of report intervals after which a silent holder counts as absent.
	silentReports = 10
	// recopyTime is the time allowed for the remaining holders to replicate the facts of an absent
	// holder again.
	recopyTime = 5 * time.Second
)

// Copy identifies the state of one kind at one node.
type Copy struct {
	Generation uint64 `json:"generation,string" msgpack:"g"`
	// Version is the version of that node's manifest when the node last reported this copy.
	Version int64 `json:"version" msgpack:"v"`
}

// holder is a node that has data of one kind.
type holder struct {
	Node string `json:"node"`
	Copy
	// Unsaved is set if the node has restarted with files that lack this copy's facts since then.
	Unsaved     time.Time `json:"unsaved,omitzero"`
	restartedAs int64     // the first manifest version of the process that reported Unsaved
	caughtUp    time.Time // when the node became a candidate
	lastSeen    time.Time
	saved       bool // the entry comes from the manifest
	replaced    bool // the node is running, but has lost this copy
}

// restarted reports whether the copy has survived, except for its last facts.
func (x holder) restarted() bool { return !x.replaced && !x.Unsaved.IsZero() }

func (x holder) absent(silentSince time.Time) bool {
	return x.replaced || !x.Unsaved.IsZero() || x.lastSeen.Before(silentSince)
}

// holders tracks which nodes have data of one kind. It does no I/O. Callers pass in the time, which
// must never go backwards.
type holders struct {
	copies int // see Description.Copies
	list   []holder
	// candidates are nodes that have fetched the data from their peers, but do not count as holders
	// yet. A candidate is added to list once it is certain that no data had been lost when it
	// fetched.
	candidates []holder
}

// observe updates the list from a report, which may be this node's own.
func (h *holders) observe(now time.Time, s *observation) {
	listed := false
	for i := range h.list {
		switch x := &h.list[i]; {
		case s.continues(x.Copy) && (s.lacksEndOf(x.Copy) || !x.Unsaved.IsZero()):
			x.Node = s.node
			x.Unsaved = cmp.Or(x.Unsaved, s.unsaved)
			x.restartedAs = s.started
			x.replaced = false
		case s.continues(x.Copy):
			x.Node = s.node
			x.Version = max(x.Version, s.Version)
			x.lastSeen = now
			x.replaced = false
			listed = true
		case x.Node == s.node:
			x.replaced = true
		}
	}
	if s.handedOver {
		h.list = slices.DeleteFunc(h.list, func(x holder) bool { return s.continues(x.Copy) && x.Unsaved.IsZero() })
	}
	i := slices.IndexFunc(h.candidates, func(x holder) bool { return x.Node == s.node })
	wanted := !listed && s.holds && !s.handedOver
	if i >= 0 && (!wanted || !s.continues(h.candidates[i].Copy)) {
		h.candidates = slices.Delete(h.candidates, i, i+1)
		i = -1
	}
	if wanted && i < 0 {
		h.candidates = append(h.candidates, holder{Node: s.node, Copy: s.Copy, lastSeen: now, caughtUp: now})
	} else if wanted {
		h.candidates[i].Copy, h.candidates[i].lastSeen = s.Copy, now
	}
}

// fatal returns the smallest number of nodes whose simultaneous absence may lose data.
func (h *holders) fatal() int {
	all := len(h.list)
	if h.copies == 0 {
		return all
	}
	return min(h.copies, all)
}

func (h *holders) onlyAt(node string) bool { return len(h.list) == 1 && h.list[0].Node == node }

// manyAbsent reports whether so many holders are absent that data may be lost.
func (h *holders) manyAbsent(silentSince time.Time) bool {
	n := 0
	for _, x := range h.list {
		if x.absent(silentSince) {
			n++
		}
	}
	return n > 0 && n >= h.fatal()
}

// safeAt reports whether enough nodes have reported since t to prove that all data still had a copy
// at t.
func (h *holders) safeAt(t time.Time) bool {
	unseen := 0
	for _, x := range h.list {
		if x.lastSeen.Before(t) {
			unseen++
		}
	}
	return len(h.list) == 0 || unseen < h.fatal()
}

// step updates the list of nodes that hold the data. If so many are absent at once that data may be
// lost, it removes them and returns them as lost. It also returns the number of absent nodes at
// which that happens. With wait, it returns none as lost yet.
func (h *holders) step(now time.Time, silence time.Duration, wait bool) (lost []holder, fatal int) {
	silentBefore := now.Add(-silence)
	absent := func(x holder) bool { return x.absent(silentBefore) }
	for _, x := range slices.Clone(h.list) {
		switch {
		case !absent(x):
		case h.safeAt(x.lastSeen.Add(recopyTime)):
			h.list = slices.DeleteFunc(h.list, func(y holder) bool { return y == x })
		default:
			lost = append(lost, x)
		}
	}
	if fatal = h.fatal(); len(lost) < fatal || wait {
		lost = nil
	} else {
		h.list = slices.DeleteFunc(h.list, absent)
	}
	h.candidates = slices.DeleteFunc(h.candidates, func(c holder) bool {
		if len(lost) == 0 && !h.safeAt(c.caughtUp) { // after a loss, the candidates have all that is left
			return c.caughtUp.Before(silentBefore) // its next report makes it a candidate again
		}
		h.list = append(slices.DeleteFunc(h.list, func(x holder) bool { return x.Node == c.Node }), c)
		return true
	})
	return lost, fatal
}
