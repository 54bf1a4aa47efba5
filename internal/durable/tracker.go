package durable

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// unknownFor is how long a loss is reported if the expiry of the lost facts is unknown. It is the
// length of the longest month.
const unknownFor = 31 * 24 * time.Hour

// stallTime is the time between two steps above which a process assumes that it was paused.
const stallTime = 6 * stepEvery

// tracker makes the driver's decisions: when a catch-up has timed out, and when to report a gap. It
// does no I/O. The times passed to it must have both a wall clock and a monotonic reading.
type tracker struct {
	self                     string
	began                    time.Time
	version, loaded, started int64
	since                    int64 // see Driver.Since
	kinds                    []*trackedKind
	gaps                     gapLog
	peers                    map[string]receivedReport
	senders                  map[string]sender // outlasts the entries of peers
	members                  []string          // see View.Members
	stage                    stage
	silence                  time.Duration // after which a peer counts as absent
	steppedAt, stalledUntil  time.Time
}

// stage is how far the process is in its shutdown.
type stage int

const (
	serving  stage = iota
	leaving        // it may still admit requests
	draining       // it only finishes the requests in flight
	left           // the handover has succeeded or failed
	closed         // the final saves have succeeded or failed
)

type trackedKind struct {
	Description
	holders
	history
	writers       []writer
	finishedPeers []Copy // see observation.finished; newest first, and never changed in place
	generation    uint64
	damage        error // damage that this process found in the kind's files
	progress      Progress
	until         time.Time // when the last fact at any node expires
	waitingSince  time.Time // zero unless the kind is catching up
	undecidedAt   time.Time // when this node last may have been the one that is cut off

	// The facts that this process recorded before copied are at another node too, and those that it
	// had at savedAt are in its files. At movedAt it last received older facts from other nodes.
	copied, savedAt, movedAt time.Time
	// inherited is the time since which the files lack the facts of the previous process. It is
	// reported to the peers until inheritedUntil, and zero otherwise.
	inherited, inheritedUntil time.Time

	handedOver bool // other nodes have taken over this node's copy
	finished   bool // they also have all that this process has recorded, and it records no more
	returned   bool // the previous process had handed over, so the saved list names its successors
	// whole is a time before which this node's files have every fact of the cluster, or zero. It
	// applies only while the node relies on its successors.
	whole time.Time
}

func newTracker(now time.Time, self string, m *manifest) *tracker {
	t := &tracker{self: self, began: now, loaded: m.Version, started: max(now.UnixMilli(), m.Version+1), peers: map[string]receivedReport{}}
	t.senders = map[string]sender{}
	t.version = t.loaded
	t.since = cmp.Or(m.Since, now.UnixMilli())
	t.silence = silentReports * reportEvery(0)
	for _, g := range m.Gaps {
		t.gaps.add(g)
	}
	return t
}

// addKind registers a kind of state, and compares what was loaded with the manifest to detect
// damage. fresh is a random number. It becomes the generation (the id of this node's copy) if the
// copy is new or damaged.
func (t *tracker) addKind(d Description, saved manifestKind, found Loaded, fresh uint64) *trackedKind {
	k := &trackedKind{Description: d, generation: saved.Generation, damage: found.Damage, until: saved.Until}
	t.loadLists(k, saved)
	beforeStart := t.began.Add(-time.Nanosecond)
	switch {
	case k.damage != nil:
	case saved.Stored && !found.Found:
		k.damage = errors.New("their files have vanished from cluster.data_dir")
	case found.Extent.File == saved.Extent.File && found.Extent.Length < saved.Extent.Length:
		k.damage = errors.New("their file in cluster.data_dir has been cut short")
	}
	if k.damage != nil {
		own := func(x holder) bool { return x.Generation == saved.Generation }
		if i := slices.IndexFunc(k.list, own); i >= 0 {
			k.list[i].Node = t.self
		} else {
			k.list = append(k.list, holder{Node: t.self, Copy: Copy{Generation: fresh - 1}, lastSeen: beforeStart})
		}
		k.whole = time.Time{}
		if k.until.IsZero() {
			k.until = t.began.Add(unknownFor)
		}
	}
	// The previous process may have saved data and then stopped before it added itself to the list
	// of nodes with a copy. Its files still count as a copy.
	if k.damage == nil && saved.Stored && !saved.HandedOver && !slices.ContainsFunc(k.list, func(x holder) bool { return x.Node == t.self || x.Generation == k.generation }) {
		k.list = append(k.list, holder{Node: t.self, Copy: Copy{k.generation, t.loaded}, lastSeen: beforeStart})
	}
	t.inherit(k, saved)
	if k.damage != nil || k.generation == 0 {
		k.generation = fresh
	}
	t.kinds = append(t.kinds, k)
	return k
}

