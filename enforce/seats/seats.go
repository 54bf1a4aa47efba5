// Package seats limits the number of requests in flight, in total and per tenant, with a short wait
// queue. A seat is one concurrency slot. The reverse proxy of package gate uses it.
//
// Its API may change at any time.
//
// A free seat goes to the waiting tenant that holds the fewest, and within a tenant to the oldest
// request. A full queue drops the newest request of the tenant with the most waiting. So a tenant
// cannot starve others by sending more.
//
// Memory is bounded by the requests in flight and in the queue.
package seats

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// Limits are the concurrency and queue limits of a Room.
type Limits struct {
	// Total returns the current maximum number of requests in flight (seats). nil means no limit.
	Total func() int
	// PerTenant is the maximum number of requests in flight per tenant; 0 means no limit. It does
	// not apply to tenant 0, which stands for requests without a tenant.
	PerTenant int
	// Queue is how many requests may wait, each for at most Timeout. Giving a seat back
	// takes time in proportion to the length of the queue.
	Queue   int
	Timeout time.Duration
}

// The reasons for which a request gets no seat.
var (
	ErrTenant = errors.New("this tenant has too many requests in flight")
	ErrFull   = errors.New("the backends have too many requests in flight")
)

// Room is a fair semaphore: it counts the occupied seats and queues requests for them. The zero
// value has no limits. It is safe for concurrent use.
type Room struct {
	mu      sync.Mutex
	limits  Limits
	taken   int
	tenants map[uint64]use
	queue   []*waiter // oldest first
}

type use struct{ seated, waiting int }

type waiter struct {
	tenant uint64
	result chan error // gets one value when the waiter leaves the queue
}

// SetLimits changes the limits. Requests in flight keep their seats.
func (r *Room) SetLimits(l Limits) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.limits = l
	r.seatWaiters()
}

// Enter takes a seat, waiting for one if the queue is not full. If it returns nil, the caller must
// call Leave.
func (r *Room) Enter(ctx context.Context, tenant uint64) error {
	w, timeout, err := r.arrive(tenant)
	if w == nil {
		return err
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err := <-w.result:
		return err
	case <-timer.C:
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.queue, w); i >= 0 {
		r.dequeue(i, r.reason(tenant))
	}
	return <-w.result
}

// arrive admits or refuses a request immediately, or else queues it and returns its waiter.
func (r *Room) arrive(tenant uint64) (*waiter, time.Duration, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seatWaiters() // Limits.Total may have grown since the last call, so serve queued requests first
	if r.hasSeat() && !r.atLimit(tenant) {
		r.add(tenant, use{seated: 1})
		return nil, 0, nil
	}
	if len(r.queue) >= r.limits.Queue && !r.evictWaiter(tenant) {
		return nil, 0, r.reason(tenant)
	}
	w := &waiter{tenant, make(chan error, 1)}
	r.queue = append(r.queue, w)
	r.add(tenant, use{waiting: 1})
	return w, r.limits.Timeout, nil
}

// Leave gives a seat back.
func (r *Room) Leave(tenant uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(tenant, use{seated: -1})
	r.seatWaiters()
}

// Waiting returns the length of the queue.
func (r *Room) Waiting() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue)
}

// The remaining methods need r.mu.

func (r *Room) hasSeat() bool { return r.limits.Total == nil || r.taken < r.limits.Total() }

func (r *Room) atLimit(tenant uint64) bool {
	return tenant != 0 && r.limits.PerTenant > 0 && r.tenants[tenant].seated >= r.limits.PerTenant
}

func (r *Room) reason(tenant uint64) error {
	if r.atLimit(tenant) {
		return ErrTenant
	}
	return ErrFull
}

func (r *Room) seatWaiters() {
	for len(r.queue) > 0 && r.hasSeat() {
		next, fewest := -1, r.taken+1
		for i, w := range r.queue {
			if n := r.tenants[w.tenant].seated; n < fewest && !r.atLimit(w.tenant) {
				next, fewest = i, n
			}
		}
		if next < 0 {
			return
		}
		r.add(r.queue[next].tenant, use{seated: 1})
		r.dequeue(next, nil)
	}
}

// evictWaiter frees a queue slot for tenant, and reports whether it did. It finds the tenant with
// the most queued requests, and drops that tenant's newest request if it has at least two more
// queued than tenant has.
func (r *Room) evictWaiter(tenant uint64) bool {
	drop, longest := -1, r.tenants[tenant].waiting+1
	for i, w := range slices.Backward(r.queue) {
		if n := r.tenants[w.tenant].waiting; n > longest {
			drop, longest = i, n
		}
	}
	if drop >= 0 {
		r.dequeue(drop, r.reason(r.queue[drop].tenant))
	}
	return drop >= 0
}

func (r *Room) dequeue(i int, result error) {
	w := r.queue[i]
	r.queue = slices.Delete(r.queue, i, i+1)
	r.add(w.tenant, use{waiting: -1})
	w.result <- result
}

func (r *Room) add(tenant uint64, change use) {
	if r.tenants == nil {
		r.tenants = map[uint64]use{}
	}
	r.taken += change.seated
	u := r.tenants[tenant]
	if u = (use{u.seated + change.seated, u.waiting + change.waiting}); u == (use{}) {
		delete(r.tenants, tenant)
	} else {
		r.tenants[tenant] = u
	}
}
