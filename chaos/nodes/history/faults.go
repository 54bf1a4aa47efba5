package history

import (
	"slices"
	"sort"
	"time"
)

// The fault model. A run alternates between calm (fault-free) periods and episodes. An episode
// begins with a fault, and ends when the operator observes that the cluster has settled. A fact is
// a piece of replicated state, such as a count, a block or a billed call. In a calm period, every
// fact has the documented number of copies. The model does not track which nodes hold the copies,
// so a fact may be lost as soon as that many nodes lose their state in one episode.

// damage is the cumulative effect of an episode's faults on the nodes, up to the time at.
type damage struct {
	at      time.Time
	members Set // the machines that are meant to run
	running Set
	unready Set // started, and not yet seen ready
	leaving Set
	// stranded holds the nodes that stopped gracefully while no peer was guaranteed to be available
	// to take over their state.
	stranded Set

	touched     Set  // affected by any fault
	separated   Set  // paused or cut off
	cut         bool // a separation was not a pause
	separations int
	mostAway    int // the maximum number of nodes that were not serving at the same time
	ended       Set // stopped or killed
	crashed     Set
	replaced    Set
	otherFault  bool // something else than a replacement has happened
	left        Set  // stopped gracefully
	emptied     Set  // stopped or killed, and their disk is absent, lost, outdated or corrupted
	destroyed   Set  // in emptied, and did not hand their state over to a peer
	damaged     Set
	old         Set // their disk was replaced by an old copy
	oldDisk     bool
	full        Set  // their disk was full
	harmedDisk  bool // a disk was lost, outdated or corrupted
	refounded   bool
	// blackout is when the first crash hit all members at once, or zero.
	blackout    time.Time
	scaled      bool
	lastErasure time.Time // when a node last crashed or was added to destroyed
}

// orderly reports whether the only faults were graceful stops, of one node at a time.
func (d *damage) orderly() bool {
	return d.separated|d.crashed|d.stranded|d.full == 0 && d.mostAway <= 1
}

// erased reports whether any node has lost state that it had not handed over.
func (d *damage) erased() bool { return d.crashed|d.destroyed != 0 }

func (d *damage) apply(e Event, s Setup) {
	d.at = e.At
	d.otherFault = d.otherFault || !d.partOfTurnover(e)
	switch e.Kind {
	case Replaced:
		d.replaced |= e.Nodes
	case Started:
		d.running, d.unready = d.running|e.Nodes, d.unready|e.Nodes
	case Ready:
		d.unready &^= e.Nodes
	case Separated, Paused:
		d.touched = d.touched | e.Nodes
		d.separated = d.separated | e.Nodes
		d.cut = d.cut || e.Kind == Separated
		d.separations++
	case ScaledIn:
		d.members, d.scaled = d.members&^e.Nodes, true
	case ScaledOut:
		d.members, d.scaled = d.members|e.Nodes, true
	case DiskFull:
		d.touched, d.full = d.touched|e.Nodes, d.full|e.Nodes
	case Stopping:
		d.touched, d.leaving = d.touched|e.Nodes, d.leaving|e.Nodes
	case Stopped, Killed:
		d.end(e, s)
	case DiskLost, DiskOld, DiskDamaged:
		d.empty(e.Nodes, e.At)
		d.harmedDisk, d.oldDisk = true, d.oldDisk || e.Kind == DiskOld
		d.damaged, d.old = d.damaged&^e.Nodes, d.old&^e.Nodes
		switch e.Kind {
		case DiskDamaged:
			d.damaged |= e.Nodes
		case DiskOld:
			d.old |= e.Nodes
		}
	case FoundedAgain:
		d.refounded = true
		d.destroyed = d.members
		d.lastErasure = e.At
	default:
	}
	d.mostAway = max(d.mostAway, (d.members &^ d.serving()).Len())
}

func (d *damage) partOfTurnover(e Event) bool {
	switch e.Kind {
	case Replaced:
		return true
	case Killed, Started, Ready:
		return e.Nodes&^d.replaced == 0
	default:
		return false
	}
}

func (d *damage) serving() Set { return d.running &^ d.unready &^ d.leaving }

