package ledger

// A witness tells a later epoch of a restart. A member of a pair with memory needs none: it
// cannot be forced out of two, so every child of its active epoch needs its own acknowledgement,
// which it would have saved. Siblings of that epoch are left to rule "former-roster".
//
// A witness would also reveal that the state file is an old copy. So the node first waits
// for one, for longer than its peers take to call their seeds.

// pairTerms is that wait, in terms.
const pairTerms = 4

func (l *Ledger) pairWaitEnd() int64 { return l.startedAt + pairTerms*l.leaseWait(l.quarTerm) }

// aloneInPair is rule "pair-alone".
func (l *Ledger) aloneInPair(now int64) bool {
	//mutant:pair-alone set true at 1
	return len(l.cur.Roster) == 2 && l.selfPos >= 0 && !l.recovering && l.act == l.cur.ID && now >= l.pairWaitEnd()
}
