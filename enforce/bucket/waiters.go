package bucket

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Waiters counts the requests of one class that wait for tokens from peers. Concurrent requests
// may exceed its limits slightly, which affects only who waits, never how much is admitted.
type Waiters struct {
	waiting, total      atomic.Int64 // units that wait now, and that have ever waited
	explicit            atomic.Int64 // the part of waiting whose callers have asked to wait
	preferred           atomic.Int64 // the part of waiting that began with a rank other than Ordinary
	claim               atomic.Pointer[Claim]
	servedClaims        atomic.Int64
	obtainable          atomic.Int64 // see SetObtainable; 0 if unknown
	stored, largest     atomic.Int64 // fields of sharedbucket.WaitLimit
	all, behind, earned atomic.Int64 // its other fields
	shortest            atomic.Int64 // see ShortestWait
	cold                atomic.Bool  // see SetCold
	forLoans            atomic.Int64 // see AwaitLoans
	wakeup              atomic.Pointer[sharedbucket.Wakeup]
	signal              atomic.Pointer[sharedbucket.Signal] // see Group.Watch
}

// Waiters returns the waiters of a class.
func (g *Group) Waiters(class int) *Waiters { return g.waiters[class] }

// Allow sets how many units may wait at once.
func (w *Waiters) Allow(limit sharedbucket.WaitLimit) {
	// Every request reads these fields, so write them only if they change.
	if w.all.Load() != limit.All || w.behind.Load() != limit.Behind || w.earned.Load() != limit.Earned || w.wakeup.Load() != limit.Wakeup {
		w.earned.Store(limit.Earned)
		w.wakeup.Store(limit.Wakeup)
		w.all.Store(limit.All)
		w.behind.Store(limit.Behind)
	}
	if w.stored.Load() != limit.Stored || w.largest.Load() != limit.Largest {
		w.stored.Store(limit.Stored)
		w.largest.Store(limit.Largest)
	}
}

// SetCold implements SetCold of sharedbucket.Buckets.
func (g *Group) SetCold(cold bool) {
	for _, w := range g.waiters {
		w.cold.Store(cold && !g.HoldsPeriod())
	}
}

// AwaitLoans lets that many units of each class wait for capacity that was lent to a lost peer, whatever the
// estimate of the supply says. 0 ends that.
func (g *Group) AwaitLoans(units int64) {
	if g.HoldsPeriod() {
		return
	}
	for _, w := range g.waiters {
		w.forLoans.Store(units)
	}
}

// AwaitsLoans reports whether [Group.AwaitLoans] is in effect.
func (w *Waiters) AwaitsLoans() bool { return w.forLoans.Load() > 0 }

// Open reports whether any request may wait. orBehind includes the tenants that have received far
// less than their fair share.
func (w *Waiters) Open(orBehind bool) bool {
	openToAll := w.all.Load() > 0 || w.cold.Load() || w.AwaitsLoans()
	return openToAll || orBehind && w.behind.Load() > 0
}

// FetchWaitMax is how long a request may wait for fetched tokens.
const FetchWaitMax = time.Second

// Rank is a request's claim to a place among the waiting ones. A fair class does not serve requests
// in the order of their arrival, so a flood's backlog must not keep other tenants from waiting.
type Rank uint8

// The ranks. The last two are preferred: only other preferred requests count against them.
const (
	Ordinary      Rank = iota // also every request of a class that is not fair
	FirstOfTenant             // no other request of the tenant waits
	FarBehind                 // the tenant has received far less than its fair share
)

// Admits reports whether a further request of that cost may wait, if it can wait for the time most.
func (w *Waiters) Admits(cost int64, rank Rank, most time.Duration) bool {
	if most <= 0 {
		return false
	}
	if w.cold.Load() {
		return true
	}
	limit, waiting := w.all.Load(), w.ahead()
	if rank != Ordinary {
		waiting = min(waiting, w.preferred.Load())
	}
	if rank == FarBehind {
		limit = max(limit, w.behind.Load())
	}
	tooLate := wide.MulDiv(w.earned.Load(), int64(max(time.Second-most, 0)), int64(time.Second), limit)
	if forLoans := w.forLoans.Load(); forLoans > limit-tooLate {
		limit, tooLate = forLoans, 0
	}
	// The limits are estimates. A large request with nobody ahead of it delays no one, so it may try.
	return waiting+cost <= limit-tooLate || waiting == 0 && cost <= limit
}

// Owed reports whether waiting requests need the tokens that a new request of that cost would take.
// Without this check, new requests would take each token as it is earned, and the waiting ones would
// time out. A full bucket is never withheld, because it would overflow.
func (g *Group) Owed(now int64, class int, cost int64) bool {
	if g.waiters[class].waiting.Load() <= 0 {
		return false
	}
	v := g.At(now)
	owed := v.owed(class, cost)
	return owed > 0 && v.Spendable(class) < owed
}

// owed returns the micro-units that a class must have for its waiting requests and for a new one, or 0
// if none waits.
func (v View) owed(class int, cost int64) int64 {
	waiting := v.g.waiters[class].ahead()
	if waiting <= 0 {
		return 0
	}
	return min(BoundCost(waiting+cost)*Unit, v.Size(class))
}

// Fetchable returns an upper bound on the micro-units that waiting requests can get from peers.
func (w *Waiters) Fetchable() int64 { return w.stored.Load() }

// Join counts a request that begins to wait, for at most the time most.
func (w *Waiters) Join(cost int64, most time.Duration) {
	if first := w.waiting.Add(cost) == cost; first || int64(most) < w.shortest.Load() {
		w.shortest.Store(int64(most))
	}
	w.total.Add(cost)
	w.signal.Load().Raise() // before the control loop is woken, so that it reads this budget
	w.wakeup.Load().Trigger()
}

// ShortestWait returns the shortest time that a request has passed to Join since the queue was last empty,
// or 0 if it is empty now.
func (w *Waiters) ShortestWait() time.Duration {
	if w.waiting.Load() <= 0 {
		return 0
	}
	return time.Duration(w.shortest.Load())
}

// Leave counts a request that has stopped waiting.
func (w *Waiters) Leave(cost int64) { w.waiting.Add(-cost) }

// AddExplicit changes the waiting units whose callers have asked to wait.
func (w *Waiters) AddExplicit(units int64) { w.explicit.Add(units) }

// AddPreferred changes the waiting units of preferred requests; see [Rank].
func (w *Waiters) AddPreferred(units int64) { w.preferred.Add(units) }

// Preferred returns the waiting units of preferred requests.
func (w *Waiters) Preferred() int64 { return w.preferred.Load() }

// Explicit returns the waiting units whose callers have asked to wait.
func (w *Waiters) Explicit() int64 { return w.explicit.Load() }

// Units returns the units that wait now, and those that have ever waited.
func (w *Waiters) Units() (now, total int64) { return w.waiting.Load(), w.total.Load() }
