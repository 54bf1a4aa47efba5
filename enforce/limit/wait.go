package limit

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
)

// Errors that Wait can return, in addition to the context's error.
var (
	// ErrDeadline means that the current share cannot supply the tokens before the context's
	// deadline, and that the node could not fetch them from peers. It wraps context.DeadlineExceeded.
	ErrDeadline = fmt.Errorf("limit: the wait would exceed the deadline: %w", context.DeadlineExceeded)
	// ErrCrowded means that Config.Waiters callers are already waiting.
	ErrCrowded = errors.New("limit: too many callers are waiting")
	// ErrCost means that the cost is below 1, or that it is above the current size of this node's
	// bucket and the node could not fetch the rest from peers.
	ErrCost = errors.New("limit: the cost is below 1 or exceeds this node's burst")
	// ErrBlocked means that the tenant is configured as blocked.
	ErrBlocked = errors.New("limit: the tenant is blocked")
)

const (
	// pollMin is the first waiter's minimum sleep. It prevents spinning on a fast bucket that other
	// callers keep emptying.
	pollMin = 100 * time.Microsecond
	// pollMax is the first waiter's maximum sleep, because the node's share can rise without
	// notice.
	pollMax = 100 * time.Millisecond
)

// handle is implemented by Class and Tenant.
type handle interface {
	// at returns the current limiter, and the request without its cost.
	at() (*target, admit.Request)
	readClock() int64
	// waiting returns the wait queue, or nil if there is none yet; queue creates it if needed.
	waiting() *waitQueue
	queue() *waitQueue
}

// ticketOf prepares ticket for an admission decision on work of cost n, and returns the handle's
// current limiter and class.
func ticketOf(ticket *admit.Ticket, t handle, n int64) *target {
	b, r := t.at()
	r.Cost = n
	ticket.Limiter, ticket.Request = b.admitter, r
	return b
}

// decide decides on new work, and decides again if the limiter was replaced in the meantime.
func decide(ticket *admit.Ticket, t handle, n int64) (b *target, now int64) {
	for {
		b, now = ticketOf(ticket, t, n), t.readClock()
		if ok := ticket.Decide(now); ok {
			return b, now
		}
		if again, _ := t.at(); again == b {
			return b, now
		}
	}
}

// offer counts new work as demand without deciding on it.
func offer(t handle, n int64) (counted bool) {
	var ticket admit.Ticket
	ticketOf(&ticket, t, n)
	return ticket.Offer(t.readClock())
}

// permanentError returns an error if waiting cannot help a ticket.
func (b *target) permanentError(t *admit.Ticket) error {
	switch why := t.Cause(); {
	case t.OK():
		return nil
	case b.err != nil:
		return b.err
	case why == cause.Blocked:
		return ErrBlocked
	case why.Final():
		return ErrCost
	}
	return nil
}

// estimateWait estimates the wait for n units, given that the callers earlier in the queue need a
// total of ahead units. It is exact for a class at a constant rate, and an underestimate for a
// tenant.
func estimateWait(t handle, n, ahead int64) time.Duration {
	var ticket admit.Ticket
	b, now := ticketOf(&ticket, t, n), t.readClock()
	own := ticket.RetryAfter(now)
	if ahead == 0 {
		return own
	}
	q := b.admitter.Quota(now, b.class)
	if q.Rate <= 0 {
		return max(own, enforce.NoToken)
	}
	// Floating point is fine here, because admission does not depend on this estimate.
	ns := float64(ahead+n-q.Tokens-1) * float64(time.Second) * float64(allocator.Unit) / float64(q.Rate)
	return max(own, time.Duration(min(max(ns, 0), math.MaxInt64/2)))
}

// waitQueue is a FIFO queue of callers. Only the first caller tries to take tokens.
type waitQueue struct {
	length atomic.Int64 // queue.Len(), readable without the lock
	limit  int

	mu    sync.Mutex
	queue list.List // of *waiter; guarded by mu
	cost  int64     // total cost of the queued callers; guarded by mu
}

type waiter struct {
	cost    int64
	counted bool          // the work has been counted as demand
	turn    chan struct{} // closed when the waiter reaches the head of the queue
	place   *list.Element // guarded by the queue's mu

	fetch     admit.Wait
	offeredAt time.Time // of the last attempt to count the work
}

// busy reports whether any caller is waiting. l may be nil.
func (l *waitQueue) busy() bool { return l != nil && l.length.Load() != 0 }

// wait blocks in t's queue until work of cost n is admitted.
func wait(ctx context.Context, t handle, n int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if n < 1 || n > enforce.MaxCost {
		return ErrCost
	}
	var counted bool
	if t.waiting().busy() {
		counted = offer(t, n)
	} else {
		var ticket admit.Ticket
		b, _ := decide(&ticket, t, n)
		if err := b.permanentError(&ticket); ticket.OK() || err != nil && (b.err != nil || !ticket.CanFetch(fetchTime(ctx))) {
			return err
		}
		counted = !ticket.Cause().OfTenant()
	}
	w := &waiter{cost: n, counted: counted, turn: make(chan struct{}), fetch: admit.Wait{Offered: true}}
	l := t.queue()
	ahead, err := l.join(w)
	if err != nil {
		return err
	}
	defer l.leave(w)
	defer w.fetch.End()
	// This node's rate says nothing about how soon the peers' tokens will arrive.
	if !w.fetchOnArrival(ctx, t, ahead) && missesDeadline(ctx, t, n, ahead) {
		return ErrDeadline
	}
	if err := w.awaitTurn(ctx); err != nil {
		return err
	}
	return w.take(ctx, t)
}

