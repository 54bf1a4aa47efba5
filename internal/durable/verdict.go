package durable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// This file turns absent holders into gaps, and recovers gaps when the holders return.

// gapsOf returns the records of possible data loss for holders that are absent together. If enough
// of them have no files left, data of any age may be missing. If some have restarted from their
// last saves, the data since then may be missing even after the others return.
func (t *tracker) gapsOf(now time.Time, k *trackedKind, lost []holder, fatal int) (gaps []Gap) {
	expires := k.until
	if k.returned && t.invoiced(k) {
		expires = later(expires, now.Add(unknownFor)) // the successors may have recorded facts since
	}
	if len(lost) == 0 || !now.Before(expires) {
		return nil
	}
	gone := slices.DeleteFunc(slices.Clone(lost), holder.restarted)
	if len(gone) >= fatal {
		g := t.gapOf(k, gone, fatal)
		if !slices.ContainsFunc(gone, func(x holder) bool { return !x.lastSeen.Before(t.began) }) {
			g.From = k.whole
		}
		gaps = append(gaps, g)
	}
	if len(gone) < len(lost) {
		gaps = append(gaps, t.gapOf(k, lost, fatal))
	}
	for i := range gaps {
		gaps[i].To, gaps[i].Expires = now, expires
	}
	return gaps
}

// gapOf returns a gap with the ID, the cause and the start that follow from the absent holders.
func (t *tracker) gapOf(k *trackedKind, lost []holder, fatal int) Gap {
	slices.SortFunc(lost, func(a, b holder) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Generation, b.Generation))
	})
	g, id := Gap{Kind: k.Name, Fatal: fatal}, xxhash.New()
	var causes, silent []string
	for _, x := range lost {
		fmt.Fprintln(id, x.Generation)
		if x.restarted() {
			fmt.Fprintln(id, x.restartedAs)
			g.From, g.Fatal = earlier(cmp.Or(g.From, x.Unsaved), x.Unsaved), max(0, g.Fatal-1)
			causes = append(causes, x.Node+" ended without saving them, after a crash or with a failing disk")
			continue
		}
		g.Missing = append(g.Missing, x.Copy)
		switch {
		case !x.replaced:
			silent = append(silent, cmp.Or(x.Node, "another node"))
		case x.Node == t.self && k.damage != nil:
			causes = append(causes, fmt.Sprintf("at %s, %v", t.self, k.damage))
		default:
			causes = append(causes, x.Node+" has restarted without its data, or with an old disk")
		}
	}
	causes = causes[:min(len(causes), 3)]
	if len(silent) > 0 {
		causes = append(causes, noAnswer+strings.Join(silent[:min(len(silent), maxSilentNames)], ", "))
	}
	g.ID = fmt.Sprintf("%s-%08x", k.Name, uint32(id.Sum64()))
	g.Cause = k.Noun + allAbsent + strings.Join(causes, "; ")
	return g
}

// recoverGaps closes each gap for which enough of the missing nodes have returned with their files.
// If those files lack the last facts, a narrower gap replaces it.
func (t *tracker) recoverGaps(now time.Time) {
	for _, g := range slices.Clone(t.gaps) {
		if g.Kind == GapLog && t.knowsHistoryBefore(g.To) {
			t.gaps.recover(now, g.ID) // one node's manifest was damaged, but this node's lists replace it
		}
		if g.Fatal == 0 || g.Closed() {
			continue
		}
		lost, gone := t.stillLost(g)
		if gone >= g.Fatal {
			if g.Crash {
				t.extendCrash(now, g)
			}
			continue
		}
		t.gaps.recover(now, g.ID)
		i := slices.IndexFunc(t.kinds, func(k *trackedKind) bool { return k.Name == g.Kind })
		if i >= 0 && len(lost) >= g.Fatal && !g.Crash {
			rest := t.gapOf(t.kinds[i], lost, g.Fatal)
			rest.From = earlier(cmp.Or(g.From, rest.From), rest.From)
			rest.To = g.To
			rest.Expires = g.Expires
			rest.Accepted = g.Accepted
			t.gaps.add(rest)
		}
	}
}

// stillLost returns the copies of a gap that have not returned whole, and how many of them have not
// returned at all.
func (t *tracker) stillLost(g Gap) (lost []holder, gone int) {
	for _, c := range g.Missing {
		var back *observation
		for name, p := range t.peers {
			if name == t.self && !g.Crash { // this node's own files can close only the gap of a crash
				continue
			}
			if s := p.observation(name, g.Kind); s != nil && p.at.After(g.To) && s.continues(c) {
				back = s
			}
		}
		switch {
		case back == nil:
			lost, gone = append(lost, holder{Copy: c}), gone+1
		case back.lacksEndOf(c):
			lost = append(lost, holder{Node: back.node, Copy: c, Unsaved: back.unsaved, restartedAs: back.started})
		}
	}
	return lost, gone
}

// missing returns the provisional gaps. It also reports whether the caller should wait, because this
// process has just started or resumed, and its peers' reports are about to settle the matter.
func (t *tracker) missing(now time.Time, live []string) (doubts []Gap, wait bool) {
	doubts = t.doubts(now)
	// Reports are sent only while some node is active, so an inactive node might wait for them in vain.
	lacksGaps := t.active(now) && slices.ContainsFunc(live, func(name string) bool {
		p, seen := t.peers[name]
		return !seen || p.Gaps != t.gaps.digest()
	})
	starting := now.Sub(t.began) < discoveryTime
	justResumed := now.Before(t.stalledUntil)
	awaitsPeerGaps := starting && lacksGaps
	doubtsMayClear := len(doubts) > 0 && (starting || justResumed)
	return doubts, awaitsPeerGaps || doubtsMayClear
}

// doubts returns the gaps that would result if the nodes whose reports are overdue never returned.
func (t *tracker) doubts(now time.Time) (gaps []Gap) {
	overdue := t.overdueSince(now)
	for _, k := range t.kinds {
		if k.manyAbsent(overdue) {
			lost := slices.DeleteFunc(slices.Clone(k.list), func(x holder) bool { return !x.absent(overdue) })
			gaps = append(gaps, t.gapsOf(now, k, lost, k.fatal())...)
		}
		for _, w := range k.writers {
			if w.lastSeen.Before(overdue) || !w.replaced.IsZero() {
				gaps = append(gaps, t.crashOf(now, k, w))
			}
		}
	}
	for i := range gaps {
		gaps[i] = normalized(gaps[i])
	}
	return gaps
}

// overdueSince returns the time since which every running peer should have reported to this process.
func (t *tracker) overdueSince(now time.Time) time.Time {
	return later(t.began, now.Add(-t.silence/4))
}
