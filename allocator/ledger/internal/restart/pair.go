package restart

// A restarted node normally needs a witness: a peer that records the restart, so that a later
// config epoch cannot miss it. A member of a two-node cluster that has its persisted state needs no
// witness. It cannot be declared dead, so no child of its active epoch can be activated without its
// own acknowledgement, which it would have saved. Rule "former-roster" covers the epochs that are
// concurrent with the active one.
//
// However, only a witness can reveal that the state file is an outdated copy. So the node still
// waits for one first, for longer than a running peer would take to contact it as a seed.

// pairTerms is how many loan terms a restarted member of a two-node cluster waits for its peer to
// confirm the restart, before it proceeds alone.
const pairTerms = 4

func (l *Incarnation) pairWaitEnd() int64 {
	return l.startedAt + pairTerms*l.cfg.LeaseWait(l.quarantineTerm)
}

// aloneInPair reports whether this node is a member of a two-node cluster and may complete its
// restart without the peer's confirmation (rule "pair-alone").
func (l *Incarnation) aloneInPair(now int64) bool {
	c := l.chain
	//mutant:pair-alone set true at 1
	return len(c.Epoch().Roster) == 2 && c.Position() >= 0 && !l.recovering && c.IsActive() && now >= l.pairWaitEnd()
}
