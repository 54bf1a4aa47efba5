package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Charge is what a request asks of one amount of one limit, and then the answer.
type Charge struct {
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
func (ch *Charge) Refuses() bool { return !ch.OK && !ch.Entry.Shadow }

// responseTimeDivisor is the part of a caller's deadline that is left for the answer's way back.
const responseTimeDivisor = 3

// Decide pays all claims or none, and reports which. It may wait for other nodes, but not beyond
// ctx. After a refusal the other claims are probed, so that each one that would refuse says so. Those
// of which nothing is known are OK, with a Remaining of -1.
func (c *Counter) Decide(ctx context.Context, charges []Charge) bool {
	for i := range charges {
		if charges[i].former != nil {
			return c.decideWithFormer(ctx, charges, true)
		}
		c.core.Expect(charges[i].ID)
	}
	now := c.now() // before the lock, so that it overlaps that fetch
	c.mu.Lock()
	now = max(now, c.last)
	c.last = now
	for i := range charges {
		ch := &charges[i]
		if !c.core.Spend(now, &ch.Request, &ch.Verdict) {
			ok := c.takeLocked(ctx, now, charges, i)
			c.unlock()
			return ok
		}
		ch.paid, ch.pending = true, false
	}
	c.mu.Unlock() // spending leaves nothing to send at once
	return true
}

// takeLocked is the long way of Decide. The claims before from are paid.
func (c *Counter) takeLocked(ctx context.Context, now int64, charges []Charge, from int) bool {
	ok, waits := true, false
	for i := from; i < len(charges); i++ {
		ch := &charges[i]
		if !ok {
			ch.Verdict = replication.Unknown()
			continue
		}
		var decided bool
		c.longestLifetime = max(c.longestLifetime, ch.Rule.Lasts())
		ch.Verdict, decided = c.core.Take(now, &ch.Request)
		ch.paid, ch.pending = ch.OK, !decided
		ok, waits = ok && (!decided || !ch.Refuses()), waits || !decided
	}
	if waits && ok {
		ok = c.awaitLocked(ctx, now, charges, false)
	}
	if !ok {
		c.refundLocked(charges)
		c.probeLocked(ctx, c.last, charges)
	}
	return ok
}

// probeWait bounds how long a refusal is held back to learn of a longer wait. It covers the failover
// from a silent owner.
const probeWait = 300 * time.Millisecond

// Probe is Decide without taking anything. The claims must not be paid.
func (c *Counter) Probe(ctx context.Context, charges []Charge) bool {
	if hasFormerCounts(charges) {
		return c.decideWithFormer(ctx, charges, false)
	}
	for i := range charges {
		charges[i].Verdict = replication.Unknown()
	}
	c.mu.Lock()
	c.probeLocked(ctx, c.nowLocked(), charges)
	c.unlock()
	return !slices.ContainsFunc(charges, func(ch Charge) bool { return ch.Refuses() })
}

// probeLocked probes the claims of which nothing is known.
func (c *Counter) probeLocked(ctx context.Context, now int64, charges []Charge) {
	waits := false
	for i := range charges {
		if ch := &charges[i]; ch.Remaining < 0 && !ch.Entry.Shadow {
			var decided bool
			ch.Verdict, decided = c.core.Probe(now, &ch.Request)
			ch.pending, waits = !decided, waits || !decided
		}
	}
	if waits {
		c.awaitLocked(ctx, now, charges, true)
	}
}

func (c *Counter) unlock() {
	pending := c.core.Pending()
	c.mu.Unlock()
	if pending {
		c.signalWake()
	}
}

// maxSleep is above the longest wait that the core allows.
const maxSleep = 5 * time.Second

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

func newWait() any { return &wait{done: make(chan struct{}, 1), timer: time.NewTimer(maxSleep)} }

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
func (c *Counter) awaitLocked(ctx context.Context, now int64, charges []Charge, probe bool) (ok bool) {
	w := c.waits.Get().(*wait)
	defer c.waits.Put(w)
	for i := range charges {
		if charges[i].pending {
			w.open++
			if probe {
				c.core.WaitProbe(now, &charges[i].Request, &w.slot(i).Waiter)
			} else {
				c.core.Wait(now, &charges[i].Request, &w.slot(i).Waiter)
			}
		}
	}
	maxWait := maxSleep
	if probe {
		maxWait = probeWait
	}
	c.unlock()
	completed := w.sleep(ctx, maxWait)
	c.mu.Lock()
	ok = true
	for i := range charges {
		ch := &charges[i]
		if ch.pending {
			if !completed {
				c.core.Hurry(c.nowLocked(), ch.ID, &w.slots[i].Waiter)
			}
			ch.Verdict, ch.paid, ch.pending = w.slots[i].verdict, w.slots[i].verdict.OK && !probe, false
		}
		ok = ok && !ch.Refuses()
	}
	if !completed {
		<-w.done
	}
	return ok
}

// sleep reports whether all answers came in time. The core ends every wait while Run runs; the
// timer is for a caller's deadline, and for a node that stops.
func (w *wait) sleep(ctx context.Context, maxWait time.Duration) bool {
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		maxWait = min(maxWait, left-left/responseTimeDivisor)
	}
	w.timer.Reset(maxWait)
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
func (c *Counter) Refund(charges []Charge) {
	c.mu.Lock()
	c.refundLocked(charges)
	c.unlock()
}

func (c *Counter) refundLocked(charges []Charge) {
	for i := range charges {
		switch ch := &charges[i]; {
		case ch.pending:
			ch.Verdict, ch.pending = replication.Unknown(), false
		case ch.paid:
			ch.Remaining = min(ch.Remaining+ch.Cost, ch.Rule.Most())
			c.correctLocked(ch, 0)
			ch.paid = false
		}
	}
}

// Correct sets the true cost of a claim that was paid. A higher one becomes a debt if need be.
func (c *Counter) Correct(ch *Charge, cost int64) {
	if ch.paid {
		if ch.Amount.Calendar != "" { // the request may have taken long
			ch.Entry.byCalendar(&ch.Rule, ch.Amount.Calendar)
		}
		c.mu.Lock()
		c.correctLocked(ch, min(max(cost, 0), count.MaxLimit))
		c.unlock()
	}
}

// ChargeCompleted counts units of work that is done, whatever its claim's verdict was. What the key lacks
// becomes a debt.
func (c *Counter) ChargeCompleted(ch *Charge, units int64) {
	by := ch.Request
	by.Rule, by.Cost = ch.debtRule(), min(units, count.MaxLimit)
	c.mu.Lock()
	c.core.Correct(c.nowLocked(), &by, count.AnyLot)
	c.unlock()
}

func (c *Counter) correctLocked(ch *Charge, cost int64) {
	if by := ch.Request; cost != ch.Cost {
		by.Rule, by.Cost, ch.Cost = ch.debtRule(), cost-ch.Cost, cost
		c.core.Correct(c.nowLocked(), &by, ch.Tag)
	}
}