func (d *damage) end(e Event, s Setup) {
	d.touched, d.ended = d.touched|e.Nodes, d.ended|e.Nodes
	d.running, d.leaving = d.running&^e.Nodes, d.leaving&^e.Nodes
	if e.Kind == Killed && e.Nodes == d.members && !d.erased() {
		d.blackout = e.At
	}
	if e.Kind == Killed {
		d.crashed, d.lastErasure = d.crashed|e.Nodes, e.At
	} else {
		d.left |= e.Nodes
		if d.separated != 0 || d.serving() == 0 {
			d.stranded |= e.Nodes
		}
	}
	if unsaved := e.Nodes & d.full & d.stranded; unsaved != 0 { // neither a peer nor the disk got the last state, as in a crash
		d.crashed, d.lastErasure = d.crashed|unsaved, e.At
	}
	if !s.Disks {
		d.empty(e.Nodes, e.At)
	}
}

func (d *damage) empty(nodes Set, at time.Time) {
	d.emptied |= nodes
	if gone := nodes & (d.crashed | d.stranded); gone != 0 {
		d.destroyed, d.lastErasure = d.destroyed|gone, at
	}
}

type episode struct {
	calmSince  time.Time // the end of the previous episode
	begin, end time.Time
	steps      []damage // the cumulative damage after each event
}

// until returns the cumulative damage at time t, which must not be before the start of the episode.
func (e *episode) until(t time.Time) *damage {
	i := len(e.steps) - 1
	for i > 0 && e.steps[i].at.After(t) {
		i--
	}
	return &e.steps[i]
}

type faults struct {
	*History
	episodes []*episode
	harmful  []*episode // those in which a node ended without handing its state over
}

func newFaults(h *History) *faults {
	f := &faults{History: h}
	var open *episode
	d := damage{members: h.All()}
	var calmSince time.Time
	for _, e := range h.Events {
		switch e.Kind {
		case Noted, LossAlarm, LossAccepted, SnapshotFailed, ExportFailed, NoClockAlarm, CauseNotNamed:
		case Settled:
			if open != nil {
				open.end = e.At
				open = nil
				calmSince = e.At
				d = damage{members: d.members, running: d.members}
			}
		default:
			if open == nil {
				open = &episode{calmSince: calmSince, begin: e.At, end: e.At.AddDate(1, 0, 0)}
				f.episodes = append(f.episodes, open)
			}
			d.apply(e, h.Setup)
			open.steps = append(open.steps, d)
		}
	}
	for _, e := range f.episodes {
		if d := e.until(e.end); d.erased() || d.stranded != 0 {
			f.harmful = append(f.harmful, e)
		}
	}
	return f
}

// during returns the last fault episode that overlaps the span, or nil if there is none.
func (f *faults) during(s Span) *episode {
	begun := sort.Search(len(f.episodes), func(i int) bool { return f.episodes[i].begin.After(s.Done) })
	if begun == 0 || !f.episodes[begun-1].end.After(s.Sent) {
		return nil
	}
	return f.episodes[begun-1]
}

// stalled reports whether a process had an unplanned pause during the span, or shortly before or
// after the span.
func (f *faults) stalled(s Span) bool {
	return slices.ContainsFunc(f.Stalls, func(stall Span) bool {
		return stall.Sent.Before(s.Done.Add(time.Second)) && s.Sent.Before(stall.Done.Add(3*time.Second))
	})
}

func (f *faults) calm(s Span) bool { return f.during(s) == nil && !f.stalled(s) }

func (f *faults) saw(kind EventKind, from, to time.Time) bool {
	return slices.ContainsFunc(f.Events, func(e Event) bool { return e.Kind == kind && !e.At.Before(from) && !e.At.After(to) })
}

// durability describes the documented replication and persistence of one kind of fact (replicated
// state, such as a count or a block).
type durability struct {
	copies int           // number of copies while there is no fault, or everyNode or aMajority
	spread time.Duration // time until a new fact has all its copies
	save   time.Duration // time until a new fact is saved to disk
	// relay is the time, in addition to save, until the fact is on the disks of nodes other than
	// the node that created it.
	relay time.Duration
	// quorum is true if a majority of the nodes records the fact before the client gets its
	// response.
	quorum bool
	// moves is true if only some nodes hold copies, so that a node that leaves may hand its copy
	// over instead of keeping it.
	moves bool
	// volatile is true if the fact is never written to disk.
	volatile bool
}

// Values of durability.copies that depend on the size of the cluster.
const (
	everyNode = -1
	aMajority = -2
)

// among returns the number of copies in a cluster of the given members.
func (k durability) among(members Set) int {
	switch k.copies {
	case everyNode:
		return members.Len()
	case aMajority:
		return members.Len()/2 + 1
	}
	return min(k.copies, members.Len())
}

// fate classifies whether the faults may have destroyed a fact (replicated state, such as a count).
// A higher value requires less of the product.
type fate int

