package bucket

import "github.com/subak-io/subak/internal/sharedbucket"

// Claim is the cost of a request that is first in its queue, and that may not fit into the node's bucket.
// The node borrows capacity for it (package sharedbucket), and its class lends no tokens to others meanwhile.
type Claim struct{ Units int64 }

// Place makes c the class's claim, unless the present one is at least as large.
func (w *Waiters) Place(c *Claim) {
	if was := w.claim.Load(); was == nil || was.Units < c.Units {
		w.claim.CompareAndSwap(was, c) // after a lost race, the request's next attempt places it
	}
}

// Release ends the claim c.
func (w *Waiters) Release(c *Claim) { w.claim.CompareAndSwap(c, nil) }

// CountServedClaim ends the node's turn among the nodes that need capacity. A request that gives up leaves the turn
// to the next one, or an overloaded queue, whose first request is always about to expire, would never be served.
func (w *Waiters) CountServedClaim(c *Claim) {
	if w.claim.Load() == c {
		w.servedClaims.Add(1)
	}
}

// Claimed returns the micro-units of the present claim or 0, and the number of claims that have been served.
func (w *Waiters) Claimed() (micro, served int64) {
	if c := w.claim.Load(); c != nil {
		micro = c.Units * Unit
	}
	return micro, w.servedClaims.Load()
}

// largestBucket returns the micro-units of the largest bucket that the node could obtain for class k or for
// [Budget], or 0 if it has no cluster.
func (g *Group) largestBucket(k int) int64 {
	w := g.written.Load()
	switch {
	case w == nil || g.HoldsPeriod():
		return 0
	case k == Budget || k >= len(w.Most):
		return sharedbucket.Amount(int64(w.Limit), g.Burst())
	case g.waiters[k].largest.Load() > 0:
		return g.waiters[k].largest.Load()
	}
	return sharedbucket.Amount(int64(w.Most[k]), g.Burst())
}

// Gather moves tokens from the classes that may lend to a class, until it has cost. A request is paid by a single
// class, so the lenders would otherwise overflow while it waits. The budget's bucket does not change.
func (v View) Gather(class int, cost int64) {
	goal := min(cost*Unit, v.Size(class))
	v.lender(class, func(k int, kept int64) bool {
		n := min(goal-v.Tokens(class), min(v.Tokens(k), v.Tokens(Budget))-kept)
		if n > 0 && take(&v.g.spent[1+k].used, &v.s.lines[1+k], v.dt(), uint64(n), uint64(kept)) {
			v.g.untake(1+class, uint64(n))
		}
		return false
	})
}
