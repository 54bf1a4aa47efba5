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
)

// Errors of Wait, besides those of its context.
var (
	// ErrDeadline means that the current share cannot supply the tokens before the
	// context's deadline. It wraps context.DeadlineExceeded.
	ErrDeadline = fmt.Errorf("limit: the wait would exceed the deadline: %w", context.DeadlineExceeded)
	// ErrCrowded means that Config.Waiters callers are already waiting.
	ErrCrowded = errors.New("limit: too many callers are waiting")
	// ErrCost means that the cost is below 1 or above the current size of this node's
	// bucket.
	ErrCost = errors.New("limit: the cost is below 1 or exceeds this node's burst")
	// ErrBlocked means that the tenant's limit is written as blocked.
	ErrBlocked = errors.New("limit: the tenant is blocked")
)

const (
	// pollMin keeps the first waiter from spinning on a fast bucket that others empty.
	pollMin = 100 * time.Microsecond
	// pollMax bounds its sleep, because a share can rise without notice.
	pollMax = 100 * time.Millisecond
)

// handle is a Class or a Tenant.
type handle interface {
	// at returns the limiter in force, and the request without its cost.
	at() (*target, admit.Request)
	readClock() int64
	// waiting is the line, nil if there is none yet; queue makes it.
	waiting() *waitQueue
	queue() *waitQueue
}

// ticketOf fills in a ticket for work of cost n, with the limiter in force.
func ticketOf(ticket *admit.Ticket, t handle, n int64) *target {
	b, r := t.at()
	r.Cost = n
	ticket.Limiter, ticket.Request = b.admitter, r
	return b
}

// decide judges new work with the current limiter.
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

// offer counts new work as demand without judging it.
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

// estimateWait estimates the wait for n units behind ahead queued units. It is exact for a class at
// a constant rate, and too short for a tenant.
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
	// An estimate: what is admitted does not depend on it.
	ns := float64(ahead+n-q.Tokens-1) * float64(time.Second) * float64(allocator.Unit) / float64(q.Rate)
	return max(own, time.Duration(min(max(ns, 0), math.MaxInt64/2)))
}

// waitQueue is a queue of callers. Only the first of them asks for tokens.
type waitQueue struct {
	length atomic.Int64 // of queue
	limit  int

	mu    sync.Mutex
	queue list.List // of *waiter; guarded by mu
	cost  int64     // of all in queue; guarded by mu
}

type waiter struct {
	cost    int64
	counted bool          // as demand
	turn    chan struct{} // closed when it is the first
	place   *list.Element // guarded by the line's mu
}

// busy reports whether somebody is in line. l may be nil.
func (l *waitQueue) busy() bool { return l != nil && l.length.Load() != 0 }

// wait waits in t's line for work of cost n.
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
		if err := b.permanentError(&ticket); ticket.OK() || err != nil {
			return err
		}
		counted = !ticket.Cause().OfTenant()
	}
	w := &waiter{cost: n, counted: counted, turn: make(chan struct{})}
	l := t.queue()
	ahead, err := l.join(w)
	if err != nil {
		return err
	}
	defer l.leave(w)
	if end, ok := ctx.Deadline(); ok && time.Until(end) < estimateWait(t, n, ahead) {
		return ErrDeadline
	}
	select {
	case <-w.turn:
	case <-ctx.Done():
		return ctx.Err()
	}
	return w.take(ctx, t)
}

// take polls for tokens. Only the first waiter calls it.
func (w *waiter) take(ctx context.Context, t handle) error {
	for {
		if ok, err := w.try(t); ok || err != nil {
			return err
		}
		select {
		case <-time.After(min(max(estimateWait(t, w.cost, 0), pollMin), pollMax)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// try asks once for tokens. Only what was counted as demand is charged.
func (w *waiter) try(t handle) (ok bool, err error) {
	var ticket admit.Ticket
	b := ticketOf(&ticket, t, w.cost)
	if w.counted = w.counted || ticket.Offer(t.readClock()); !w.counted {
		if ticket.Check(t.readClock(), nil); !ticket.OK() && ticket.Cause() == cause.Blocked {
			return false, ErrBlocked
		}
		return false, b.err
	}
	ok = ticket.Again(t.readClock())
	return ok, b.permanentError(&ticket)
}

// join puts a caller at the end and returns the cost before it.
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

// leave takes a caller out, wherever it stands, and lets the next one begin.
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
