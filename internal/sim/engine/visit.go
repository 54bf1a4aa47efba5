package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// pollEvery is how often the first waiting request of a lane is decided again, as in the proxy.
const pollEvery = int64(5 * time.Millisecond)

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
}

// lane holds the waiting requests of one host that have the same budget, class and tenant, in the
// order of their arrival.
type lane struct {
	of      Request
	waiting []waiter
}

type waiter struct {
	sharedbucket.Attempt
	cost, arrived int64
	done          func(served bool, wait time.Duration)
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
	a := sharedbucket.Arrival{Class: r.Class, Cost: r.Cost, Name: r.Tenant, Client: r.Client, Wait: cmp.Or(r.Wait, time.Second)}
	if r.NoWait {
		a.Wait = 0
	}
	if r.Tenant != "" {
		a.Tenant = xxhash.Sum64String(r.Tenant)
	}
	w.Budgets[r.Budget].Offered[r.Class] += r.Cost
	x := waiter{h.Budget(w.Budgets[r.Budget].Name).Limiter.Savings().Arrive(h.Reading(), a), r.Cost, w.Now, done}
	if h.try(r, x) {
		return
	}
	r.Cost = 0
	r.Client = 0
	i := slices.IndexFunc(h.lanes, func(l *lane) bool { return l.of == r })
	if i < 0 {
		l, process := &lane{of: r}, h.Core
		i = len(h.lanes)
		h.lanes = append(h.lanes, l)
		var poll func()
		poll = func() {
			if h.poll(l, h.Up && h.Core == process) {
				w.At(w.Now+pollEvery, Custom, poll)
			}
		}
		w.At(w.Now+pollEvery, Custom, poll)
	}
	h.lanes[i].waiting = append(h.lanes[i].waiting, x)
}

// poll decides the first requests of a lane again, and reports whether any still wait.
func (h *Host) poll(l *lane, alive bool) (waits bool) {
	for h.Paused == 0 && len(l.waiting) > 0 {
		x := l.waiting[0]
		if !alive {
			x.done(false, time.Duration(h.w.Now-x.arrived))
		} else if !h.try(l.of, x) {
			break
		}
		l.waiting = l.waiting[1:]
	}
	if len(l.waiting) == 0 {
		h.lanes = slices.DeleteFunc(h.lanes, func(other *lane) bool { return other == l })
	}
	return len(l.waiting) > 0
}

func (h *Host) try(r Request, x waiter) (done bool) {
	admitted, done := x.Try(h.Reading())
	if admitted {
		h.w.admitted(r.Budget, r.Class, x.cost)
	}
	if done {
		x.done(admitted, time.Duration(h.w.Now-x.arrived))
	}
	return done
}
