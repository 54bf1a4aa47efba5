package restart

// A witness is needed so that a later epoch cannot miss a restart. A member of a two-node cluster
// that has its persisted state needs none. It cannot be declared dead, so every child of its active
// epoch needs its own acknowledgement, which it would have saved. Rule "former-roster" covers the
// epochs concurrent with the active one.
//
// A witness would also reveal that the state file is an outdated copy. So the node first waits for
// one, for longer than its peers take to contact their seeds.

// pairTerms is how many loan terms a member of a two-node cluster waits for a witness.
const pairTerms = 4

func (l *Incarnation) pairWaitEnd() int64 {
	return l.startedAt + pairTerms*l.cfg.LeaseWait(l.quarantineTerm)
}

// aloneInPair reports whether this node is a member of a two-node cluster and may proceed without a
// witness (rule "pair-alone").
func (l *Incarnation) aloneInPair(now int64) bool {
	c := l.chain
	//mutant:pair-alone set true at 1
	return len(c.Epoch().Roster) == 2 && c.Position() >= 0 && !l.recovering && c.IsActive() && now >= l.pairWaitEnd()
}