// loadLists takes a kind's lists from the manifest. The nodes on them have not reported to this
// process yet, so they count as silent since the process started.
func (t *tracker) loadLists(k *trackedKind, saved manifestKind) {
	k.holders, k.writers = holders{copies: k.Copies, list: saved.Holders}, saved.Writers
	k.history = history{origin: saved.Origin, reported: saved.Reported, reportedAt: t.began, awaited: map[string]time.Time{}}
	if k.origin == 0 && len(k.list) > 0 {
		k.origin = t.since // the manifest has no origin, and all nodes with such a manifest agree on this one
	}
	k.returned = saved.HandedOver
	k.whole = saved.Whole
	k.copied = t.began
	k.savedAt = t.began
	beforeStart := t.began.Add(-time.Nanosecond)
	for i, x := range k.list {
		k.list[i].lastSeen, k.list[i].saved = beforeStart, true
		if x.Node != t.self {
			k.awaited[x.Node] = t.began
		}
	}
	for i := range k.writers {
		k.writers[i].lastSeen = beforeStart
	}
}

// inherit accounts for the facts that the previous process did not save.
func (t *tracker) inherit(k *trackedKind, saved manifestKind) {
	t.recordOwnCrash(k, saved)
	if k.damage != nil {
		return
	}
	k.inherited, k.inheritedUntil = saved.Unsaved, t.began.Add(t.silence)
	if i := slices.IndexFunc(k.list, func(x holder) bool { return x.Generation == k.generation }); i >= 0 {
		k.inherited = cmp.Or(k.list[i].Unsaved, saved.Unsaved)
		k.list[i].Unsaved = k.inherited
	} else if saved.HandedOver {
		k.inherited = time.Time{}
	}
}

// active reports whether any node has unexpired data or gaps. If none has, this node sends no
// reports and saves no manifest.
func (t *tracker) active(now time.Time) bool {
	return slices.ContainsFunc(t.kinds, func(k *trackedKind) bool { return now.Before(k.until) || k.progress.Billed }) ||
		slices.ContainsFunc(t.gaps, func(g Gap) bool { return now.Before(g.Expires) })
}

// receive processes a node's report. While this node is leaving, it does not update its lists of
// holders, because peers that stop at the same time may not have handed their data to any node.
func (t *tracker) receive(now time.Time, from string, r *report) {
	if last, seen := t.peers[from]; seen && last.Left && !r.Left && last.Started == r.Started {
		return // the network has delayed this report, which would make the sender a holder again
	}
	t.peers[from] = receivedReport{r, now}
	delay := t.delayOf(now, from, r)
	if r.Since > 0 {
		t.since = min(t.since, r.Since)
	}
	for _, k := range t.kinds {
		s := t.peers[from].observation(from, k.Name)
		if s == nil {
			continue
		}
		if ms := r.Kinds[k.Name].Until; ms > 0 {
			k.until = later(k.until, time.UnixMilli(min(ms, Forever.UnixMilli())).UTC())
		}
		if from != t.self {
			s.copied = s.copied.Add(-delay)
			k.observeWriter(now, s)
		}
		if t.stage != serving {
			continue
		}
		listed := len(k.list)
		k.observe(now, s)
		if len(k.list) < listed {
			k.movedAt = now
		}
		if from != t.self {
			t.observeHistory(now, k, s)
		}
	}
}

// step takes each kind's progress, and checks the kinds for losses. It returns the indexes of the
// kinds whose catch-up has timed out.
func (t *tracker) step(now time.Time, view View, progress []Progress) (overdue []int) {
	if !t.steppedAt.IsZero() && now.Sub(t.steppedAt) > stallTime {
		t.stalledUntil = now.Add(discoveryTime)
	}
	t.members = view.Members
	t.steppedAt, t.silence = now, silentReports*reportEvery(len(view.Live))
	maps.DeleteFunc(t.peers, func(_ string, p receivedReport) bool { return now.Sub(p.at) > t.silence })
	maps.DeleteFunc(t.senders, func(_ string, s sender) bool { return now.Sub(s.at) > cutOffMax })
	for i, k := range t.kinds {
		t.advance(now, k, progress[i], view.Live)
	}
	t.receive(now, t.self, t.report(now))
	if t.stage != serving {
		return nil
	}
	for i, k := range t.kinds {
		if t.overdue(now, k) {
			overdue = append(overdue, i)
		}
		t.judge(now, k, view)
	}
	t.recoverGaps(now)
	return overdue
}

