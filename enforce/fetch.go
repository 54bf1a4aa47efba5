package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/tenant"
)

// A request that finds no token may wait while its node fetches stored tokens from peers. This file has
// the conditions and the registration, and wait.go the course of the wait.
//
// The node's control loop decides which classes may wait, from their demand; see package
// internal/core/demand. A flooded class may not, so refusing it parks no goroutine and sends no message. A
// bucket that holds a period has its own rules (period.go).

// FetchWaitMax is how long a request may wait for fetched tokens.
const FetchWaitMax = bucket.FetchWaitMax

// LoanWaitMax replaces FetchWaitMax while the node awaits the end of its loans to a lost peer. It covers the
// default term and a second to earn tokens, and is less than the time for which proxies hold a request.
const LoanWaitMax = 4 * time.Second

// MayFetch reports whether some refused requests of the class may wait for fetched tokens.
func (l *Limiter) MayFetch(class int) bool {
	return l.Has(class) && l.buckets.Waiters(class).Open(l.Fair(class))
}

// CanFetch reports whether a refused request may begin to wait for fetched tokens, if it can wait
// for the time most. A client that ignores Retry-After gets only tokens that are at hand.
func (t *Ticket) CanFetch(most time.Duration) bool {
	w := t.waiters()
	return w != nil && !t.mark.Repeat() && w.Admits(t.Request.Cost, t.rank(), most)
}

// rank returns the rank of a refused request among those that wait for the same bucket.
func (t *Ticket) rank() bucket.Rank {
	switch {
	case t.why.OfTenant(): // only one tenant waits for a tenant's own bucket
		return bucket.Ordinary
	case t.tenant.FarBehind():
		return bucket.FarBehind
	case t.tenant.Backlog().Empty():
		return bucket.FirstOfTenant
	}
	return bucket.Ordinary
}

// LacksTokens reports whether the request was refused only because a bucket had too few tokens.
func (t *Ticket) LacksTokens() bool { return t.waiters() != nil }

// waiters returns the waiters of the bucket that refused the ticket, or nil if tokens from peers
// would not help.
func (t *Ticket) waiters() *bucket.Waiters {
	switch t.why {
	case cause.Class, cause.Budget, cause.NoShare, cause.FairShare, cause.Origin:
		if t.valid() {
			return t.Limiter.buckets.Waiters(t.Request.Class)
		}
	case cause.TenantLimit:
		return t.tenant.LimitWaiters()
	}
	return nil
}

// Fetch is the registration of one waiting request. The zero value is no registration.
type Fetch struct {
	waiters   *bucket.Waiters
	units     int64
	explicit  bool // see Wait.Explicit
	preferred bool // see bucket.Rank
	backlog   *tenant.Backlog
	claim     *bucket.Claim
}

// BeginFetch makes the node fetch the tokens that a refused ticket lacks, until f.End is called. f
// may hold an earlier registration of the same request. most is how long the request can wait.
func (t *Ticket) BeginFetch(f *Fetch, most time.Duration) {
	if w := t.waiters(); w != nil && w != f.waiters {
		f.End()
		f.waiters, f.units = w, t.Request.Cost
		f.preferred, f.backlog = t.rank() != bucket.Ordinary, t.tenant.Backlog()
		f.backlog.Add(1)
		if f.preferred {
			w.AddPreferred(f.units)
		}
		if f.explicit {
			w.AddExplicit(f.units)
		}
		w.Join(f.units, most)
	}
}

// large reports whether the ticket's cost may exceed the node's part of a bucket of one burst.
func (t *Ticket) large() bool {
	return !t.Limiter.HoldsPeriod() && t.Request.Cost > t.Limiter.buckets.Largest()
}

func (f *Fetch) placeClaim() {
	if f.waiters == nil { // a reload has just changed the kind of the budget
		return
	}
	if f.claim == nil {
		f.claim = &bucket.Claim{Units: f.units}
	}
	f.waiters.Place(f.claim)
}

func (f *Fetch) releaseClaim() {
	if f.claim != nil {
		f.waiters.Release(f.claim)
		f.claim = nil
	}
}

// End ends the registration, if there is one.
func (f *Fetch) End() {
	if f.waiters != nil {
		f.waiters.Leave(f.units)
		f.backlog.Add(-1)
		if f.preferred {
			f.waiters.AddPreferred(-f.units)
		}
		if f.explicit {
			f.waiters.AddExplicit(-f.units)
		}
		f.releaseClaim()
		f.waiters = nil
	}
}
