package durable

import (
	"slices"
	"time"
)

// This file lets a node with outdated lists rely on a peer whose lists are current. While a node is
// down or cut off, other nodes may hand their state over and leave. The node cannot tell that from
// a loss, but a peer that watched them leave can. Such a peer "vouches" for the cluster's state. A
// node then drops the absent nodes from its lists, and recovers the gaps that it has reported
// because of them.
//
// A peer must not vouch for nodes that it never knew, so three conditions apply:
//
//   - Its lists are complete: every node on them has reported, and no gap that it has reported
//     itself is outstanding. It states the time of the oldest of those reports.
//   - It has the same origin, a number that identifies an unbroken history of the lists. A new node
//     adopts the origin of a peer that vouches. A node whose state was lost, or that has watched a
//     loss become final, starts a new one. So an empty cluster cannot vouch for an earlier one. A
//     holder from this node's manifest that still has its files needs no such proof.
//   - It awaits nobody. A node that was down or cut off may have missed new holders. It therefore
//     waits until the nodes that it knew have complete lists themselves.
//
// A node relies on such a peer only while it receives reports from as many nodes as the peer lists.
// Otherwise it could drop holders that the peer still watches, and later vouch for their absence.
//
// For example, a cluster of a to f shrinks to a, b and c. Later d returns, with a manifest that
// still lists e and f. a vouches, so d drops both. If a, b and c had lost their disks instead, they
// would have a new origin, and d would report the loss.

// history is the state that decides whether this node vouches for one kind.
type history struct {
	// origin is 0 until the node has adopted or started one. It is the wall clock in milliseconds
	// at that start. When two histories meet, the lower number continues.
	origin int64
	// reported has the IDs of the outstanding gaps that this node has reported because of absent
	// peers. reportedAt is the time of the latest, or the start of the process.
	reported   []string
	reportedAt time.Time
	awaited    map[string]time.Time // by node: when its lists must have been complete
}

// accounted reports whether every node on the lists has reported to this process with all its data.
func (t *tracker) accounted(k *trackedKind) bool {
	return len(k.reported) == 0 &&
		!slices.ContainsFunc(k.list, func(x holder) bool { return x.absent(t.began) }) &&
		!slices.ContainsFunc(k.writers, func(w writer) bool { return w.lastSeen.Before(t.began) })
}

// completeAt returns the time as of which this node's lists are complete, or zero if they are not.
func (t *tracker) completeAt(k *trackedKind) (oldest time.Time) {
	// A node that had handed over knows nothing but what its successors know.
	awaitsSuccessors := k.returned && len(k.awaited) > 0
	if !t.accounted(k) || awaitsSuccessors || len(k.list)+len(k.writers) == 0 {
		return time.Time{}
	}
	oldest = Forever
	for _, x := range k.list {
		oldest = earlier(oldest, x.lastSeen)
	}
	for _, w := range k.writers {
		oldest = earlier(oldest, w.lastSeen)
	}
	return oldest
}

// knowsHistoryBefore reports whether this node's lists are complete, and go back to before a time.
func (t *tracker) knowsHistoryBefore(at time.Time) (knows bool) {
	for _, k := range t.kinds {
		if !t.accounted(k) {
			return false
		}
		knows = knows || k.origin != 0 && k.origin < at.Add(-time.Second).UnixMilli()
	}
	return knows
}

// observeHistory applies what a peer's report says about the peer's own lists.
func (t *tracker) observeHistory(now time.Time, k *trackedKind, s *observation) {
	if since, ok := k.awaited[s.node]; ok && s.complete.After(since) {
		delete(k.awaited, s.node)
	}
	if !s.vouches || !s.complete.After(t.began) || s.holders > t.reporting(now) {
		return
	}
	known := slices.ContainsFunc(k.list, func(x holder) bool { return x.saved && s.continues(x.Copy) })
	if s.origin == k.origin || known && len(k.reported) == 0 {
		t.dropAbsent(k, s)
	}
	if s.origin == k.origin && s.complete.After(k.reportedAt) {
		for _, id := range k.reported {
			t.gaps.recover(now, id)
		}
		k.reported, k.awaited = nil, nil
	}
	// A new node must first have had the time to receive a report from each node that the peer lists.
	adoptsFirstOrigin := k.origin == 0 && s.complete.Sub(t.began) > reportEvery(0)
	joinsOlderHistory := s.origin < k.origin && t.accounted(k) // when two histories meet, the lower origin continues
	if adoptsFirstOrigin || joinsOlderHistory {
		k.origin = s.origin
	}
}

