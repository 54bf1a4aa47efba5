package lineage

// When two lineages of one cluster meet, each process of the lower-ranked lineage stops and joins
// the other as a new node (rule "one-yields"). Stopping only lowers rates, so it is always safe.
// The process retains its state until it has joined: if the winner has disappeared or yielded by
// then, the process resumes its old lineage.

// rank orders lineages: the longer unbroken majority wins, and then the smaller nonce. All
// processes compare the same two numbers, so clocks that differ cannot make both yield.
type rank struct{ since, lineage uint64 }

func (r rank) beats(o rank) bool {
	if r.since != o.since {
		return earliest(r.since, o.since) == r.since
	}
	return r.lineage < o.lineage
}

// rival tracks another lineage that outranks this process's.
type rival struct {
	lineage uint64
	from    int64
	yielded uint64 // the lineage that the process has stopped in order to join
	aside   bool   // the process admits nothing, but stays in its lineage
	// Until unsureUntil, a process that has just bootstrapped assumes that any other lineage is an
	// existing cluster that it missed.
	unsureUntil int64
}

// yieldTerms is how many loan terms a process that has yielded tries to join the winning lineage.
const yieldTerms = 4

func (a *Agent) merge(now int64) {
	r := &a.rival
	if a.process.Core() == nil {
		if r.yielded != 0 && a.group.pledge == 0 && !a.env.Leaving && a.neighbours.best(0) == nil && now-a.retained.at > yieldTerms*int64(a.cfg.Term) {
			a.events.Err = a.resume(now)
		}
		return
	}
	winner := a.winner(now)
	if winner != r.lineage {
		r.lineage, r.from = winner, now
	}
	// The wait lets the processes of each lineage agree on its rank.
	//mutant:one-yields set false
	if winner != 0 && now-r.from >= int64(a.cfg.Term/2) && !a.env.Leaving {
		a.stop(now)
		r.yielded = winner
	}
}

// winner returns the lineage that this process must yield to, or 0.
func (a *Agent) winner(now int64) uint64 {
	if a.cfg.Single {
		return 0
	}
	own := rank{lineage: a.lineage()}
	own.since = earliest(a.majority.since, a.neighbours.since(own.lineage))
	if best := a.neighbours.best(0); best != nil && best.Lineage != own.lineage && (rank{best.Since, best.Lineage}).beats(own) {
		return best.Lineage
	}
	for _, p := range a.env.Peers { // a release without an agent can neither yield nor report its rank
		if !p.HasAgent && p.Lineage != 0 && p.Lineage != own.lineage && now < a.rival.unsureUntil {
			return p.Lineage
		}
	}
	return 0
}

// standAside applies rule "one-yields" when neither lineage has a majority, so that no node can
// join the winner. The process admits nothing but stays in its lineage, which may yet regain its
// majority and win. Nodes of a static list, and nodes in mode Regroup, keep using their bases.
func (a *Agent) standAside(now int64) {
	c := a.process.Core()
	if c == nil {
		return
	}
	own, aside := rank{lineage: a.lineage()}, false
	lost := a.majority.since == 0 && a.majority.without(now) >= int64(a.cfg.RemoveAfter)
	for _, n := range a.neighbours.byName {
		if n.Serves && n.Lineage != own.lineage { // once it stands aside, the process waits until the other lineage stops serving
			aside = aside || a.rival.aside || lost && (rank{n.Since, n.Lineage}).beats(own)
		}
	}
	a.rival.aside = aside && c.Document().Auto != nil && a.cfg.Mode != Regroup
	c.StandAside(now, a.rival.aside)
}
