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

// report is the periodic message in which a node describes its durable state to its peers. Unknown
// fields are ignored.
type report struct {
	Version int64                 `msgpack:"v"` // version of the sender's manifest
	Loaded  int64                 `msgpack:"l"` // see observation
	Started int64                 `msgpack:"s"`
	Since   int64                 `msgpack:"b"` // see Driver.Since
	Kinds   map[string]kindReport `msgpack:"k"`
	Gaps    uint64                `msgpack:"g"` // digest of the sender's log of gaps
	// Active is true if the sender knows of unexpired data or gaps. The sender then needs reports
	// from its peers, to detect losses.
	Active  bool `msgpack:"a"`
	Leaving bool `msgpack:"x"`
}

type kindReport struct {
	Generation uint64 `msgpack:"g"`
	Until      int64  `msgpack:"u"` // Unix milliseconds, or 0
	CaughtUp   bool   `msgpack:"c"`
	HandedOver bool   `msgpack:"h"`
}

func (r *report) observation(node, kind string) *observation {
	k, ok := r.Kinds[kind]
	if !ok {
		return nil
	}
	return &observation{
		node: node, Copy: Copy{k.Generation, r.Version}, loaded: r.Loaded, started: r.Started,
		holds: k.CaughtUp && k.Until != 0, handedOver: k.HandedOver,
	}
}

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
	leaving                  bool
}

type receivedReport struct {
	*report
	at time.Time
}

type trackedKind struct {
	Description
	holders
	generation   uint64
	damage       error // damage that this process found in the kind's files
	progress     Progress
	until        time.Time // when the last fact at any node expires
	waitingSince time.Time // zero unless the kind is catching up
	handedOver   bool
}

func newTracker(now time.Time, self string, m *manifest) *tracker {
	t := &tracker{self: self, began: now, loaded: m.Version, started: max(now.UnixMilli(), m.Version+1), peers: map[string]receivedReport{}}
	t.version, t.since = t.loaded, cmp.Or(m.Since, now.UnixMilli())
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
	k.holders = holders{copies: d.Copies, list: saved.Holders}
	// The nodes in the saved list have not reported to this process yet, so count them as silent
	// since the process started.
	beforeStart := t.began.Add(-time.Nanosecond)
	for i := range k.list {
		k.list[i].lastSeen = beforeStart
	}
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
		if k.until.IsZero() {
			k.until = t.began.Add(unknownFor)
		}
	}
	// The previous process may have saved data and then stopped before it added itself to the list
	// of nodes with a copy. Its files still count as a copy.
	if k.damage == nil && saved.Stored && !slices.ContainsFunc(k.list, func(x holder) bool { return x.Node == t.self || x.Generation == k.generation }) {
		k.list = append(k.list, holder{Node: t.self, Copy: Copy{k.generation, t.loaded}, lastSeen: beforeStart})
	}
	if k.damage != nil || k.generation == 0 {
		k.generation = fresh
	}
	t.kinds = append(t.kinds, k)
	return k
}

// active reports whether any node has unexpired data or gaps. If none has, this node sends no
// reports and saves no manifest.
func (t *tracker) active(now time.Time) bool {
	return slices.ContainsFunc(t.kinds, func(k *trackedKind) bool { return now.Before(k.until) }) ||
		slices.ContainsFunc(t.gaps, func(g Gap) bool { return now.Before(g.Expires) })
}

func (t *tracker) report(now time.Time) *report {
	r := &report{
		Version: max(t.version, t.started), Loaded: t.loaded, Started: t.started, Since: t.since, Kinds: map[string]kindReport{},
		Gaps: t.gaps.digest(), Active: t.active(now), Leaving: t.leaving,
	}
	for _, k := range t.kinds {
		x := kindReport{Generation: k.generation, CaughtUp: k.progress.Waiting == "", HandedOver: k.handedOver}
		if now.Before(k.progress.Until) {
			x.Until = k.progress.Until.UnixMilli()
		}
		r.Kinds[k.Name] = x
	}
	return r
}

