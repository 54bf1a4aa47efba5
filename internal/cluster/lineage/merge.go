package lineage

// When two lineages of one cluster meet, each process of the lower-ranked lineage stops and joins
// the other as a new node (rule "one-yields"). Stopping only lowers rates, so it is always safe.
// The process retains its state until it has joined: if the winner has disappeared or yielded by
// then, the process resumes its old lineage.

// rank decides which of two lineages survives when they meet. The one that has had a majority for
// longer wins, and on a tie the one with the smaller id. All processes compare the same two
// numbers, so even with clocks that differ, only one lineage gives way.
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
}

// yieldTerms is for how many loan terms a process that has stopped for a higher-ranked lineage
// tries to join it, before it resumes its own lineage.
const yieldTerms = 4

func (a *Agent) merge(now int64) {
	r := &a.rival
	if a.process.Core() == nil {
		if r.yielded != 0 && a.group.pledge == 0 && !a.env.Leaving && a.neighbours.best(0) == nil && now-a.retained.at > yieldTerms*int64(a.cfg.Term) {
			a.events.Err = a.resume(now)
		}
		return
	}
	winner := a.winner()
	if winner != r.lineage {
		r.lineage, r.from = winner, now
	}
	// Wait half a loan term before yielding, so that the processes of each lineage can agree on its
	// rank.
	//mutant:one-yields set false
	if winner != 0 && now-r.from >= int64(a.cfg.Term/2) && !a.env.Leaving {
		a.stop(now)
		r.yielded = winner
	}
}

// winner returns the lineage that this process must yield to, or 0.
func (a *Agent) winner() uint64 {
	if a.cfg.Single {
		return 0
	}
	own := rank{lineage: a.lineage()}
	own.since = earliest(a.majority.since, a.neighbours.since(own.lineage))
	if best := a.neighbours.best(0); best != nil && best.Lineage != own.lineage && (rank{best.Since, best.Lineage}).beats(own) {
		return best.Lineage
	}
	return 0
}

// standAside applies rule "one-yields" when two lineages meet and neither has a majority, so that
// no node can join the higher-ranked one. A process of the lower-ranked lineage then admits
// nothing, but stays in its lineage, which may yet regain its majority and win. Nodes of a static
// list, and nodes in mode Regroup, are exempt and keep admitting requests.
func (a *Agent) standAside(now int64) {
	c := a.process.Core()
	if c == nil {
		return
	}
	own, aside := rank{lineage: a.lineage()}, false
	lost := a.majority.since == 0 && a.majority.without(now) >= int64(a.cfg.RemoveAfter)
	for _, n := range a.neighbours.byName {
		// Once this process has stopped admitting requests, it stays that way as long as any peer
		// serves in a different lineage (a separately bootstrapped cluster).
		if n.Serves && n.Lineage != own.lineage {
			yields := lost && (rank{n.Since, n.Lineage}).beats(own)
			aside = aside || a.rival.aside || yields
		}
	}
	a.rival.aside = aside && c.Document().Auto != nil && a.cfg.Mode != Regroup
	c.StandAside(now, a.rival.aside)
}
