package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

func classesOf(l *policy.Limit) []count.Class {
	var reserves []int64
	for _, c := range l.Classes {
		reserves = append(reserves, c.Reserve)
	}
	return count.Classes(reserves)
}

// classBurst returns the size of the bucket of a limit with classes: by default one second of the
// amount, and at least one token for each class.
func (e *Entry) classBurst(a policy.Amount) int64 {
	size := wide.MulDiv(a.Units, int64(time.Second), int64(a.Period), count.MaxLimit)
	if e.Burst > 0 {
		size = e.burstOf(a)
	}
	return max(size, int64(len(e.Classes)))
}

// SetClass puts a request into the class with the given index. charges are the request's charges for
// this limit, of which only the token bucket is divided among classes.
func (e *Entry) SetClass(charges []Charge, index int, intent replication.Intent) {
	for i := range charges {
		if ch := &charges[i]; ch.Rule.Kind == count.Bucket {
			ch.class, ch.intent = uint8(1+index), intent
		}
	}
}

// InClass reports whether the charge is for a bucket that classes share.
func (ch *Charge) InClass() bool { return ch.class != 0 }

func (ch *Charge) classRule() *count.Class { return &ch.Entry.classes[ch.class-1] }

// ClassID returns the charge's ID, made distinct for each class.
func (ch *Charge) ClassID() uint64 {
	if ch.InClass() {
		return ch.classRule().Toggle(ch.ID)
	}
	return ch.ID
}

// RecordRefusal is [replication.Core.RecordRefusal] for a charge in a class.
func (ch *Charge) RecordRefusal(core *replication.Core, now int64) (queues bool) {
	return core.RecordRefusal(now, ch.ClassID(), ch.intent)
}

// DecideClasses is Decide for charges of which some may be in a class.
//
// Those are paid last. Otherwise a flood that another limit refuses, such as one with a single shared
// cookie, would keep taking the class's tokens for a round trip, and other requests would find none.
func (c *Counter) DecideClasses(ctx context.Context, charges []Charge) bool {
	if len(charges) > 1 && c.classRefuses(charges) {
		return false
	}
	return c.payClassesLast(ctx, charges)
}

// classRefuses refuses a request whose class is known to be exhausted, so that a flood causes no
// messages for its other limits.
func (c *Counter) classRefuses(charges []Charge) (refused bool) {
	c.mu.Lock()
	defer c.unlock()
	now := c.nowLocked()
	for i := range charges {
		ch := &charges[i]
		ch.Verdict = replication.Unknown()
		if ch.InClass() && !ch.Entry.Shadow {
			if v, no := c.core.RefuseClass(now, &ch.Request, ch.classRule(), ch.intent); no {
				ch.Verdict = v
				refused = true
			}
		}
	}
	return refused
}

func (c *Counter) payClassesLast(ctx context.Context, charges []Charge) bool {
	at := slices.IndexFunc(charges, func(ch Charge) bool { return ch.InClass() })
	if at < 0 {
		return len(charges) == 0 || c.Decide(ctx, charges)
	}
	// Move the charge to the end for the duration of the call, and keep the order of the others.
	last, ch := len(charges)-1, charges[at]
	copy(charges[at:], charges[at+1:])
	charges[last] = ch
	charges[last].Verdict = replication.Unknown()
	ok := c.payClassesLast(ctx, charges[:last])
	if ok && !c.payClass(ctx, charges[last:]) {
		ok = false
		c.Refund(charges[:last])
	}
	ch = charges[last]
	copy(charges[at+1:], charges[at:last])
	charges[at] = ch
	return ok
}

// payClass decides the only charge in one.
func (c *Counter) payClass(ctx context.Context, one []Charge) bool {
	c.mu.Lock()
	defer c.unlock()
	ch, now := &one[0], c.nowLocked()
	c.longestLifetime = max(c.longestLifetime, ch.Rule.Lifetime())
	var decided bool
	ch.Verdict, decided = c.core.TakeClass(now, &ch.Request, ch.classRule(), ch.intent)
	ch.paid, ch.pending = ch.OK, !decided
	if !decided {
		c.awaitLocked(ctx, now, one, false)
	}
	return !ch.Refuses()
}