// receive processes a node's report. While this node is leaving, it does not update its lists of
// nodes with a copy, because peers that stop at the same time may not have handed their data to any
// node.
func (t *tracker) receive(now time.Time, from string, r *report) {
	t.peers[from] = receivedReport{r, now}
	if r.Since > 0 {
		t.since = min(t.since, r.Since)
	}
	for _, k := range t.kinds {
		s := r.observation(from, k.Name)
		if s == nil {
			continue
		}
		if ms := r.Kinds[k.Name].Until; ms > 0 {
			k.until = later(k.until, time.UnixMilli(min(ms, Forever.UnixMilli())).UTC())
		}
		if !t.leaving {
			k.observe(now, s)
		}
	}
}

// step checks each kind for losses, using the progress that the caller has set. It returns the
// indexes of the kinds whose catch-up has timed out.
func (t *tracker) step(now time.Time, view View) (overdue []int) {
	silence := silentReports * reportEvery(len(view.Live))
	maps.DeleteFunc(t.peers, func(_ string, p receivedReport) bool { return now.Sub(p.at) > silence })
	t.receive(now, t.self, t.report(now))
	if t.leaving {
		return nil
	}
	for i, k := range t.kinds {
		if t.overdue(now, k) {
			overdue = append(overdue, i)
		}
		if !view.Alone && k.damage != nil && now.Sub(t.began) < discoveryTime {
			continue // the peers may have what this node has lost
		}
		k.unlisted = t.unlisted(now, k, view.Live)
		if lost, fatal := k.holders.step(now, silence); len(lost) > 0 && now.Before(k.until) {
			g := gapOf(k.Description, lost, fatal, t.self, k.damage)
			g.To, g.Expires = now, k.until
			t.gaps.add(g)
		}
	}
	t.recoverGaps(now)
	return overdue
}

func (t *tracker) overdue(now time.Time, k *trackedKind) bool {
	switch {
	case k.progress.Waiting == "":
		k.waitingSince = time.Time{}
	case k.waitingSince.IsZero():
		k.waitingSince = now
	case now.Sub(k.waitingSince) > CatchUpMax:
		k.waitingSince = now
		t.timedOut(now, k, fmt.Sprintf("%s could not fetch them all from its peers within %v, and serves without", t.self, CatchUpMax))
		return true
	}
	return false
}

// timedOut records a possible data loss because fetching state from the peers, or handing it over
// to them, did not complete. It does nothing if all of that state has expired.
func (t *tracker) timedOut(now time.Time, k *trackedKind, why string) {
	if now.Before(k.until) {
		id := fmt.Sprintf("%s-%08x", k.Name, uint32(k.generation)^uint32(t.started))
		t.gaps.add(Gap{ID: id, Kind: k.Name, To: now, Expires: k.until, Cause: k.Noun + " may be incomplete: " + why})
	}
}

// unlisted counts the live peers that have never sent a report, which indicates an older release.
func (t *tracker) unlisted(now time.Time, k *trackedKind, live []string) (n int) {
	if now.Sub(t.began) < discoveryTime {
		return 0
	}
	for _, name := range live {
		if _, seen := t.peers[name]; !seen && !slices.ContainsFunc(k.list, func(x holder) bool { return x.Node == name }) {
			n++
		}
	}
	return n
}

// recoverGaps closes each record of possible data loss for which enough of the missing nodes have
// returned with their data.
func (t *tracker) recoverGaps(now time.Time) {
	for _, g := range slices.Clone(t.gaps) {
		if g.Fatal == 0 || g.Closed() {
			continue
		}
		absent := len(g.Missing)
		for name, p := range t.peers {
			if s := p.observation(name, g.Kind); s != nil && name != t.self && p.at.After(g.To) && slices.ContainsFunc(g.Missing, s.continues) {
				absent--
			}
		}
		if absent < g.Fatal {
			g.Recovered = later(now, g.To)
			t.gaps.add(g)
		}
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

// manifest returns the manifest to save. The caller sets its version.
func (t *tracker) manifest(cluster string) *manifest {
	m := &manifest{Format: manifestFormat, Cluster: cluster, Since: t.since, Kinds: map[string]manifestKind{}, Gaps: slices.Clone(t.gaps)}
	for _, k := range t.kinds {
		list := slices.SortedFunc(slices.Values(k.list), func(a, b holder) int { return cmp.Compare(a.Generation, b.Generation) })
		m.Kinds[k.Name] = manifestKind{Generation: k.generation, Stored: k.progress.Stored, Extent: k.progress.Extent, Until: k.until, Holders: list}
	}
	return m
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
