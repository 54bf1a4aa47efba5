package keycheck

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Check charges the keys of one request to their limits, and refunds them. Its methods do nothing on a nil
// Check, except for those that add keys.
type Check struct {
	ledger
	// Provisional is set if Pay must leave the recording of a refusal to [Waiter.KeepRefusal].
	Provisional bool
	// HoldFor is the time after which the request's holds expire. It is 0 at a frontend that cannot
	// see the response. The request then takes no slot, and count_status counts it whatever its
	// status.
	HoldFor time.Duration
	// HoldEstimates makes estimated costs holds too, so that any node can settle them.
	HoldEstimates bool
	// ModelCall makes estimated costs holds of which only the booked part outlasts this process. The
	// frontend must then call Book until it calls Settle.
	ModelCall bool
	// PaidWork is for work at a model provider that has no hold of its own, such as a batch. Its
	// estimated costs must fit beside what model calls hold.
	PaidWork bool
	// Remote is set if the caller is another process, which may give up and retry; see [Check.Late].
	Remote bool
	// Until is the time from which Pay decides without the keys' owners, or zero. Only a timeout that the
	// operator has chosen may set it, and never a client's.
	Until time.Time

	waiter  Waiter
	waits   keylimit.WaitContext // a field, so that Until costs no allocation
	began   int64                // when Pay was called, if Remote is set
	ok      bool
	mayHold bool // some limit has concurrent or count_status
}

const marginDivisor = 10

var checkPool = sync.Pool{New: func() any { return new(Check) }} //nolint:gochecknoglobals // keeps no state

// maxPooledText is the largest text buffer that a pooled check retains.
const maxPooledText = 4 << 10

// Close releases the check. It does not refund anything.
func (h *Check) Close() {
	h.Meter().KeepEstimates()
	if h == nil || cap(h.text) > maxPooledText {
		return
	}
	clear(h.items) // the items reference the request's memory
	costs, items, text, charges := h.costs[:0], h.items[:0], h.text[:0], h.charges[:0]
	*h = Check{}
	h.costs, h.items, h.text, h.charges = costs, items, text, charges
	checkPool.Put(h)
}

// Empty reports whether no limit applies.
func (h *Check) Empty() bool { return h == nil || len(h.items) == 0 }

// Identity returns a value that is equal for checks with the same keys and classes, and 0 for a check without
// keys.
func (h *Check) Identity() (sum uint64) {
	for i := 0; h != nil && i < len(h.items); i++ {
		sum += h.items[i].key.ID + uint64(h.items[i].class)
	}
	return sum
}

// Domain returns the request's key in the first limit per host that is enforced, or 0. name is nil unless
// an operator has listed it, and is valid until Close.
func (h *Check) Domain() (id uint64, name []byte) {
	for i := 0; h != nil && i < len(h.items); i++ {
		if it := &h.items[i]; it.PerHost() && !it.Shadow {
			if it.listed {
				name = h.text[it.text.from:it.text.to]
			}
			return it.key.ID, name
		}
	}
	return 0, nil
}

// Pay charges either all keys or none, and reports whether the request is admitted. It may wait for
// other nodes, and refuses the request if ctx ends first. A refused Pay may be repeated.
func (h *Check) Pay(ctx context.Context, attempt Attempt) bool {
	if h == nil {
		return true
	}
	h.waiter.attempt = attempt
	if h.Empty() {
		return true
	}
	h.metrics().countMatches(&attempt)
	h.ok, h.charges = true, h.charges[:0]
	if h.Remote {
		h.began = h.Now()
	}
	for i := range h.items {
		it := &h.items[i]
		h.addCharges(it)
		h.ok = h.ok && (it.refusal == cause.None || it.Shadow)
		needsOwner := it.direct || h.reserves || h.PaidWork
		if needsOwner && h.holdsForRequest() {
			// Only the key's owner knows its holds and its ban, so a client must not be able to end
			// the wait for the owner. The counter bounds that wait.
			ctx = context.WithoutCancel(ctx)
		}
	}
	if !h.Until.IsZero() {
		h.waits = keylimit.WaitContext{Context: ctx, Until: h.Until}
		ctx = &h.waits
	}
	if h.ok {
		h.ok = h.decide(ctx)
	} else {
		for i := range h.charges {
			h.charges[i].OK, h.charges[i].Remaining = true, -1 // the "unknown" verdict, which Decide also gives to charges that it skips
		}
	}
	h.hungUp = !h.ok && h.lacksResponse() && errors.Is(ctx.Err(), context.Canceled)
	h.waiter.recordAttempt(h.ok)
	if !h.ok && !h.Provisional {
		h.waiter.reportFinalRefusal()
	}
	return h.ok
}