func missesDeadline(ctx context.Context, t handle, n, ahead int64) bool {
	end, ok := ctx.Deadline()
	return ok && time.Until(end) < estimateWait(t, n, ahead)
}

// fetchOnArrival begins a fetch if the node lacks the tokens for this caller and those ahead of it,
// and reports whether it did.
func (w *waiter) fetchOnArrival(ctx context.Context, t handle, ahead int64) bool {
	var ticket admit.Ticket
	ticketOf(&ticket, t, min(ahead+w.cost, enforce.MaxCost))
	now := t.readClock()
	ticket.Check(now, nil)
	ticket.Request.Cost = w.cost // the callers ahead have registered their own costs
	return w.renewFetch(ctx, now, &ticket)
}

// renewFetch reports whether the node fetches the tokens that a ticket lacks.
func (w *waiter) renewFetch(ctx context.Context, now int64, ticket *admit.Ticket) bool {
	return w.fetch.Renew(now, []admit.Ticket{*ticket}, func() time.Duration { return fetchTime(ctx) })
}

// fetchTime returns how long a caller can wait for one fetch.
func fetchTime(ctx context.Context) time.Duration {
	return min(tokenwait.Left(ctx), admit.FetchWaitMax)
}

// expiring reports whether ctx is about to end. A fetch that ends then was cut short by the deadline, so
// it does not show that waiting cannot help.
func expiring(ctx context.Context) bool { return tokenwait.Left(ctx) < admit.FetchPoll }

// awaitTurn blocks until the caller is the first in the queue.
func (w *waiter) awaitTurn(ctx context.Context) error {
	var fetchOver <-chan time.Time
	if w.fetch.Waiting() {
		fetchOver = time.After(w.fetch.Most())
	}
	for {
		select {
		case <-w.turn:
			return nil
		case <-fetchOver:
			w.fetch.End()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// take polls for tokens. Only the first waiter calls it.
func (w *waiter) take(ctx context.Context, t handle) error {
	for {
		var ticket admit.Ticket
		ok, err := w.try(&ticket, t)
		if ok || err != nil && !errors.Is(err, ErrCost) {
			return err
		}
		poll := pollMax
		switch fetched := w.fetch.Waiting(); {
		case w.renewFetch(ctx, t.readClock(), &ticket):
			poll = admit.FetchPoll
		case fetched && expiring(ctx):
		case err != nil:
			return err
		case fetched && missesDeadline(ctx, t, w.cost, 0):
			return ErrDeadline
		case fetched:
			continue // with another fetch, if the class still may
		}
		select {
		case <-time.After(min(max(estimateWait(t, w.cost, 0), pollMin), poll)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// try makes one attempt to take tokens, and leaves the cause of a refusal in ticket. Work is charged
// only after it has been counted as demand.
func (w *waiter) try(ticket *admit.Ticket, t handle) (ok bool, err error) {
	b := ticketOf(ticket, t, w.cost)
	ticket.Queued = true // even without a registration, or the callers behind it would block it
	if !w.counted {
		// Each Offer that a tenant's limit refuses is demand on that limit, so make no more of them
		// while polling for a fetch than otherwise.
		ticket.Check(t.readClock(), nil)
		if !ticket.Cause().OfTenant() || !w.fetch.Waiting() || time.Since(w.offeredAt) >= pollMax {
			offered := admit.Ticket{Limiter: ticket.Limiter, Request: ticket.Request}
			w.counted, w.offeredAt = offered.Offer(t.readClock()), time.Now()
		}
	}
	if w.counted {
		ticket.Again(t.readClock())
	} else if !ticket.Cause().Final() || ticket.OK() {
		return false, b.err
	}
	return ticket.OK(), b.permanentError(ticket)
}

// join appends a caller to the queue, and returns the total cost of the callers ahead of it.
func (l *waitQueue) join(w *waiter) (ahead int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queue.Len() >= l.limit {
		return 0, ErrCrowded
	}
	ahead = l.cost
	w.place = l.queue.PushBack(w)
	l.cost += w.cost
	l.length.Store(int64(l.queue.Len()))
	if l.queue.Len() == 1 {
		close(w.turn)
	}
	return ahead, nil
}

// leave removes a caller from any position in the queue. If it was the first, leave wakes the next
// caller.
func (l *waitQueue) leave(w *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wasFirst := w.place == l.queue.Front()
	l.queue.Remove(w.place)
	l.cost -= w.cost
	l.length.Store(int64(l.queue.Len()))
	if next := l.queue.Front(); wasFirst && next != nil {
		close(next.Value.(*waiter).turn)
	}
}
