package durable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// This file records the last moments of a process that ended without a handover or a final save.
// Key counts are copied and saved only after the request has been admitted, so such a process takes
// a few of them with it, even though all older counts have another copy. The record is a gap with
// Crash set. It has two sources:
//
//   - The node itself, if it restarts from a manifest that was written while the process ran.
//   - Its peers, which keep a list of the writers: the processes that may have uncopied facts. A
//     writer leaves the list when it reports that it has handed everything over, which the peers
//     pass on to those that missed it. If it becomes absent instead, they record a gap. That gap is
//     recovered if the node reports again with its files. It was then only paused or cut off, or it
//     has recorded the crash itself.
//
// The gap of a node that restarts with its disk begins up to 12 s before the crash, and ends at the
// restart, but at most manifestLag after the crash. The peers' gap begins about 3 s before the
// crash. It ends when the node returns without its files, or, if it stays away for cutOffMax, 10 s
// after the crash.

const (
	crashPrefix = "crash-"
	// maxFinished is the number of handovers that a report passes on. It must fit into a datagram.
	maxFinished = 12
	// manifestLag bounds how long a process runs on after the last save of its manifest.
	manifestLag = 3 * manifestEvery
	// cutOffMax is how long an absent writer is assumed to have admitted requests out of reach of
	// its peers, if it then returns without its files. Without a bound, a node name that is used
	// again after weeks would make all those weeks uncertain.
	cutOffMax = time.Hour
)

// CrashCause follows the node's name in the cause of a gap with Crash set.
const CrashCause = " crashed or became unreachable"

// writer is a peer's process that may have facts without another copy.
type writer struct {
	Node string `json:"node"`
	Copy
	// Copied is the time before which all facts of the process have another copy.
	Copied   time.Time `json:"copied"`
	lastSeen time.Time
	replaced time.Time // when a process without its files first reported under its name
}

// writes reports whether this process may have facts that no other node has.
func (k *trackedKind) writes() bool { return k.progress.Billed && !k.finished }

// observeWriter updates the list of writers from a peer's report.
func (k *trackedKind) observeWriter(now time.Time, s *observation) {
	k.noteFinished(s.finished)
	if k.progress.Billed && s.handedOver && !s.writes {
		k.noteFinished([]Copy{s.Copy})
	}
	k.writers = slices.DeleteFunc(k.writers, func(w writer) bool {
		return s.continues(w.Copy) || slices.ContainsFunc(k.finishedPeers, func(c Copy) bool { return c.includes(w.Copy) })
	})
	for i := range k.writers {
		if w := &k.writers[i]; w.Node == s.node && w.replaced.IsZero() {
			w.replaced = now
		}
	}
	if s.writes {
		k.writers = append(k.writers, writer{Node: s.node, Copy: s.Copy, Copied: s.copied, lastSeen: now})
	}
}

// includes reports whether c is the copy other, or a later state of it.
func (c Copy) includes(other Copy) bool {
	return c.Generation == other.Generation && c.Version >= other.Version
}

// noteFinished adds processes to the list of those that have handed everything over.
func (k *trackedKind) noteFinished(copies []Copy) {
	for _, c := range copies[:min(len(copies), maxFinished)] {
		if slices.ContainsFunc(k.finishedPeers, func(known Copy) bool { return known.includes(c) }) {
			continue
		}
		all := append(slices.DeleteFunc(slices.Clone(k.finishedPeers), c.includes), c)
		slices.SortFunc(all, func(a, b Copy) int {
			return cmp.Or(cmp.Compare(b.Version, a.Version), cmp.Compare(a.Generation, b.Generation))
		})
		k.finishedPeers = all[:min(len(all), maxFinished)]
	}
}

// recordCrashes turns the writers that have been silent since a given time into gaps.
func (t *tracker) recordCrashes(now time.Time, k *trackedKind, silentSince time.Time) {
	k.writers = slices.DeleteFunc(k.writers, func(w writer) bool {
		if !w.lastSeen.Before(silentSince) {
			return false
		}
		t.gaps.add(t.crashOf(now, k, w))
		return true
	})
}

// crashOf returns the gap for an absent writer.
func (t *tracker) crashOf(now time.Time, k *trackedKind, w writer) Gap {
	g := crashGap(k, w.Node, w.Copy, w.Copied, later(w.replaced, earlier(now, w.lastSeen.Add(t.silence))))
	if w.replaced.IsZero() {
		g.Missing, g.Fatal = []Copy{w.Copy}, 1
	}
	return g
}

// recordOwnCrash records the last moments of this node's previous process, if it needs a gap.
func (t *tracker) recordOwnCrash(k *trackedKind, saved manifestKind) {
	if saved.Unsaved.IsZero() || saved.Copied.IsZero() {
		return
	}
	from, to := later(saved.Unsaved, saved.Copied), earlier(t.began, time.UnixMilli(t.loaded).Add(manifestLag))
	// The ID differs from that of the peers' gap, which is about to be recovered.
	t.gaps.add(crashGap(k, t.self, Copy{saved.Generation, -t.loaded}, earlier(from, to), later(from, to)))
}

func crashGap(k *trackedKind, node string, c Copy, from, to time.Time) Gap {
	return Gap{
		ID: fmt.Sprintf("%s%08x", crashIDPrefix(node), uint32(xxhash.Sum64(fmt.Appendln(nil, c)))), Kind: k.Name, Crash: true,
		From: from, To: to, Expires: later(k.until, to), Cause: node + CrashCause,
	}
}

func crashIDPrefix(node string) string {
	return fmt.Sprintf("%s%08x-", crashPrefix, uint32(xxhash.Sum64String(node)))
}

// extendSilent moves the end of each absent writer's gap to the present, for up to cutOffMax. A node that
// was only cut off is still admitting requests. The result is provisional, and must not be recorded.
func extendSilent(now time.Time, gaps []Gap) []Gap {
	for i := range gaps {
		if g := &gaps[i]; g.Crash && g.Fatal > 0 && now.Sub(g.To) <= cutOffMax {
			g.To, g.Expires = later(g.To, now), later(g.Expires, now)
		}
	}
	return gaps
}

// extendCrash moves the end of a writer's gap to the present if the node has just returned without
// its files, because it may have admitted requests until then.
func (t *tracker) extendCrash(now time.Time, g Gap) {
	if now.Sub(g.To) > cutOffMax {
		return
	}
	for name, p := range t.peers {
		if s := p.observation(name, g.Kind); s != nil && strings.HasPrefix(g.ID, crashIDPrefix(name)) && !s.continues(g.Missing[0]) {
			g.To = later(now, g.To.Add(time.Millisecond))
			g.Missing = nil
			g.Fatal = 0
			t.gaps.add(g)
			return
		}
	}
}
