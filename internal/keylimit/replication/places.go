package replication

import (
	"container/list"
	"time"
)

// This file is a frontend's side of the waitlists: it reports its queued calls and their attempts.

// admissionValidity is how long the verdicts on a lane's last call stand for the state of its counts.
// The lane's next call follows at once, unless another limit delays it.
const admissionValidity = int64(20 * time.Millisecond)

// Place is a queued call's entry in the waitlists of its keys.
type Place struct {
	lane    *lane
	inLane  *list.Element
	since   int64
	entries []placeEntry
}

type placeEntry struct {
	in      *waitlist
	element *list.Element
}

type listedCall struct {
	*Place
	cost int64
}

// Want is what a queued call needs of one key.
type Want struct {
	ID     uint64 // of the key's waitlist; it must be in the key's slot
	Cost   int64
	Strict bool
}

// lane is the state of calls with the same limits, of which only the first makes attempts.
type lane struct {
	id        uint64
	places    list.List // of *Place, oldest first
	refusedBy uint64    // the waitlist of the key that last refused a call, or 0 for another limit
	admitted  []Verdict // of the last attempt, if the keys admitted it
	triedAt   int64
}

// since returns when the lane's oldest call was listed. That need not be the call that makes attempts,
// because calls can enter the node's queue in another order. If it used its own age, it and a peer's call
// could wait for each other.
func (l *lane) since() int64 { return l.places.Front().Value.(*Place).since }

func (l *lane) waitsFor(now int64, id uint64) bool {
	return l.refusedBy == id && now-l.triedAt < waitlistTTL
}

// Enqueue lists a call until Dequeue. refusedBy is as for Refused.
func (ws *waitlists) Enqueue(now int64, laneID uint64, wants []Want, refusedBy uint64) *Place {
	l := ws.lanes[laneID]
	if l == nil {
		l = &lane{id: laneID, refusedBy: refusedBy, triedAt: now}
		ws.lanes[laneID] = l
	}
	p := &Place{lane: l, since: now}
	p.inLane = l.places.PushBack(p)
	for _, want := range wants {
		if w := ws.open(want.ID); w != nil {
			w.strict = want.Strict
			p.entries = append(p.entries, placeEntry{w, w.own.PushBack(listedCall{p, want.Cost})})
		}
	}
	ws.markChanged(ws.byID[l.refusedBy])
	return p
}

// Dequeue removes a call from the waitlists.
func (ws *waitlists) Dequeue(p *Place) {
	for _, e := range p.entries {
		e.in.own.Remove(e.element)
	}
	p.lane.places.Remove(p.inLane)
	if p.lane.places.Len() == 0 {
		delete(ws.lanes, p.lane.id)
	}
	ws.markChanged(ws.byID[p.lane.refusedBy])
}

// Refused records a queued call's refusal by the key with the given waitlist, or by another limit if
// that is 0. Peers leave units only of that key, because the lane could not use those of the others.
func (ws *waitlists) Refused(now int64, p *Place, by uint64) {
	l := p.lane
	if !l.waitsFor(now, by) {
		ws.markChanged(ws.byID[l.refusedBy])
		ws.markChanged(ws.byID[by])
	}
	l.refusedBy = by
	l.admitted = nil
	l.triedAt = now
}

// Admitted records the verdicts with which the keys have admitted a queued call. It keeps the slice.
func (ws *waitlists) Admitted(now int64, p *Place, verdicts []Verdict) {
	p.lane.admitted, p.lane.triedAt = verdicts, now
	for _, e := range p.entries {
		e.in.servedAt = now
	}
}

// JustAdmitted returns the verdicts on the previous call of a lane, or nil unless that has just been
// admitted. p may be nil.
func (ws *waitlists) JustAdmitted(now int64, p *Place) []Verdict {
	if p == nil || now-p.lane.triedAt > admissionValidity {
		return nil
	}
	return p.lane.admitted
}
