package restart

// This file implements rule "quick-restart". Witnesses are needed because a forced removal may have
// reassigned a stopped node's base. With a static list of nodes only an operator makes such a removal,
// and only of a node that stays stopped for some time. An incarnation that starts sooner continues the
// previous one: the persisted state has all of its promises, and the quarantine covers its loans. To the
// other nodes that is no different from a pause, so the incarnation needs no witness.
//
// The rule is a fallback. It waits for the full quarantine, so that a peer which can be reached has time
// to reveal an outdated state file or a removal. And it ends once the node is no longer steady.

// continues reports whether this incarnation continues one that was using its ceilings, and nothing has
// shown since that they may have been reassigned.
func (l *Incarnation) continues() bool {
	c := l.chain
	//mutant:quick-restart set true at 1
	quickWithStaticList := l.quick && !l.recovering && !c.Epoch().Auto
	return quickWithStaticList && (c.IsActive() || c.Steady() != nil)
}

// Quick reports whether this incarnation began with a quick restart from complete state.
func (l *Incarnation) Quick() bool { return l.quick && !l.recovering }

// needsNoWitness reports whether rule "quick-restart" applies at now.
func (l *Incarnation) needsNoWitness(now int64) bool {
	return l.continues() && now >= l.QuarantineEnd()
}

// Continuable reports whether a quick restart may resume the persisted ceilings. withheld says whether
// this incarnation has yet to resume them itself.
func (l *Incarnation) Continuable(withheld bool) bool {
	if l.superseded {
		return false
	}
	usesCeilings := l.proved && !withheld
	//mutant:quick-restart/unproved set true
	return usesCeilings || l.continues()
}
