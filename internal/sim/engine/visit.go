package engine

import (
	"cmp"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// Request is one request at a frontend.
type Request struct {
	Budget, Class int
	Cost          int64
	Tenant        string // may be empty
	Client        uint64 // identifies the sender's early retries; 0 for none
	// NoWait makes the frontend refuse at once, instead of waiting for fetched tokens.
	NoWait bool
	// Wait is how long the request may wait for fetched tokens. 0 means the reverse proxy's second.
	Wait time.Duration
	// Explicit means that the caller has asked for Wait, which may then exceed a second.
	Explicit bool
}

// Serve decides a request as the reverse proxy does, and calls done with the outcome. A request
// fails if the process is not running.
func (h *Host) Serve(r Request, done func(served bool, wait time.Duration)) {
	if h.admitAtProxy(r.Budget, r.Class, r.Cost) {
		done(true, 0)
		return
	}
	w := h.w
	if !h.Up || h.Paused > 0 || h.Budget(w.Budgets[r.Budget].Name) == nil {
		done(false, 0)
		return
	}
	h.CheckExpiry()
	a := sharedbucket.Arrival{Class: r.Class, Cost: r.Cost, Name: r.Tenant, Client: r.Client, Wait: cmp.Or(r.Wait, time.Second), Explicit: r.Explicit}
	if r.NoWait {
		a.Wait = 0
	}
	if r.Tenant != "" {
		a.Tenant = xxhash.Sum64String(r.Tenant)
	}
	w.Budgets[r.Budget].Offered[r.Class] += r.Cost
	x := waiter{h.Budget(w.Budgets[r.Budget].Name).Limiter.Savings().Arrive(h.Reading(), a), r.Cost, w.Now, done}
	r.Cost = 0
	r.Client = 0
	l := h.findLane(r)
	if l == nil || !r.Explicit { // an explicit wait does not overtake its queue
		if admitted, done := x.Try(h.Reading()); done {
			h.finish(r, x, admitted)
			return
		}
	}
	if l == nil {
		l = h.newLane(r)
	}
	l.join(x)
}

func (h *Host) finish(r Request, x waiter, admitted bool) {
	if admitted {
		h.w.admitted(r.Budget, r.Class, x.cost)
	}
	x.done(admitted, time.Duration(h.w.Now-x.arrived))
}
