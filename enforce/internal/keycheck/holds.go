package keycheck

import (
	"context"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/keylimit"
)

const (
	// RenewedTTL is the HoldFor of a frontend that calls [Check.Start]. It bounds how long the slots
	// of a crashed node stay taken.
	RenewedTTL = 10 * time.Second
	// renewInterval leaves time for two more renewals after one that fails.
	renewInterval = 3 * time.Second
	// settleTimeout bounds how long a response is delayed for the owner of its key. A settlement
	// that takes longer is still delivered.
	settleTimeout = 3 * time.Second
)

// lastsUntilSettled reports whether a charge is a hold at a frontend that sees the response.
func lastsUntilSettled(c *keylimit.Charge) bool { return c.IsSlot() || len(c.Entry.CountStatus) > 0 }

func (h *Check) holdsAmounts(it *item) bool {
	return len(it.CountStatus) > 0 || h.HoldEstimates && it.cost.Varies
}

// prepareHolds marks the holds among an item's charges, which begin at the index from.
func (h *Check) prepareHolds(it *item, from int) {
	isRequest := h.calls == 0
	if h.HoldFor == 0 {
		h.dropCharges(from, func(c keylimit.Charge) bool { return isRequest && c.IsSlot() })
		return
	}
	for i := from; i < len(h.charges); i++ {
		c := &h.charges[i]
		if isRequest && c.IsSlot() {
			c.Cost = 1 // also if the request costs nothing in the limit's unit
		}
		if c.Cost > 0 && (c.IsSlot() || h.holdsAmounts(it)) {
			c.HoldFor(h.HoldFor)
			h.mayHold = true
		}
	}
}

// Start begins to renew the holds of an admitted request, and returns them. It returns nil if there
// are none. The caller must end the holds, which outlive the check.
func (h *Check) Start() keyapi.OpenHolds {
	if h == nil || !h.mayHold {
		return nil
	}
	var amounts, slots []keylimit.Charge
	for _, c := range h.charges {
		if c.IsSlot() {
			slots = append(slots, c)
		} else {
			amounts = append(amounts, c)
		}
	}
	return &openHolds{h.startRenewing(amounts), h.startRenewing(slots)}
}

// openHolds has two holds, because a response's status is known long before a stream ends. Either
// may be nil.
type openHolds struct{ amounts, slots *renewedHold }

func (o *openHolds) SetStatus(status int) { o.amounts.settle(status) }

func (o *openHolds) End() {
	o.amounts.settle(keyapi.UnknownStatus)
	o.slots.settle(keyapi.UnknownStatus)
}

// renewedHold is a hold that a timer renews until it is settled.
type renewedHold struct {
	hold    keylimit.Hold
	takenIn *compiled
	settled sync.Once

	mu    sync.Mutex
	timer *time.Timer // nil once the hold is settled; guarded by mu
}

// startRenewing returns the hold of the charges, or nil if none of them is held.
func (h *Check) startRenewing(charges []keylimit.Charge) *renewedHold {
	hold := keylimit.HoldOf(charges)
	if hold.Empty() {
		return nil
	}
	r := &renewedHold{hold: hold, takenIn: h.compiled}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer = time.AfterFunc(renewInterval, r.renew)
	return r
}

// renew ignores a failure: the request continues either way, and the next renewal may succeed.
func (r *renewedHold) renew() {
	r.mu.Lock()
	open := r.timer != nil
	if open {
		r.timer.Reset(renewInterval)
	}
	r.mu.Unlock()
	if open {
		r.withLimits(func(ctx context.Context, l *keylimit.Limits) { _, _ = l.Renew(ctx, r.hold, RenewedTTL) })
	}
}

// settle ignores a failure, because the hold then expires.
func (r *renewedHold) settle(status int) {
	if r == nil {
		return
	}
	r.settled.Do(func() {
		r.mu.Lock()
		r.timer.Stop()
		r.timer = nil
		r.mu.Unlock()
		r.withLimits(func(ctx context.Context, l *keylimit.Limits) {
			if status == keyapi.UnknownStatus {
				_, _ = l.Settle(ctx, r.hold, keylimit.KeepCost)
			} else {
				_, _ = l.SettleStatus(ctx, r.hold, status)
			}
		})
	})
}

// withLimits runs an operation on the node's current limits, because a request can outlast the
// counter that admitted it. If all limits were removed, that counter may have stopped, so the
// operation does not wait for it.
func (r *renewedHold) withLimits(operation func(context.Context, *keylimit.Limits)) {
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	limits := r.takenIn.service.Limits()
	if limits == nil {
		limits = r.takenIn.Limits
		cancel()
	}
	operation(ctx, limits)
}
