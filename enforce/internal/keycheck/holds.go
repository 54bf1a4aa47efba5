package keycheck

import (
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/keylimit"
)

// RenewedTTL is the HoldFor of a frontend that calls [Check.Start].
const RenewedTTL = keylimit.RenewedTTL

// StatusWait is how long a request waits by default for the statuses of its key's earlier requests.
// A browser sends more requests at once than a limit on failed logins allows.
const StatusWait = 5 * time.Second

// CountsStatus reports whether the request has a limit with count_status that can refuse it.
func (h *Check) CountsStatus() bool {
	return h != nil && slices.ContainsFunc(h.items, func(it item) bool { return len(it.CountStatus) > 0 && !it.Shadow })
}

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
	return &openHolds{h.service.KeepRenewing(h.Limits, amounts), h.service.KeepRenewing(h.Limits, slots)}
}

// openHolds has two holds, because a response's status is known long before a stream ends. Either
// may be nil.
type openHolds struct{ amounts, slots *keylimit.RenewedHold }

func (o *openHolds) SetStatus(status int) { o.amounts.Settle(status) }

func (o *openHolds) End() {
	o.amounts.Settle(keyapi.UnknownStatus)
	o.slots.Settle(keyapi.UnknownStatus)
}