// advance records the progress of a kind at this node.
func (t *tracker) advance(now time.Time, k *trackedKind, p Progress, live []string) {
	if k.progress.Waiting != "" && p.Waiting == "" && len(live) > 0 {
		k.movedAt = now
	}
	k.progress = p
	if p.Copied {
		k.copied = later(t.began, now.Add(-k.CopyDelay))
	}
	if t.stage == leaving || t.stage == draining {
		k.handedOver = p.HandedOver && t.anyPeerStays(live)
		k.finished = k.handedOver && p.Flushed && t.stage == draining
	}
	if slices.ContainsFunc(k.list, func(x holder) bool { return x.Node == t.self && x.restarted() }) {
		k.inheritedUntil = now.Add(t.silence) // long enough for every peer to receive a report
	} else if now.After(k.inheritedUntil) {
		k.inherited = time.Time{}
	}
}

// judge decides the fate of the absent holders and writers of a kind.
func (t *tracker) judge(now time.Time, k *trackedKind, view View) {
	if now.Before(t.stalledUntil) {
		return // it was this process that was silent
	}
	// At a start, the peers may have what this node has lost, or may vouch for the absent nodes.
	starting := !view.Alone && now.Sub(t.began) < max(discoveryTime, 3*reportEvery(len(view.Live)))
	othersUnaccounted := func() bool { return !t.accounted(k) && !k.onlyAt(t.self) }
	wait := starting && (k.damage != nil || othersUnaccounted())
	listed := len(k.list)
	if lost, fatal := k.holders.step(now, t.silence, wait); len(lost) > 0 {
		t.reportLost(now, k, lost, fatal)
	} else if len(k.list) < listed {
		k.movedAt = now
	}
	t.stepHistory(now, k)
	// If this node is the one that is cut off, the absent writers may have handed over. So keep them
	// until its gaps have ended, and a peer has had the time to pass that on.
	if len(k.reported) > 0 || k.manyAbsent(t.overdueSince(now)) {
		k.undecidedAt = now
	} else if now.Sub(k.undecidedAt) > recopyTime {
		t.recordCrashes(now, k, now.Add(-t.silence))
	}
}

// expects reports whether a kind may get facts at any time that an invoice or an allowance depends on.
// Nodes then track its holders before the first fact, so that they notice the loss of a node that ran alone.
func (t *tracker) expects(k *trackedKind) bool { return k.progress.Expected || t.invoiced(k) }

// invoiced reports whether the export of keys' usage depends on a kind. Nodes report such a kind even
// while it has no facts.
func (t *tracker) invoiced(k *trackedKind) bool {
	return k.progress.Billed || k.Name == Overrides && slices.ContainsFunc(t.kinds, func(other *trackedKind) bool { return other.progress.Billed })
}

func (t *tracker) overdue(now time.Time, k *trackedKind) bool {
	switch {
	case k.progress.Waiting == "":
		k.waitingSince = time.Time{}
	case k.waitingSince.IsZero():
		k.waitingSince = now
	case now.Sub(k.waitingSince) > CatchUpMax:
		k.waitingSince = now
		t.timedOut(now, k, time.Time{}, fmt.Sprintf("%s could not fetch them all from its peers within %v, and serves without", t.self, CatchUpMax))
		return true
	}
	return false
}

// timedOut records a possible data loss because fetching state from the peers, or handing it over
// to them, did not complete. It does nothing if all of that state has expired.
func (t *tracker) timedOut(now time.Time, k *trackedKind, from time.Time, why string) {
	if now.Before(k.until) {
		id := fmt.Sprintf("%s-%08x", k.Name, uint32(k.generation)^uint32(t.started))
		t.gaps.add(Gap{ID: id, Kind: k.Name, From: from, To: now, Expires: k.until, Cause: k.Noun + " may be incomplete: " + why})
	}
}

