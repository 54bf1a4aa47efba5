package entitlement

import "slices"

// Leave begins a planned stop.
func (t *Tenure) Leave() { t.leaving = true }

// Leaving reports whether a planned stop has begun.
func (t *Tenure) Leaving() bool { return t.leaving }

// DeferHandover delays the handover until the given time.
func (t *Tenure) DeferHandover(until int64) { t.handOverFrom = max(t.handOverFrom, until) }

// mayHandOver reports whether this node may give its base to the other nodes in a planned stop. A
// majority must vote it alive, which guarantees that a majority has recorded this incarnation. Its
// adopted config epoch must also have the votes of the active one, so that a later incarnation needs
// the same majority under either of them.
func (t *Tenure) mayHandOver(now int64) bool {
	//mutant:handover/quarantine set true at 1
	return t.incarnation.Usable() && t.chain.HasSameVotes() && !t.disk.SavesFailing() && t.InForce() && now < t.until && !t.lacksWitnesses(now)
}

// lacksWitnesses reports whether this node's majority depends on members that have lost their state. They vote, but
// cannot confirm its next start, so after a handover it would not get its base back.
func (t *Tenure) lacksWitnesses(now int64) bool {
	e := t.chain.Epoch()
	absent := func(k int) bool { return k != t.cfg.Self && !t.peers.Live(now, k) }
	staysPending := !t.chain.IsActive() && slices.ContainsFunc(e.Roster, absent)
	able, unable := 0, 0
	for _, k := range e.Roster {
		switch r := t.peers.FullRow(k); {
		case absent(k):
		case k == t.cfg.Self || r == nil:
			able++
		case r.Recovering, staysPending && r.Epoch == e.ID && !r.Support.Steady():
			unable++
		default:
			able++
		}
	}
	return unable > 0 && 2*able <= len(e.Roster)
}

// TryHandOver gives a leaving node's base to the other nodes, once none of its loans is outstanding
// (rule "handover").
func (t *Tenure) TryHandOver(now int64) {
	if !t.leaving || t.handedOver || now < t.handOverFrom || !t.mayHandOver(now) {
		return
	}
	for _, b := range t.books.All() {
		//mutant:handover set false
		if b.HasTakeover() && b.Outstanding(now) > 0 {
			return
		}
	}
	t.handedOver = true
	t.returning = true
	t.stale = true
	t.disk.Changed()
}

// HandedOver reports whether this incarnation has given its bases to the other nodes.
func (t *Tenure) HandedOver() bool { return t.handedOver }

// HandsOverSoon reports whether this node has handed over or can do so within a term.
func (t *Tenure) HandsOverSoon(now int64) bool {
	if !t.leaving || !t.chain.HasSameVotes() {
		return false
	}
	dueWithinTerm := t.handOverFrom <= now+int64(t.cfg.Term)
	return (t.handedOver || t.mayHandOver(now)) && dueWithinTerm
}

// Returning reports whether other nodes may have taken over this node's entire base (its own part
// of each budget), as after a planned stop.
func (t *Tenure) Returning() bool { return t.returning }

// Unsaved reports whether this node has regained its base (Returning has become false) since the
// last call of Saved. Saving the state is then useful, but need not happen before the next row is
// sent.
func (t *Tenure) Unsaved() bool { return t.returned }

// Saved records that the state is on disk.
func (t *Tenure) Saved() { t.returned = false }
