package keylimit

import (
	"context"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Charge is the cost of one request against one amount of a key limit (such as 100/min), together
// with the verdict once it has been decided.
type Charge struct {
	replication.Request
	replication.Verdict
	Entry  *Entry
	Amount policy.Amount // as configured
	Key    uint64        // the key's hash, which is the same for all amounts of the limit

	former  *formerCounts      // nil unless the key may have counts from before the secret of the key hash changed
	direct  *directState       // nil unless the key's owner must decide the charge
	class   uint8              // 1 + the index in the limit's classes, or 0
	intent  replication.Intent // of a charge in a class
	paid    bool
	pending bool
	renewed bool // the charge may be in an earlier calendar window than the one that Rule describes
}

// Refuses reports whether this charge causes its request to be refused. A limit in shadow mode
// never does.
func (ch *Charge) Refuses() bool { return !ch.OK && !ch.Entry.Shadow }

// Decide takes the tokens for either all charges or none, and reports whether it took them. It may
// wait for other nodes, and refuses a charge for which ctx ends first. If one charge is refused, Decide
// still checks the others without taking tokens, so that the caller sees every limit that would refuse
// the request. A charge whose count is unavailable gets the verdict OK with a Remaining of -1.
func (c *Counter) Decide(ctx context.Context, charges []Charge) bool {
	for i := range charges {
		if charges[i].former != nil {
			return c.decideWithFormer(ctx, charges, true)
		}
		if charges[i].direct != nil {
			return c.decideDirect(ctx, charges)
		}
		c.core.Prefetch(charges[i].ID)
	}
	now := c.now() // read before locking, so that it overlaps with the memory prefetch above
	c.mu.Lock()
	now = max(now, c.last)
	c.last = now
	for i := range charges {
		ch := &charges[i]
		if !c.core.TakeFast(now, &ch.Request, &ch.Verdict) {
			ok := c.takeLocked(ctx, now, charges, i)
			c.unlock()
			return ok
		}
		ch.paid, ch.pending = true, false
		c.addTotalLocked(&ch.Rule, ch.Cost)
	}
	c.mu.Unlock() // the fast path queues no packets, so the goroutine that sends packets need not be woken
	return true
}

// takeLocked is the slow path of Decide. The charges before the index from are already paid.
func (c *Counter) takeLocked(ctx context.Context, now int64, charges []Charge, from int) bool {
	ok, waits := true, false
	for i := from; i < len(charges); i++ {
		ch := &charges[i]
		if !ok {
			ch.Verdict = replication.Unknown()
			continue
		}
		var decided bool
		c.longestLifetime = max(c.longestLifetime, ch.Rule.Lifetime())
		ch.Verdict, decided = c.core.Take(now, &ch.Request)
		ch.paid, ch.pending = ch.OK, !decided
		if ch.paid && decided {
			c.addTotalLocked(&ch.Rule, ch.Cost)
		}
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

// Probe reports whether Decide would admit the charges, without consuming any tokens. The charges
// must not have been paid.
func (c *Counter) Probe(ctx context.Context, charges []Charge) bool {
	if hasFormerCounts(charges) {
		return c.decideWithFormer(ctx, charges, false)
	}
	if hasDirect(charges) {
		withOrdinary(ctx, charges, c.Probe)
		c.checkDirect(ctx, charges, probeWait(ctx))
		return !anyRefuses(charges)
	}
	for i := range charges {
		charges[i].Verdict = replication.Unknown()
	}
	c.mu.Lock()
	c.probeLocked(ctx, c.nowLocked(), charges)
	c.unlock()
	return !anyRefuses(charges)
}

// probeLocked checks the charges that have no verdict yet, without taking tokens.
func (c *Counter) probeLocked(ctx context.Context, now int64, charges []Charge) {
	waits := false
	for i := range charges {
		if ch := &charges[i]; ch.Remaining < 0 && !ch.Entry.Shadow {
			var decided bool
			ch.Verdict, decided = c.core.Probe(now, &ch.Request)
			ch.pending = !decided
			waits = waits || !decided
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

// maxSleep is a fallback timeout, longer than any wait that the replication core allows.
const maxSleep = 5 * time.Second

// wait tracks the charges of one request that are waiting for their owners' responses. It is
// guarded by the counter's lock.
type wait struct {
	slots []*waitSlot
	open  int
	done  chan struct{}
	timer *time.Timer // used only by the request's goroutine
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
			w.completeOne()
		}
		w.slots = append(w.slots, s)
	}
	return w.slots[i]
}

func (w *wait) completeOne() {
	if w.open--; w.open == 0 {
		w.done <- struct{}{}
	}
}

// awaitLocked requests tokens for the pending charges, or only probes them. It releases the lock
// while it waits for the responses.
func (c *Counter) awaitLocked(ctx context.Context, now int64, charges []Charge, probe bool) (ok bool) {
	w := c.waits.Get().(*wait)
	defer c.waits.Put(w)
	for i := range charges {
		if charges[i].pending {
			w.open++
			switch ch, waiter := &charges[i], &w.slot(i).Waiter; {
			case probe:
				c.core.WaitProbe(now, &ch.Request, waiter)
			case ch.InClass():
				c.core.WaitClass(now, &ch.Request, ch.classRule(), ch.intent, waiter)
			default:
				c.core.Wait(now, &ch.Request, waiter)
			}
		}
	}
	maxWait := maxSleep
	if probe {
		maxWait = probeWait(ctx)
	}
	c.unlock()
	end := w.sleep(ctx, maxWait)
	c.mu.Lock()
	ok = true
	for i := range charges {
		ch := &charges[i]
		if ch.pending {
			if end != responded {
				c.endWaitLocked(ch, &w.slots[i].Waiter, end, probe)
			}
			ch.Verdict = w.slots[i].verdict
			ch.paid = w.slots[i].verdict.OK && !probe
			ch.pending = false
			if ch.paid {
				c.addTotalLocked(&ch.Rule, ch.Cost)
			}
		}
		ok = ok && !ch.Refuses()
	}
	if end != responded {
		<-w.done
	}
	return ok
}

// endWaitLocked decides a charge whose owner has not responded.
func (c *Counter) endWaitLocked(ch *Charge, w *replication.Waiter, end waitEnd, probe bool) {
	now := c.nowLocked()
	switch {
	case probe: // it admits nothing, and knows no classes
		c.core.Timeout(now, ch.ID, w)
	case end == callerLeft:
		c.core.Abandon(now, ch.ClassID(), w)
	default:
		c.core.Timeout(now, ch.ClassID(), w)
	}
}

// sleep waits for the responses of the keys' owner nodes. While Run is active, the replication core
// times out every wait by itself. The timer here is needed only for an earlier timeout, and for a
// shutdown, when Run has already stopped.
func (w *wait) sleep(ctx context.Context, maxWait time.Duration) waitEnd {
	w.timer.Reset(ownerTimeout(ctx, maxWait))
	defer w.timer.Stop()
	select {
	case <-w.done:
		return responded
	case <-w.timer.C:
		return ownerTimedOut
	case <-ctx.Done():
		return callerLeft
	}
}

// Refund returns the tokens that the charges consumed, for example because a budget then refused
// the request. It also frees their holds. It does not wait for other nodes.
func (c *Counter) Refund(charges []Charge) {
	if hasDirect(charges) {
		c.refundDirect(context.Background(), charges, 0)
	}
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
			ch.Remaining = min(ch.Remaining+ch.Cost, ch.Rule.Capacity())
			c.correctLocked(ch, 0)
			ch.paid = false
		}
	}
}

// Correct replaces the estimated cost of a paid charge by the actual cost. If that exceeds the
// key's remaining units, the excess becomes a debt, which reduces the key's later windows.
func (c *Counter) Correct(ch *Charge, cost int64) {
	if ch.paid && !ch.IsSlot() {
		ch.advanceCalendar()
		c.mu.Lock()
		c.correctLocked(ch, min(max(cost, 0), count.MaxLimit))
		c.unlock()
	}
}

// advanceCalendar updates the rule, since the calendar window may have changed during a long request.
func (ch *Charge) advanceCalendar() {
	if ch.Amount.Calendar != "" {
		left := ch.Rule.WindowLeft
		ch.Entry.byCalendar(&ch.Rule, ch.Amount.Calendar)
		ch.renewed = ch.renewed || ch.Rule.WindowLeft > left
	}
}

// ChargeCompleted counts units of work that has already been done, even if the charge was refused.
// If they exceed the key's remaining units, the excess becomes a debt, which reduces the key's
// later windows.
func (c *Counter) ChargeCompleted(ch *Charge, units int64) {
	if ch.IsSlot() {
		return
	}
	by := ch.Request
	by.Rule, by.Cost = ch.debtRule(), min(units, count.MaxLimit)
	c.mu.Lock()
	c.core.Correct(c.nowLocked(), &by, count.AnyShard)
	c.addTotalLocked(&ch.Rule, by.Cost)
	c.unlock()
}

func (c *Counter) correctLocked(ch *Charge, cost int64) {
	if ch.Reserved() {
		c.bookLocked(ch, cost)
		c.endReservationLocked(ch)
	} else {
		c.addLocked(ch, cost-ch.Cost)
	}
	ch.Cost = cost
}

// addLocked adds units, which may be negative, to a paid charge's count.
func (c *Counter) addLocked(ch *Charge, units int64) {
	if units < 0 && ch.InClass() {
		units += c.core.CancelDebt(ch.ClassID(), -units)
	}
	if units == 0 {
		return
	}
	by := (replication.Request{ID: ch.ID, Rule: ch.debtRule(), Cost: units})
	if ch.renewed {
		c.core.Correct(c.nowLocked(), &by, ch.Tag)
	} else {
		c.core.CorrectCurrent(c.nowLocked(), &by, ch.Tag)
	}
	c.addTotalLocked(&ch.Rule, units)
}
