package bucket

import "github.com/subak-io/subak/internal/sharedbucket"

// A request may cost more than this node's part of the bucket can hold. When such a request is first in its
// queue, it places a claim. The node then borrows bucket capacity from its peers, and the class lends no tokens
// to other classes until the claim ends. Peers serve the oldest claim first; see sharedbucket/claim.go.

// Claim is the cost of one large request. Claims are compared by their address.
type Claim struct{ Units int64 }

// Place makes c the class's claim, unless the present one goes first.
func (w *Waiters) Place(c *Claim) {
	if was := w.claim.Load(); was == nil || w.goesBefore(c, was) {
		w.claim.CompareAndSwap(was, c) // after a lost race, the request's next attempt places it
	}
}

// goesBefore prefers the larger claim, whose bucket also serves the other, unless only that one is stalled.
func (w *Waiters) goesBefore(c, other *Claim) bool {
	if w.Stalled(c) != w.Stalled(other) {
		return w.Stalled(other)
	}
	return c.Units > other.Units
}

// SetObtainable sets the largest bucket that the class can collect at present, in micro-units. The control
// loop updates it while the class has a claim.
func (w *Waiters) SetObtainable(micro int64) { w.obtainable.Store(micro) }

// Stalled reports whether a claim needs more capacity than the node can obtain at present, as while a peer is
// down. Other requests then pass it. c may be nil.
func (w *Waiters) Stalled(c *Claim) bool {
	most := w.obtainable.Load()
	return c != nil && most > 0 && c.Units*Unit > most
}

// ahead returns the waiting units for which a new request must leave tokens.
func (w *Waiters) ahead() int64 {
	waiting := w.waiting.Load()
	if c := w.claim.Load(); waiting > 0 && w.Stalled(c) {
		return waiting - c.Units
	}
	return waiting
}

// Release ends the claim c.
func (w *Waiters) Release(c *Claim) { w.claim.CompareAndSwap(c, nil) }

// CountServedClaim records that the request with the claim c was admitted. The node's next claim then counts as
// new, so the claims of other nodes go first.
//
// It is not called for a request that gives up, whose successor therefore inherits the age of its claim. The first
// request of an overloaded queue is always about to expire, so such a queue would otherwise never have the oldest claim.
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
