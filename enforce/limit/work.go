package limit

import (
	"context"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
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

	mu      sync.Mutex // guards what follows
	tickets []enforce.Ticket
	costs   []int64
}

// Try charges all uses or none. The classes must be distinct and belong to one node. call.Cost is
// ignored. Like [Class.Decide], Try does not queue behind callers of [Class.Wait].
func Try(call Call, uses ...Use) *Work {
	w, now := newWork(call, uses), int64(0)
	if len(uses) > 0 {
		now = uses[0].Class.now()
	}
	if w.ok = enforce.DecideAll(now, w.tickets); w.ok {
		enforce.AdjustAll(now, w.tickets, w.costs)
		return w
	}
	for i, u := range uses {
		if u.Class.target.Load().limiter != w.tickets[i].Limiter { // a replaced limiter refuses everything
			return Try(call, uses...)
		}
		w.delay = max(w.delay, w.tickets[i].StaggeredRetryAfter(now))
	}
	return w
}

// newWork returns work that has not been decided yet.
func newWork(call Call, uses []Use) *Work {
	n := len(uses)
	w := &Work{uses: append([]Use(nil), uses...), tickets: make([]enforce.Ticket, n), costs: make([]int64, n)}
	for i, u := range uses {
		b := u.Class.target.Load()
		call.Cost = u.Estimate
		w.tickets[i].Limiter = b.limiter
		r := &w.tickets[i].Request
		u.Class.fill(r, &call)
		r.Class = b.class
		w.costs[i] = r.Cost
		if b.typical > 1 && r.Cost <= enforce.MaxCost {
			r.Cost = min(r.Cost, b.typical)
		}
	}
	return w
}

// Await is [Try] that waits, and fails, as [Class.WaitN] does. Callers with the same classes, tenant and key are
// served in order, and their number is not limited.
func Await(ctx context.Context, call Call, uses ...Use) (*Work, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if len(uses) == 0 {
		return Try(call), nil
	}
	call.Client = 0 // queued work is not an early retry
	w := newWork(call, uses)
	err := await(ctx, w.uses, w.tickets, nil, timeLeft)
	if err != nil {
		return nil, err
	}
	w.ok = true
	enforce.AdjustAll(uses[0].Class.now(), w.tickets, w.costs)
	return w, nil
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
			enforce.AdjustAll(c.now(), w.tickets, w.costs)
			return
		}
	}
}
