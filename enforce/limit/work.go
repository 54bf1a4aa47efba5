package limit

import (
	"context"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
)

// Use is the expected cost of a piece of work in one class.
type Use struct {
	Class *Class
	// Estimate is in the budget's units; 0 means 1. If the budget has a typical_cost, the bucket
	// needs to hold only that many tokens, and the rest of the estimate becomes a debt.
	Estimate int64
}

// Work is a piece of work that draws on several budgets, or whose cost is known only
// afterwards. It is safe for concurrent use.
type Work struct {
	uses  []Use
	ok    bool
	delay time.Duration
	err   error // why waiting cannot help

	mu      sync.Mutex // guards what follows
	tickets []admit.Ticket
	costs   []int64
}

// Try charges all uses or none. The classes must be distinct and belong to one node. call.Cost is
// ignored. Like [Class.Decide], Try does not queue behind callers of [Class.Wait].
func Try(call Call, uses ...Use) *Work {
	return try(call, uses, decideNow)
}

func decideNow(now int64, tickets []admit.Ticket) (bool, int64) {
	return admit.DecideAll(now, tickets), now
}

// try is Try with another way to decide on the tickets, which returns the time of its decision.
func try(call Call, uses []Use, decide func(now int64, tickets []admit.Ticket) (bool, int64)) *Work {
	n := len(uses)
	w := &Work{uses: append([]Use(nil), uses...), tickets: make([]admit.Ticket, n), costs: make([]int64, n)}
	bounds, now := make([]*target, n), int64(0)
	for i, u := range uses {
		bounds[i] = u.Class.target.Load()
		now = u.Class.now()
		call.Cost = u.Estimate
		w.tickets[i].Limiter = bounds[i].admitter
		r := &w.tickets[i].Request
		u.Class.fill(r, &call)
		r.Class = bounds[i].class
		w.costs[i] = r.Cost
		if typical := bounds[i].typical; typical > 1 && r.Cost <= enforce.MaxCost {
			r.Cost = min(r.Cost, typical)
		}
	}
	if w.ok, now = decide(now, w.tickets); w.ok {
		admit.AdjustAll(now, w.tickets, w.costs)
		return w
	}
	for i, b := range bounds {
		if uses[i].Class.moved(b) {
			return Try(call, uses...)
		}
		if err := b.permanentError(&w.tickets[i]); err != nil {
			w.err = err
		}
		w.delay = max(w.delay, w.tickets[i].StaggeredRetryAfter(now))
	}
	return w
}

// Await calls [Try] until it succeeds, and sleeps for the suggested delay between attempts. Callers
// are not served in order. Await fails with the context's error, or with [ErrCost], [ErrBlocked],
// [ErrUnknown] or [ErrClosed] if waiting cannot help. In the first attempt, the node fetches
// the missing tokens from its peers as for [Class.WaitN].
func Await(ctx context.Context, call Call, uses ...Use) (*Work, error) {
	decide := func(now int64, tickets []admit.Ticket) (bool, int64) {
		return decideOrWait(ctx, now, uses, tickets, tokenwait.Left)
	}
	for ; ctx.Err() == nil; decide = decideNow {
		w := try(call, uses, decide)
		if w.ok {
			return w, nil
		}
		if w.err != nil && ctx.Err() == nil && !expiring(ctx) {
			return nil, w.err
		}
		select {
		case <-time.After(min(max(w.delay, time.Millisecond), enforce.NoToken)):
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}

// OK reports whether the work may be done.
func (w *Work) OK() bool { return w.ok }

// Delay returns how long to wait before trying again, or 0 if the work was admitted.
func (w *Work) Delay() time.Duration { return w.delay }

// SetCost replaces the amount that the work has paid to a class by its actual cost so far. The
// difference is refunded, or becomes a debt that the class repays before it admits more. SetCost
// may be called many times; if it is never called, the estimate remains the charge.
//
// It ignores a negative cost, a class that the work does not use, and refused work. If the cost
// comes from an untrusted party, cap it first, because nothing else limits a debt.
func (w *Work) SetCost(c *Class, cost int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, u := range w.uses {
		if u.Class == c && w.ok && cost >= 0 {
			w.costs[i] = min(cost, enforce.MaxCost)
			admit.AdjustAll(c.now(), w.tickets, w.costs)
			return
		}
	}
}
