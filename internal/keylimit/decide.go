package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Claim is what a request asks of one amount of one limit, and then the answer.
type Claim struct {
	replication.Request
	replication.Verdict
	Entry  *Entry
	Amount policy.Amount // as it was written
	Key    uint64        // the hash of the key, the same for all amounts of the entry

	former  *formerCounts // nil unless the key may have counts under former secrets
	paid    bool
	pending bool
}

// Refuses reports whether the claim turns its request away.
func (cl *Claim) Refuses() bool { return !cl.OK && !cl.Entry.Shadow }

// answerTime is the part of a caller's deadline that is left for the answer's way back.
const answerTime = 3

// Decide pays all claims or none, and reports which. It may wait for other nodes, but not beyond
// ctx. After a refusal the other claims are probed, so that each one that would refuse says so. Those
// of which nothing is known are OK, with a Remaining of -1.
func (c *Counter) Decide(ctx context.Context, claims []Claim) bool {
	for i := range claims {
		if claims[i].former != nil {
			return c.decideWithFormer(ctx, claims, true)
		}
		c.core.Expect(claims[i].ID)
	}
	now := c.now() // before the lock, so that it overlaps that fetch
	c.mu.Lock()
	now = max(now, c.last)
	c.last = now
	for i := range claims {
		cl := &claims[i]
		if !c.core.Spend(now, &cl.Request, &cl.Verdict) {
			ok := c.takeLocked(ctx, now, claims, i)
			c.unlock()
			return ok
		}
		cl.paid, cl.pending = true, false
	}
	c.mu.Unlock() // spending leaves nothing to send at once
	return true
}

// takeLocked is the long way of Decide. The claims before from are paid.
func (c *Counter) takeLocked(ctx context.Context, now int64, claims []Claim, from int) bool {
	ok, waits := true, false
	for i := from; i < len(claims); i++ {
		cl := &claims[i]
		if !ok {
			cl.Verdict = replication.Unknown()
			continue
		}
		var decided bool
		c.longest = max(c.longest, cl.Rule.Lasts())
		cl.Verdict, decided = c.core.Take(now, &cl.Request)
		cl.paid, cl.pending = cl.OK, !decided
		ok, waits = ok && (!decided || !cl.Refuses()), waits || !decided
	}
	if waits && ok {
		ok = c.awaitLocked(ctx, now, claims, false)
	}
	if !ok {
		c.refundLocked(claims)
		c.probeLocked(ctx, c.last, claims)
	}
	return ok
}

// probeWait bounds how long a refusal is held back to learn of a longer wait. It covers the failover
// from a silent owner.
const probeWait = 300 * time.Millisecond

// Probe is Decide without taking anything. The claims must not be paid.
func (c *Counter) Probe(ctx context.Context, claims []Claim) bool {
	if hasFormerCounts(claims) {
		return c.decideWithFormer(ctx, claims, false)
	}
	for i := range claims {
		claims[i].Verdict = replication.Unknown()
	}
	c.mu.Lock()
	c.probeLocked(ctx, c.nowLocked(), claims)
	c.unlock()
	return !slices.ContainsFunc(claims, func(cl Claim) bool { return cl.Refuses() })
}

// probeLocked probes the claims of which nothing is known.
func (c *Counter) probeLocked(ctx context.Context, now int64, claims []Claim) {
	waits := false
	for i := range claims {
		if cl := &claims[i]; cl.Remaining < 0 && !cl.Entry.Shadow {
			var decided bool
			cl.Verdict, decided = c.core.Probe(now, &cl.Request)
			cl.pending, waits = !decided, waits || !decided
		}
	}
	if waits {
		c.awaitLocked(ctx, now, claims, true)
	}
}

func (c *Counter) unlock() {
	pending := c.core.Pending()
	c.mu.Unlock()
	if pending {
		c.poke()
	}
}

// sleepMost is above the longest wait that the core allows.
const sleepMost = 5 * time.Second

// wait is the claims of one request that wait together. It is guarded by the counter's lock.
type wait struct {
	slots []*waitSlot
	open  int
	done  chan struct{}
	timer *time.Timer // belongs to the request
}