// shouldReport reports whether this node or a peer needs reports to be exchanged.
func (t *tracker) shouldReport(now time.Time) bool {
	for _, p := range t.peers {
		if p.Active {
			return true
		}
	}
	return t.active(now)
}

// anyPeerStays reports whether some live peer has not announced that it is leaving.
func (t *tracker) anyPeerStays(live []string) bool {
	return slices.ContainsFunc(live, func(name string) bool {
		p, seen := t.peers[name]
		return !seen || !p.Leaving
	})
}

// leave records the start of a shutdown.
func (t *tracker) leave(now time.Time) {
	t.stage = leaving
	for _, k := range t.kinds {
		if !t.accounted(k) {
			continue
		}
		k.whole = time.Time{}
		listed := slices.ContainsFunc(k.list, func(x holder) bool { return x.Node == t.self })
		// This node gets every fact if all nodes store each one, or if there are no more holders than copies.
		getsEveryFact := k.Copies == 0 || len(k.list) <= k.Copies && k.progress.Copied
		if listed && k.progress.Waiting == "" && getsEveryFact {
			k.whole = now.Add(-cmp.Or(k.CopyDelay, recopyTime+2*k.SaveEvery))
		}
	}
}

// manifest returns the manifest to save. The caller sets its version.
func (t *tracker) manifest(now time.Time, cluster string) *manifest {
	m := &manifest{Format: manifestFormat, Cluster: cluster, Since: t.since, Kinds: map[string]manifestKind{}, Gaps: slices.Clone(t.gaps)}
	for _, k := range t.kinds {
		x := manifestKind{
			Generation: k.generation, Stored: k.progress.Stored, Extent: k.progress.Extent, Until: k.until, Holders: slices.Clone(k.list),
			Origin: t.unaidedOrigin(now, k), Reported: slices.Clone(k.reported), Writers: slices.Clone(k.writers), Unsaved: t.unsaved(now, k),
			HandedOver: k.returned && !slices.ContainsFunc(k.list, func(x holder) bool { return x.Node == t.self }),
		}
		if next := t.successors(k); len(next) > 0 {
			x.Holders = next
			x.HandedOver = true
			x.Writers = nil
		}
		if x.HandedOver {
			x.Whole = earlier(k.whole, cmp.Or(x.Unsaved, Forever))
		}
		if k.writes() && !x.Unsaved.IsZero() {
			x.Copied = k.copied
		}
		slices.SortFunc(x.Holders, func(a, b holder) int { return cmp.Compare(a.Generation, b.Generation) })
		slices.SortFunc(x.Writers, func(a, b writer) int { return cmp.Compare(a.Generation, b.Generation) })
		m.Kinds[k.Name] = x
	}
	return m
}

// unsaved returns the time since which the kind's files would lack facts if the process ended now,
// or zero if they would lack none.
func (t *tracker) unsaved(now time.Time, k *trackedKind) time.Time {
	p := k.progress
	// The first progress of a process may not show yet what it is about to count.
	mayCountSoon := now.Sub(t.began) < discoveryTime && now.Before(k.until)
	counts := p.Billed || now.Before(p.Until) || mayCountSoon
	crashLosesFacts := k.CopyDelay != 0 && counts && t.stage != closed
	switch {
	case !p.SaveFails && !crashLosesFacts:
		return time.Time{}
	case k.CopyDelay > 0 && k.savedAt.Before(k.movedAt):
		return earlier(k.savedAt, time.UnixMilli(t.since))
	}
	return k.savedAt
}

// successors returns the holders that remain after this node has handed over. Its own copy gets no
// later facts, so it must not count as a copy of them when it returns.
func (t *tracker) successors(k *trackedKind) (next []holder) {
	// A hash secret never changes, so an old copy is as good as a recent one.
	if !k.handedOver || k.Name == Secrets || k.manyAbsent(t.began) {
		return nil
	}
	for name, p := range t.peers {
		if s := p.observation(name, k.Name); s != nil && !p.Leaving && s.holds {
			next = append(next, holder{Node: name, Copy: s.Copy})
		}
	}
	return next
}

// listSelfAtStop records in the manifest that this node has a copy of data that arrived just before
// shutdown, too late for [tracker.step] to notice.
func (t *tracker) listSelfAtStop(now time.Time) {
	for _, k := range t.kinds {
		if len(k.list) == 0 && now.Before(k.progress.Until) {
			k.list = []holder{{Node: t.self, Copy: Copy{k.generation, t.started}}}
		}
	}
}