const (
	kept fate = iota
	// lostLoudly means that the state may be missing, but only if a node raises the loss alarm.
	lostLoudly
	// lostSilently means that the state may be missing without an alarm. Either the documentation
	// allows that loss, or nothing survived from which a node could detect it.
	lostSilently
)

// fate returns whether a fact must still have a copy at the given time. Here and below, made is the
// interval in which the fact was written. A restored snapshot that contains the fact counts as
// writing it again.
func (f *faults) fate(k durability, made Span, now time.Time) fate {
	result := f.fateSince(k, made, now)
	if k.volatile { // snapshots do not contain volatile state either
		return result
	}
	for _, r := range f.Restores {
		if result != kept && r.Restored.Done.Before(now) && made.Done.Add(k.spread).Before(r.Saved.Sent) && f.fate(k, made, r.Saved.Sent) == kept {
			result = min(result, f.fateSince(k, r.Restored, now))
		}
	}
	return result
}

// fateSince returns the fact's worst fate over all fault episodes between made and now, because a
// fact that survives one episode can be lost in the next.
func (f *faults) fateSince(k durability, made Span, now time.Time) (result fate) {
	for _, e := range f.harmful {
		if e.begin.After(now) || !e.end.After(made.Sent) {
			continue
		}
		result = max(result, f.fateIn(e, e.until(now), k, made))
	}
	return result
}

// replicated reports whether the fact had all its copies when the episode began.
func (e *episode) replicated(k durability, made Span) bool {
	return made.Done.Add(k.spread).Before(e.begin)
}

// fateIn returns the fate of a fact after one episode has done the damage d. It first collects the
// nodes that may have lost their copy, in erased. If they are fewer than the fact's copies, the fact
// must survive. Otherwise an alarm is required if the fact had all its copies, all of them were
// destroyed, and a node, a disk or the witness is left that can detect the loss.
func (f *faults) fateIn(e *episode, d *damage, k durability, made Span) fate {
	replicated := e.replicated(k, made)
	if k.volatile && d.crashed|d.stranded != 0 && d.ended.Len() >= f.copies(k, d, replicated) {
		return lostSilently
	}
	if d.erasedBefore(made) {
		return kept
	}
	erased := d.destroyed
	if d.destroyed != 0 {
		k.save += k.relay
	}
	savedAtOnce := k.save == 0 && (d.full == 0 || replicated) // a full disk can have missed only a new fact
	savedWhileCalm := replicated && made.Done.Add(k.save).Before(e.begin) && e.calmSince.Add(k.save).Before(e.begin)
	saved := savedAtOnce || savedWhileCalm
	if !saved || k.moves && d.left != 0 { // a crashed node may have received its copy too recently to save it
		erased |= d.crashed
	}
	if erased == 0 {
		return kept
	}
	erased |= d.emptied | d.full&d.ended
	if k.moves {
		erased |= d.left
	}
	if erased.Len() < f.copies(k, d, replicated) {
		return kept
	}
	if made.Done.Before(d.blackout) && d.emptied|d.full == 0 && !d.refounded {
		return lostLoudly
	}
	destroyed := d.destroyed
	if !saved { // the crash itself lost the unsaved fact, so later corruption or a restored backup need not cause an alarm
		destroyed &^= (d.damaged | d.old) & d.crashed
	}
	if !saved && k.moves && d.crashed&^destroyed != 0 {
		return lostSilently // a copy may have been at a node that kept its disk, but crashed before its next save
	}
	if e.onlyCopyDestroyed(d, made) {
		return lostLoudly
	}
	detectable := d.ended != d.members || f.witnessKnows(d) || destroyed&^d.damaged == 0
	if replicated && destroyed.Len() >= k.among(d.members) && detectable && !d.refounded {
		return lostLoudly
	}
	return lostSilently
}

// announceLag is the time within which a node announces that it holds state.
const announceLag = 2 * time.Second

// onlyCopyDestroyed reports whether a fact was written at the last running node, after all others
// had stopped gracefully, and that node then lost its state. A disk of the others must have survived,
// to show that the last node held the state.
func (e *episode) onlyCopyDestroyed(d *damage, made Span) bool {
	if made.Sent.Before(e.begin) || d.refounded || d.full != 0 || !made.Done.Add(announceLag).Before(d.lastErasure) {
		return false
	}
	then := e.until(made.Sent)
	last := then.running
	return last.Len() == 1 && then.ended&last == 0 && d.separated == 0 && d.crashed&^last == 0 &&
		d.destroyed&^d.damaged&^d.old&last != 0 && then.left&^d.emptied != 0
}

// removeAfter is the lowest value of membership.remove_after in the plans with "nodes: auto".
const removeAfter = 3 * time.Second