type waitSlot struct {
	replication.Waiter
	verdict replication.Verdict
}

func newWait() any { return &wait{done: make(chan struct{}, 1), timer: time.NewTimer(sleepMost)} }

func (w *wait) slot(i int) *waitSlot {
	for len(w.slots) <= i {
		s := &waitSlot{}
		s.Done = func(v replication.Verdict) {
			s.verdict = v
			if w.open--; w.open == 0 {
				w.done <- struct{}{}
			}
		}
		w.slots = append(w.slots, s)
	}
	return w.slots[i]
}

// awaitLocked asks for the pending claims, or only probes them, and gives up the lock while it waits.
func (c *Counter) awaitLocked(ctx context.Context, now int64, claims []Claim, probe bool) (ok bool) {
	w := c.waits.Get().(*wait)
	defer c.waits.Put(w)
	for i := range claims {
		if claims[i].pending {
			w.open++
			if probe {
				c.core.WaitProbe(now, &claims[i].Request, &w.slot(i).Waiter)
			} else {
				c.core.Wait(now, &claims[i].Request, &w.slot(i).Waiter)
			}
		}
	}
	most := sleepMost
	if probe {
		most = probeWait
	}
	c.unlock()
	answered := w.sleep(ctx, most)
	c.mu.Lock()
	ok = true
	for i := range claims {
		cl := &claims[i]
		if cl.pending {
			if !answered {
				c.core.Hurry(c.nowLocked(), cl.ID, &w.slots[i].Waiter)
			}
			cl.Verdict, cl.paid, cl.pending = w.slots[i].verdict, w.slots[i].verdict.OK && !probe, false
		}
		ok = ok && !cl.Refuses()
	}
	if !answered {
		<-w.done
	}
	return ok
}

// sleep reports whether all answers came in time. The core ends every wait while Run runs; the
// timer is for a caller's deadline, and for a node that stops.
func (w *wait) sleep(ctx context.Context, most time.Duration) bool {
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		most = min(most, left-left/answerTime)
	}
	w.timer.Reset(most)
	defer w.timer.Stop()
	select {
	case <-w.done:
		return true
	case <-w.timer.C:
	case <-ctx.Done():
	}
	return false
}

// Refund gives back what claims have paid, as when a budget refuses their request.
func (c *Counter) Refund(claims []Claim) {
	c.mu.Lock()
	c.refundLocked(claims)
	c.unlock()
}

func (c *Counter) refundLocked(claims []Claim) {
	for i := range claims {
		switch cl := &claims[i]; {
		case cl.pending:
			cl.Verdict, cl.pending = replication.Unknown(), false
		case cl.paid:
			cl.Remaining = min(cl.Remaining+cl.Cost, cl.Rule.Most())
			c.correctLocked(cl, 0)
			cl.paid = false
		}
	}
}

// Correct sets the true cost of a claim that was paid. A higher one becomes a debt if need be.
func (c *Counter) Correct(cl *Claim, cost int64) {
	if cl.paid {
		if cl.Amount.Calendar != "" { // the request may have taken long
			cl.Entry.byCalendar(&cl.Rule, cl.Amount.Calendar)
		}
		c.mu.Lock()
		c.correctLocked(cl, min(max(cost, 0), count.MaxLimit))
		c.unlock()
	}
}

// Book counts units of work that is done, whatever its claim's verdict was. What the key lacks
// becomes a debt.
func (c *Counter) Book(cl *Claim, units int64) {
	by := cl.Request
	by.Rule, by.Cost = cl.debtRule(), min(units, count.MaxLimit)
	c.mu.Lock()
	c.core.Correct(c.nowLocked(), &by, count.AnyLot)
	c.unlock()
}

func (c *Counter) correctLocked(cl *Claim, cost int64) {
	if by := cl.Request; cost != cl.Cost {
		by.Rule, by.Cost, cl.Cost = cl.debtRule(), cost-cl.Cost, cost
		c.core.Correct(c.nowLocked(), &by, cl.Tag)
	}
}
