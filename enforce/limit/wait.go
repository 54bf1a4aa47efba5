package limit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/internal/queue"
)

// Errors that Wait can return, in addition to the context's error.
var (
	// ErrDeadline means that even the whole budget cannot serve this caller and those ahead of it before
	// the context's deadline. It wraps context.DeadlineExceeded.
	ErrDeadline = fmt.Errorf("limit: the wait would exceed the deadline: %w", context.DeadlineExceeded)
	// ErrCrowded means that Config.Waiters callers are already waiting.
	ErrCrowded = errors.New("limit: too many callers are waiting")
	// ErrCost means that the cost is below 1, or above the budget's limit times its burst.
	ErrCost = errors.New("limit: the cost is below 1 or exceeds the burst")
	// ErrBlocked means that the tenant is configured as blocked.
	ErrBlocked = errors.New("limit: the tenant is blocked")
)

// permanentError returns an error if waiting cannot help a ticket.
func (b *target) permanentError(t *enforce.Ticket) error {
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

// waitToSend is WaitN for the requests of httplimit's and grpclimit's clients.
func (c *Class) waitToSend(ctx context.Context, call Call) (err error) {
	cost := cmp.Or(call.Cost, 1)
	if call.Tenant != "" {
		err = c.For(call.Tenant).waitN(ctx, cost, timeBeforeSending)
	} else {
		err = c.waitN(ctx, c, &c.waiters, cost, timeBeforeSending)
	}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return ErrDeadline
	}
	return err
}

// waitN blocks until work of cost n is admitted. waiters counts the callers that wait for the handle t.
func (c *Class) waitN(ctx context.Context, t handle, waiters *atomic.Int64, n int64, allowed patience) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if n < 1 || n > enforce.MaxCost {
		return ErrCost
	}
	var tickets [1]enforce.Ticket
	ticketOf(&tickets[0], t, n)
	tickets[0].Waits = true
	if c.set.explicit.Empty() && tickets[0].Decide(c.now()) { // for speed only
		return nil
	}
	return await(ctx, []Use{{Class: c}}, tickets[:], waiters, allowed)
}

// await blocks until a ticket for each use is admitted. waiters may be nil.
func await(ctx context.Context, uses []Use, tickets []enforce.Ticket, waiters *atomic.Int64, allowed patience) error {
	set := uses[0].Class.set
	w := waiting{uses: uses, tickets: tickets, Wait: &enforce.Wait{Explicit: true}}
	left := func() time.Duration { return allowed(ctx) }
	if !set.explicit.Empty() && set.explicit.Ahead(w.call().LaneKey) && w.mayFollow() {
		w.Follow(set.cfg.Now(), left())
	} else if w.try(left) {
		return w.err()
	}
	if waiters != nil {
		defer waiters.Add(-1)
		if waiters.Add(1) > int64(set.cfg.Waiters) {
			tickets[0].Offer(set.cfg.Now())
			return ErrCrowded
		}
	}
	call := w.call()
	call.Needs = enforce.Needs(tickets)
	ending := tokenwait.Block(ctx, &set.explicit, call, w.Wait, func() bool { return w.try(left) })
	switch {
	case ending == queue.Canceled, ending == queue.Infeasible:
		for i := range tickets {
			tickets[i].UseLatest()
			tickets[i].Offer(set.cfg.Now())
		}
		return cmp.Or(ctx.Err(), ErrDeadline)
	case ending == queue.TimedOut && !w.admitted:
		return context.DeadlineExceeded
	}
	return w.err()
}

// patience returns how long a caller with the given context may wait.
type patience func(context.Context) time.Duration

func timeBeforeSending(ctx context.Context) time.Duration {
	return tokenwait.BeforeSending(timeLeft(ctx))
}

func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return math.MaxInt64 / 2
}

// waiting is the wait of one call, which has a ticket for each use.
type waiting struct {
	*enforce.Wait // by value, it would move the tickets to the heap
	uses          []Use
	tickets       []enforce.Ticket
	admitted      bool
	at            int64 // the time of the latest attempt
}

// call describes the call to the queue.
func (w *waiting) call() queue.Call {
	var pool uint64
	for _, u := range w.uses {
		pool = pool*31 + u.Class.pool() // enforce.Needs depends on the order
	}
	call := tokenwait.Call(pool, w.tickets)
	if w.Explicit { // one key's backlog must not delay the other keys of its tenant
		call.Keys = uint64(w.tickets[0].Request.Flow)
	}
	return call
}

// mayFollow reports whether a call could be admitted after those ahead of it.
func (w *waiting) mayFollow() bool {
	for i := range w.tickets {
		t := &w.tickets[i]
		t.Check(w.uses[i].Class.now(), nil)
		if t.Refuses() && t.Cause().Final() {
			return false
		}
	}
	return true
}

// try makes an attempt with the current limiters.
func (w *waiting) try(left func() time.Duration) (done bool) {
	for i, u := range w.uses {
		b := u.Class.target.Load()
		w.tickets[i].Limiter, w.tickets[i].Request.Class = b.limiter, b.class
		if b.err != nil {
			w.GiveUp()
		}
	}
	w.at = w.uses[0].Class.now()
	w.admitted, done = w.Decide(w.at, w.tickets, left)
	return done
}

// err returns the outcome of a wait that has ended before its deadline.
func (w *waiting) err() error {
	if w.admitted {
		return nil
	}
	for i, u := range w.uses {
		t := &w.tickets[i]
		if err := u.Class.target.Load().permanentError(t); err != nil {
			return err
		}
		if _, class := t.Limiter.Latest(t.Request.Class); class < 0 { // the handle is about to be renewed
			return ErrUnknown
		}
	}
	return ErrDeadline
}