// reporting returns the number of nodes, including this one, whose reports are not overdue.
func (t *tracker) reporting(now time.Time) (n int) {
	for _, p := range t.peers {
		if !p.at.Before(t.overdueSince(now)) {
			n++
		}
	}
	return n
}

// dropAbsent removes from the lists the nodes that a vouching peer has accounted for.
func (t *tracker) dropAbsent(k *trackedKind, s *observation) {
	covers := func(lastSeen time.Time) bool {
		// A node that reported to this process counts only if the peer was already watching it.
		return lastSeen.Before(t.began) || s.began.Add(discoveryTime).Before(lastSeen) && s.complete.After(lastSeen.Add(recopyTime))
	}
	k.writers = slices.DeleteFunc(k.writers, func(w writer) bool { return w.lastSeen.Before(t.began) })
	if k.onlyAt(t.self) {
		return // this node had the only copy, whatever the peer has
	}
	k.list = slices.DeleteFunc(k.list, func(x holder) bool { return covers(x.lastSeen) })
}

// reportLost records the gaps for holders that were absent together.
func (t *tracker) reportLost(now time.Time, k *trackedKind, lost []holder, fatal int) {
	ownLost := slices.ContainsFunc(lost, func(x holder) bool { return x.Node == t.self && x.replaced })
	for _, g := range t.gapsOf(now, k, lost, fatal) {
		t.gaps.add(g)
		if g.Fatal > 0 && !ownLost {
			k.reported, k.reportedAt = append(k.reported, g.ID), now
		}
	}
	if ownLost {
		k.startHistory(now)
	}
	if k.awaited == nil {
		k.awaited = map[string]time.Time{}
	}
	for _, x := range lost {
		if x.Node != t.self {
			k.awaited[x.Node] = now
		}
	}
}

func (h *history) startHistory(now time.Time) {
	*h = history{origin: max(now.UnixMilli(), h.origin+1), reportedAt: now}
}

// unaidedOrigin returns the origin with which this node continues if it stops waiting for the nodes that
// it awaits. One of them may have reported an open gap, because it knew of a later holder than this node
// did. This node's history then begins after that gap, so that it never vouches for the lost copies.
func (t *tracker) unaidedOrigin(now time.Time, k *trackedKind) int64 {
	origin := k.origin
	if origin == 0 || len(k.awaited) == 0 || len(k.reported) > 0 {
		return origin
	}
	for _, g := range t.gaps {
		if g.Kind == k.Name && g.Fatal > 0 && g.Open(now) {
			origin = max(origin, g.To.UnixMilli()+1)
		}
	}
	return origin
}

// stepHistory follows the fate of the gaps that this node has reported.
func (t *tracker) stepHistory(now time.Time, k *trackedKind) {
	final := false
	k.reported = slices.DeleteFunc(k.reported, func(id string) bool {
		g := t.gaps.find(id)
		if g != nil && !g.Closed() && !g.Open(now) { // the gap has expired or was accepted, and the facts never came back
			final = true
		}
		return g == nil || !g.Open(now)
	})
	peerHasOrigin := false
	for _, p := range t.peers {
		peerHasOrigin = peerHasOrigin || p.Kinds[k.Name].Origin != 0
	}
	// A history begins after a final loss, or when there is state but no node has an origin for it yet.
	needsFirstOrigin := k.origin == 0 && !peerHasOrigin && len(k.list)+len(k.writers) > 0
	if final || needsFirstOrigin {
		k.startHistory(now)
	}
	if t.accounted(k) {
		for name := range k.awaited {
			if _, reports := t.peers[name]; !reports {
				k.origin = t.unaidedOrigin(now, k)
				delete(k.awaited, name)
			}
		}
		k.returned = k.returned && len(k.awaited) > 0
	}
}
