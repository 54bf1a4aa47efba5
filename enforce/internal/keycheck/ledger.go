package keycheck

import (
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// ledger is a request's keys with their charges and verdicts. A [Check] writes it, and shares it with
// its [Outcome], [Waiter] and [Meter].
type ledger struct {
	keySet
	// Shadow is set if the frontend admits the request regardless of the result.
	Shadow bool
	// Counted is set once the request is counted as a match of its limits, by this check or by another.
	Counted bool

	hungUp   bool // the caller has canceled the refused Pay, so no owner is to blame
	inClass  bool // some limit has classes
	reserves bool // some estimate of a model call is a hold
	charges  []keylimit.Charge
}

// refusalOf returns the cause for which an item refuses the request, even in shadow mode, or
// cause.None.
func (ld *ledger) refusalOf(it *item) cause.Cause {
	for i := it.chargeSpan.from; i < it.chargeSpan.to; i++ {
		if c := &ld.charges[i]; !c.OK {
			return causeOf(c)
		}
	}
	return it.refusal
}

func causeOf(c *keylimit.Charge) cause.Cause {
	switch {
	case c.OK:
		return cause.None
	case c.Cause == wire.TooLarge:
		return cause.TooLargeForKey
	case c.Cause == wire.Unreachable && !c.Rule.Strict:
		return cause.NoOwner
	case c.Cause == wire.Unreachable:
		return cause.NoMajority
	case c.Cause == wire.Full:
		return cause.TableFull
	case c.Cause == wire.Banned:
		return cause.Banned
	case c.IsSlot():
		return cause.Concurrent
	case c.Cause == wire.Held:
		return cause.Held
	}
	return cause.KeyLimit
}
