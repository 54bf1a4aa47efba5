package history

import (
	"slices"
	"time"
)

// The model of faults. A run alternates between calm times and episodes. An episode begins with
// a fault, and ends when the operator sees that the cluster has settled. In a calm time, every
// fact has as many copies as the documentation promises. The model does not know on which nodes
// they are, so a fact may be lost as soon as that many nodes lose their state in one episode.

// damage is what an episode has done up to some instant.
type damage struct {
	at      time.Time
	running Set
	unready Set // started, and not yet seen ready
	leaving Set
	// stranded nodes were stopped as planned, but no peer was certain to take their state.
	stranded Set

	touched     Set // by any fault
	separated   Set
	separations int
	mostAway    int // the most nodes that were not ready at the same time
	ended       Set // their process has ended
	crashed     Set
	left        Set // stopped as planned
	emptied     Set // ended, and their disk is absent, lost, old or damaged
	destroyed   Set // emptied, and did not hand their state over
	damaged     Set
	old         Set // their disk was replaced by an old copy
	oldDisk     bool
	refounded   bool
	lastErasure time.Time // of a crashed or destroyed node
}

// orderly reports whether there were only planned stops, of one node at a time.
func (d *damage) orderly() bool {
	return d.separated|d.crashed|d.stranded == 0 && d.mostAway <= 1
}

func (d *damage) apply(e Event, s Setup) {
	d.at = e.At
	switch e.Kind {
	case Started:
		d.running, d.unready = d.running|e.Nodes, d.unready|e.Nodes
	case Ready:
		d.unready &^= e.Nodes
	case Separated:
		d.touched, d.separated = d.touched|e.Nodes, d.separated|e.Nodes
		d.separations++
	case Stopping:
		d.touched, d.leaving = d.touched|e.Nodes, d.leaving|e.Nodes
	case Stopped, Killed:
		d.end(e, s)
	case DiskLost, DiskOld, DiskDamaged:
		d.empty(e.Nodes, e.At)
		d.oldDisk = d.oldDisk || e.Kind == DiskOld
		d.damaged, d.old = d.damaged&^e.Nodes, d.old&^e.Nodes
		switch e.Kind {
		case DiskDamaged:
			d.damaged |= e.Nodes
		case DiskOld:
			d.old |= e.Nodes
		}
	case FoundedAgain:
		d.refounded, d.destroyed, d.lastErasure = true, s.All(), e.At
	default:
	}
	d.mostAway = max(d.mostAway, s.Nodes-d.serving().Len())
}

func (d *damage) serving() Set { return d.running &^ d.unready &^ d.leaving }

func (d *damage) end(e Event, s Setup) {
	d.touched, d.ended = d.touched|e.Nodes, d.ended|e.Nodes
	d.running, d.leaving = d.running&^e.Nodes, d.leaving&^e.Nodes
	if e.Kind == Killed {
		d.crashed, d.lastErasure = d.crashed|e.Nodes, e.At
	} else if d.left |= e.Nodes; d.separated != 0 || d.serving() == 0 {
		d.stranded |= e.Nodes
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
	steps      []damage // after each event
}

// until returns the damage at an instant that is not before the episode.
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
}