// holdsForRequest reports whether h checks a request that can take holds, and not calls from AddCall.
// Calls are excluded because their caller may end the wait for the owner, as the Go library's Decide promises.
func (h *Check) holdsForRequest() bool { return h.HoldFor > 0 && h.calls == 0 }

// decide sets the verdicts of the charges.
func (h *Check) decide(ctx context.Context) (ok bool) {
	switch {
	case h.waiter.attempt.Kind == Probe:
		return h.Probe(ctx, h.charges)
	case h.waiter.keepsOrder() && h.waiter.yields(ctx):
		return false
	case h.inClass:
		return h.DecideClasses(ctx, h.charges)
	}
	return len(h.charges) == 0 || h.Decide(ctx, h.charges)
}

func (h *Check) lacksResponse() bool {
	return slices.ContainsFunc(h.charges, func(c keylimit.Charge) bool { return !c.OK && c.Cause == wire.Unreachable })
}

func (h *Check) addCharges(it *item) {
	from := len(h.charges)
	if it.refusal == cause.None {
		var blocked bool
		if h.charges, blocked = it.AppendCharges(h.charges, it.key, it.plan, it.cost.Units); blocked {
			it.refusal = cause.Blocked
		}
	}
	if it.classes != nil {
		h.inClass = true
		it.SetClass(h.charges[from:], it.class, h.waiter.intentOf(it))
	}
	if it.free {
		h.dropCharges(from, func(c keylimit.Charge) bool { return !c.IsSlot() })
	}
	for i := from; i < len(h.charges) && it.cost.Varies && !h.charges[i].IsSlot(); i++ { // a slot comes last
		// Cap the estimate at the limit. A larger estimate would never be admitted, although the
		// actual cost may fit.
		c := &h.charges[i]
		if !it.cost.MustFit {
			c.Cost = min(c.Cost+min(it.cost.OutputMargin, c.Rule.Capacity()/marginDivisor), c.Rule.Capacity())
		}
		c.Rule.Estimated = true
	}
	if it.Concurrent > 0 || h.holdsAmounts(it) {
		h.prepareHolds(it, from)
	}
	atModelProvider := h.ModelCall || h.PaidWork
	if atModelProvider && it.cost.Varies {
		h.reserve(it, from)
	}
	if it.outgoing {
		h.mergeCharges(it, from)
	}
	it.chargeSpan = span{from, len(h.charges)}
}

// dropCharges removes some of the charges from the index from on.
func (h *Check) dropCharges(from int, drop func(keylimit.Charge) bool) {
	h.charges = h.charges[:from+len(slices.DeleteFunc(h.charges[from:], drop))]
}

// mergeCharges merges the charges of a limit's old version, which begin at the index from, into
// those of its new version.
func (h *Check) mergeCharges(it *item, from int) {
	first := 0
	if h.calls > 0 { // an earlier call with the same key pays separately
		first = h.firstItemOf(it.number).chargeSpan.from
	}
	h.charges = h.charges[:first+len(keylimit.MergeCharges(h.charges[first:], from-first))]
}

// Finish completes a successful Pay after the budgets have decided. If they refused the request, it
// refunds the keys.
func (h *Check) Finish(admitted bool) {
	switch {
	case h.Empty():
	case admitted:
		h.metrics().report(true)
	case len(h.charges) > 0:
		h.Refund(h.charges)
		h.waiter.recordAttempt(false)
	}
}

// Late reports whether Pay has admitted a remote caller's request so late that the caller may have
// given up. If it has, the frontend refunds the check with Finish(false).
func (h *Check) Late() bool { return !h.Empty() && h.Remote && h.ok && h.Counter.Late(h.began) }

// Waive refunds the charges of an admitted request, except for its holds, which are settled as usual.
func (h *Check) Waive() {
	for i := 0; h != nil && i < len(h.charges); i++ {
		if !lastsUntilSettled(&h.charges[i]) {
			h.Refund(h.charges[i : i+1])
		}
	}
}

// Unbill is Waive for a request that no backend has received. It refunds only the amounts of an hour
// or more. The shorter ones stay charged, so that they limit a flood at a dead backend.
func (h *Check) Unbill() {
	for i := 0; h != nil && i < len(h.charges); i++ {
		if c := &h.charges[i]; c.Rule.Period >= time.Hour && !lastsUntilSettled(c) {
			h.Refund(h.charges[i : i+1])
		}
	}
}
