package restart

// A witness tells a later epoch of a restart. A member of a pair with memory needs none: it
// cannot be forced out of two, so every child of its active epoch needs its own acknowledgement,
// which it would have saved. Siblings of that epoch are left to rule "former-roster".
//
// A witness would also reveal that the state file is an old copy. So the node first waits
// for one, for longer than its peers take to call their seeds.

// pairTerms is that wait, in terms.
const pairTerms = 4

func (l *Incarnation) pairWaitEnd() int64 {
	return l.startedAt + pairTerms*l.cfg.LeaseWait(l.quarantineTerm)
}

// aloneInPair is rule "pair-alone".
func (l *Incarnation) aloneInPair(now int64) bool {
	c := l.chain
	//mutant:pair-alone set true at 1
	return len(c.Epoch().Roster) == 2 && c.Position() >= 0 && !l.recovering && c.IsActive() && now >= l.pairWaitEnd()
}
