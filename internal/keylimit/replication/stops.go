package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file decides who uses the part of a member that has stopped gracefully (rule "stopped-part-needs-majority").
//
// That part goes to the node whose supporters include a majority of the other members, all of which know of the stop.
// Those are the stop's *witnesses*. Two such groups overlap, so only one node uses the part. When the member starts
// again, it claims its part once it and the members that no longer list it as stopped are a majority of all members.
// Every group of witnesses has one of them. For example, of two members the remaining one is enough as a witness.
//
// The members learn of a stop or a start at slightly different times. So that a deploy leaves no part unused meanwhile,
// a majority needs no witnesses while it is in contact with the member, or for a moment after the first has seen it return.
//
// Both facts outlast a restart in a [PartRecord] (rule "stops-are-saved"). A missing record only leaves parts unused,
// but an outdated one could have a part used twice. So a node announces the end of a fact only after the record has lost it:
//
//   - It goes on listing a member that has returned as stopped, until the stop is no longer on its disk.
//   - It announces its own stop only once its disk no longer says that it has its part.

// PartRecord is what a node saves about the parts of the conserved limits.
type PartRecord struct {
	// HasPart is set if the node has claimed its part, and has announced no stop since.
	HasPart bool `json:"has_part"`
	// Stopped has the members that have stopped, in the order of the roster.
	Stopped []string `json:"stopped,omitempty"`
}

// Equal reports whether two records have the same facts.
func (r PartRecord) Equal(other PartRecord) bool {
	return r.HasPart == other.HasPart && slices.Equal(r.Stopped, other.Stopped)
}

// with returns the facts of both records.
func (r PartRecord) with(other PartRecord) PartRecord {
	stopped := slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Stopped, other.Stopped))))
	return PartRecord{HasPart: r.HasPart || other.HasPart, Stopped: stopped}
}

// stops is this node's state for the rules above.
type stops struct {
	*view
	claimed bool // this process has claimed its part
	// quickRestart is set if the previous process ran a moment ago, and has left its state on the disk.
	quickRestart bool
	// keptPart is set if no member can know of a stop of this node, in this process or an earlier one.
	keptPart bool
	// restored has the stops that the previous process knew of, and those of members that are restarting. A hello overrides them.
	restored []string
	// mayBeSaved has every fact that the disk may have: those of the last record that was saved, and of later attempts.
	mayBeSaved  PartRecord
	saveInDoubt bool // the disk may lack some of those
	wanted      PartRecord
}

// UsePartRecord passes in the record of the previous process. Call it before the first Turn or Receive. quick is set if that
// process ran so recently that no operator can have removed the node since. It then keeps its part without meeting any peer.
func (c *Core) UsePartRecord(r PartRecord, quick bool) {
	cl := c.cluster
	cl.keptPart, cl.claimed = r.HasPart, r.HasPart && quick
	cl.quickRestart = quick
	cl.restored = slices.Clone(r.Stopped)
	cl.wanted, cl.mayBeSaved = r, r
}

// PartRecordToSave returns the record that the disk should have, and whether the disk may have another. In that case,
// the caller must save it, and call PartRecordSaved if it succeeds.
func (c *Core) PartRecordToSave() (r PartRecord, differs bool) {
	cl := c.cluster
	if cl.wanted.Equal(cl.mayBeSaved) && !cl.saveInDoubt {
		return cl.wanted, false
	}
	cl.mayBeSaved, cl.saveInDoubt = cl.mayBeSaved.with(cl.wanted), true
	return cl.wanted, true
}

// PartRecordSaved reports that the disk durably has the given record. The zero value stands for none.
func (c *Core) PartRecordSaved(now int64, r PartRecord) {
	cl := c.cluster
	cl.now = now
	if cl.awaitsStopRecord() {
		cl.stateAt = now // the peers learn of the stop only now
	}
	cl.mayBeSaved, cl.saveInDoubt = r, false
	cl.updateSupport()
}

// knowsStop reports whether a member has stopped as far as this node knows.
func (st *stops) knowsStop(p *peer) bool {
	if p.hasHello {
		return p.hello.State == wire.Guest
	}
	return slices.Contains(st.restored, p.name)
}

// keepStopUntilMet must be called when a peer has restarted, before its last hello is discarded. The new process cannot
// have its part before it sends a hello.
func (st *stops) keepStopUntilMet(p *peer) {
	stopped := st.knowsStop(p)
	st.restored = slices.DeleteFunc(st.restored, func(name string) bool { return name == p.name })
	if stopped {
		st.restored = append(st.restored, p.name)
	}
}

// listsAsStopped reports whether this node's hellos name a member as stopped.
func (st *stops) listsAsStopped(p *peer) bool {
	stopped := st.knowsStop(p)
	//mutant:stops-are-saved/return set false at 2
	return stopped || slices.Contains(st.mayBeSaved.Stopped, p.name)
}

// hidesStop reports whether this node has handed over its slots, but may not announce its stop yet.
func (st *stops) hidesStop() bool {
	//mutant:stops-are-saved set false at 2
	return st.state() == wire.Guest && st.mayBeSaved.HasPart && st.leaving
}

// awaitsStopRecord reports whether this node will announce its stop once the record is saved.
func (st *stops) awaitsStopRecord() bool { return st.hidesStop() && !st.wanted.HasPart }

// updateClaim claims this node's part if that is safe, and gives it up when the node stops or is removed.
func (st *stops) updateClaim(newCluster bool) {
	met := countOf(st.roll, func(p *peer) bool {
		knowsOfStart := p.listsNoStop || p.hasSupport && !slices.Contains(p.sawStop, st.self)
		return p == st.self || p.live && knowsOfStart
	})
	// Half would not do even if the disk says that the node has its part, because that may be an image from before a stop.
	hasMetEnough := met >= st.majority()
	//mutant:stopped-part-needs-majority/claim set true at 2
	claims := st.claimed || newCluster || hasMetEnough
	st.claimed = claims && st.state() != wire.Guest

	switch {
	case !st.self.member || st.leaving && st.mayGivePartAway():
		st.keptPart = false
	case st.claimed && !st.leaving:
		st.keptPart = true
	}
}

// mayGivePartAway reports whether some peer would hear of this node's stop, half of the members run, and a majority has not
// failed. Otherwise nobody could use the part, and this node could not claim it again after its restart.
func (st *stops) mayGivePartAway() bool {
	working := countOf(st.roll, func(p *peer) bool { return p.live || st.knowsStop(p) })
	return st.present > 1 && 2*st.present >= len(st.members) && working >= st.majority()
}

// updatePartRecord tells the caller of the Core if the record that the disk should have has changed.
func (st *stops) updatePartRecord(conserves bool) {
	var r PartRecord
	if conserves {
		r.HasPart = st.keptPart
		for _, p := range st.roll {
			if p != st.self && st.knowsStop(p) {
				r.Stopped = append(r.Stopped, p.name)
			}
		}
	}
	if !r.Equal(st.wanted) {
		st.wanted = r
		if st.PartRecordChanged != nil {
			st.PartRecordChanged()
		}
	}
}

// mayUseStopped reports whether a node with these supporters may use the part of a member that this node lists as stopped.
func (st *stops) mayUseStopped(stopped *peer, supporters []*peer) bool {
	witnesses := 0
	for _, p := range supporters {
		if p != stopped && (stopped.standing.inTransit || slices.Contains(p.sawStop, stopped)) {
			witnesses++
		}
	}
	needed := (len(st.members)-1)/2 + 1 // a majority of the other members
	//mutant:stopped-part-needs-majority set true
	return witnesses >= needed
}