// allMembersMayHaveCrashed reports whether a majority has crashed or stopped after it could have
// removed all other nodes from the roster as unreachable. The restarted members do not wait for
// removed nodes, so until those return, the effect is that of a crash of all nodes.
func (f *faults) allMembersMayHaveCrashed(e *episode, d *damage) bool {
	removable := d.lastErasure.Add(-removeAfter)
	return f.Auto && 2*d.ended.Len() > d.members.Len() && removable.After(e.begin) && d.ended|e.until(removable).separated == d.members
}

// mayBeNewCluster reports whether a node may have regrouped without any state, and without reaching
// a node that has some. Until the clusters merge, it cannot distinguish that from a first start.
func (f *faults) mayBeNewCluster(node int, s Span) bool {
	e := f.during(s)
	if e == nil || f.Mode != Regroup || !f.Auto {
		return false
	}
	d := e.until(s.Done)
	mayReachNoState := d.separated.Has(node) || d.ended|d.separated == d.members
	return d.emptied.Has(node) && !d.orderly() && mayReachNoState
}

// mayBeInOtherCluster reports whether the node that served r may have formed its own cluster after
// it had left the roster, unknown to a node that was down or cut off and now computes the figure b.
func (f *faults) mayBeInOtherCluster(r charge, b figure) bool {
	e := f.during(b.Span)
	if e == nil || f.Mode != Regroup || !f.Auto || r.node == b.node || r.Sent.Before(e.begin) {
		return false
	}
	d := e.until(r.Done)
	outOfTouch := d.separated.Has(r.node) || (d.ended | d.separated).Has(b.node)
	return d.left.Has(r.node) && !d.orderly() && outOfTouch
}

// witnessLag is the documented time within which the witness records that a cluster has begun to
// hold state.
const witnessLag = 2 * time.Second

// witnessKnows reports whether the witness had recorded that the cluster holds state by the time
// the last node lost its state.
func (f *faults) witnessKnows(d *damage) bool {
	return f.Mode == Witness && slices.ContainsFunc(f.Requests, func(r Request) bool {
		return slices.Contains(Invoiced(), r.Limit) && r.Outcome == Admitted && r.Done.Add(witnessLag).Before(d.lastErasure)
	})
}

// copies returns the minimum number of nodes that hold a copy of a fact.
func (f *faults) copies(k durability, d *damage, replicated bool) int {
	switch {
	case replicated:
		return k.among(d.members)
	case !k.quorum:
		return 1
	case f.Auto || f.Mode != Refuse: // the membership may have shrunk to the nodes that no fault affected
		return (d.members&^d.touched).Len()/2 + 1
	}
	return d.members.Len()/2 + 1
}

// requestMax is the longest that the operator waits for a response.
const requestMax = 4 * time.Second

// checkService checks that the cluster settles after the faults end. The exception is
// "without_majority: refuse" after at least half of the nodes have lost their state: the cluster
// may then need an operator, unless the machines were only replaced one by one. It also checks that
// snapshots and exports fail only during faults.
func (c *checker) checkService() {
	for _, e := range c.Events {
		if e.Kind == SnapshotFailed && c.faults.calm(Span{e.At, e.At}) {
			c.fail(Violation{Rule: "snapshots work", At: e.At}, "all nodes are well, but %s", e.Note)
		}
		if e.Kind == ExportFailed && c.faults.calm(Span{e.At.Add(-requestMax), e.At}) {
			c.fail(Violation{Rule: "exports work", At: e.At}, "all nodes are well, but an export ends with %s", e.Note)
		}
		if e.Kind != Stuck {
			continue
		}
		episode := c.faults.during(Span{e.At, e.At})
		d := episode.until(e.At)
		onlyTurnover := !episode.until(e.At.Add(-time.Nanosecond)).otherFault // the operator's new bootstrap has the same time as e
		members := d.members.Len()
		if c.Auto {
			members -= (d.touched &^ d.emptied).Len() // these nodes may have been removed from the membership before the loss
		}
		if c.Mode != Refuse || 2*d.emptied.Len() < members || d.emptied == 0 || onlyTurnover {
			c.fail(Violation{Rule: "service returns", At: e.At}, "the faults have ended, but %s", e.Note)
		}
	}
}

// erasedBefore reports whether a fact was written after the episode's last loss of state, which
// therefore cannot affect it. It adds a margin, because an event is recorded just before the fault
// is injected.
func (d *damage) erasedBefore(made Span) bool { return d.lastErasure.Add(copyLag).Before(made.Sent) }