func newFaults(h *History) *faults {
	f := &faults{History: h}
	var open *episode
	var d damage
	var calmSince time.Time
	for _, e := range h.Events {
		switch e.Kind {
		case Noted, LossAlarm, LossAccepted, SnapshotFailed:
		case Settled:
			if open != nil {
				open.end, open, calmSince, d = e.At, nil, e.At, damage{running: h.All()}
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
	return f
}

// during returns the last episode that overlaps the span, or nil if it was calm.
func (f *faults) during(s Span) *episode {
	for _, e := range slices.Backward(f.episodes) {
		if !e.begin.After(s.Done) && e.end.After(s.Sent) {
			return e
		}
	}
	return nil
}

// stalled reports whether a process stood still in the span, or shortly before or after it.
func (f *faults) stalled(s Span) bool {
	return slices.ContainsFunc(f.Stalls, func(stall Span) bool {
		return stall.Sent.Before(s.Done.Add(time.Second)) && s.Sent.Before(stall.Done.Add(3*time.Second))
	})
}

func (f *faults) calm(s Span) bool { return f.during(s) == nil && !f.stalled(s) }

func (f *faults) saw(kind EventKind, from, to time.Time) bool {
	return slices.ContainsFunc(f.Events, func(e Event) bool { return e.Kind == kind && !e.At.Before(from) && !e.At.After(to) })
}

// durability is what the documentation promises for one kind of fact.
type durability struct {
	copies int           // in a calm time
	spread time.Duration // until a new fact has them
	save   time.Duration // until it is on their disks
	// relay is added to save for the disks of other nodes than the one that made the fact.
	relay time.Duration
	// quorum says that a majority has recorded the fact before the client is answered.
	quorum bool
	// moves says that the copies are on some nodes only, so one that leaves may not keep its own.
	moves bool
	// volatile says that the fact is never on a disk.
	volatile bool
}

// fate is what the faults may have done to a fact. A higher one demands less of the product.
type fate int

const (
	kept fate = iota
	// lostLoudly facts may be missing, but only if the operator gets the alarm.
	lostLoudly
	// lostSilently facts may be missing without one: the documentation states that loss, or nothing
	// survived from which a node could learn of it.
	lostSilently
)

// fate says whether a fact still has a copy at the given time.
func (f *faults) fate(k durability, made Span, now time.Time) fate {
	result := f.fateSince(k, made, now)
	if k.volatile { // it is in no snapshot either
		return result
	}
	for _, r := range f.Restores {
		if result != kept && r.Restored.Done.Before(now) && made.Done.Add(k.spread).Before(r.Saved.Sent) && f.fate(k, made, r.Saved.Sent) == kept {
			result = min(result, f.fateSince(k, r.Restored, now))
		}
	}
	return result
}

// fateSince returns the worst fate of all episodes, since a fact that one has spared can be lost in the next.
func (f *faults) fateSince(k durability, made Span, now time.Time) (result fate) {
	for _, e := range f.episodes {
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
	saved := k.save == 0 || replicated && made.Done.Add(k.save).Before(e.begin) && e.calmSince.Add(k.save).Before(e.begin)
	if !saved || k.moves && d.left != 0 { // a node may have got its copy only just now
		erased |= d.crashed
	}
	if erased == 0 {
		return kept
	}
	if erased |= d.emptied; k.moves {
		erased |= d.left
	}
	if erased.Len() < f.copies(k, d, replicated) {
		return kept
	}
	destroyed := d.destroyed
	if !saved { // the crash lost it, whichever file was damaged afterwards, and a recent backup equals the disk
		destroyed &^= (d.damaged | d.old) & d.crashed
	}
	survivor := d.ended != f.All() || f.witnessKnows(d) || destroyed&^d.damaged == 0
	if replicated && destroyed.Len() >= min(k.copies, f.Nodes) && survivor && !d.refounded {
		return lostLoudly
	}
	return lostSilently
}

// witnessLag is the documented time in which a cluster's first state reaches the witness.
const witnessLag = 2 * time.Second

// witnessKnows reports whether a witness had a record of the cluster's state when the last node lost its own.
func (f *faults) witnessKnows(d *damage) bool {
	return f.Mode == Witness && slices.ContainsFunc(f.Requests, func(r Request) bool {
		saved := r.Limit == Plain || r.Limit == Large || r.Limit == Strict || r.Limit == Dollars
		return saved && r.Outcome == Admitted && r.Done.Add(witnessLag).Before(d.lastErasure)
	})
}

// copies returns on how many nodes a fact is, at least.
func (f *faults) copies(k durability, d *damage, replicated bool) int {
	switch {
	case replicated:
		return min(k.copies, f.Nodes)
	case !k.quorum:
		return 1
	case f.Auto || f.Mode != Refuse: // the roster may have shrunk to the nodes without a fault
		return (f.Nodes-d.touched.Len())/2 + 1
	}
	return f.Nodes/2 + 1
}

// checkService requires that the cluster settles when the faults have ended. With refuse it may
// need its operator instead, once half of the nodes have lost their state.
func (c *checker) checkService() {
	for _, e := range c.Events {
		if e.Kind == SnapshotFailed && c.faults.calm(Span{e.At, e.At}) {
			c.fail(Violation{Rule: "snapshots work", At: e.At}, "all nodes are well, but %s", e.Note)
		}
		if e.Kind != Stuck {
			continue
		}
		d := c.faults.during(Span{e.At, e.At}).until(e.At)
		members := c.Nodes
		if c.Auto {
			members -= (d.touched &^ d.emptied).Len() // they may have been removed first
		}
		if c.Mode != Refuse || 2*d.emptied.Len() < members || d.emptied == 0 {
			c.fail(Violation{Rule: "service returns", At: e.At}, "the faults have ended, but %s", e.Note)
		}
	}
}

// erasedBefore reports whether a fact is younger than every loss of state. An event is recorded just
// before it is caused, so a moment is added.
func (d *damage) erasedBefore(made Span) bool { return d.lastErasure.Add(copyLag).Before(made.Sent) }
