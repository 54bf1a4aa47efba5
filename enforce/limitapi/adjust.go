package limitapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/subak-io/subak/internal/keylimit"
)

func (q *request) settle(ctx context.Context) *problem {
	return q.withHold(func(c *call, hold keylimit.Hold) (bool, error) {
		switch {
		case c.has(fieldStatus):
			return q.limits.SettleStatus(ctx, hold, int(c.status))
		case c.has(fieldCost):
			return q.limits.Settle(ctx, hold, c.cost)
		}
		return q.limits.Settle(ctx, hold, keylimit.KeepCost)
	})
}

func (q *request) renew(ctx context.Context) *problem {
	return q.withHold(func(c *call, hold keylimit.Hold) (bool, error) { return q.limits.Renew(ctx, hold, c.ttl) })
}

func (q *request) withHold(operation func(*call, keylimit.Hold) (open bool, err error)) *problem {
	if p := q.loadLimits(); p != nil {
		return p
	}
	hold, err := q.limits.DecodeHold(q.calls[0].hold)
	if err != nil {
		return problemOf(err)
	}
	open, err := operation(&q.calls[0], hold)
	if err != nil {
		return problemOf(err)
	}
	q.out = append(strconv.AppendBool(append(q.out, `{"open":`...), open), '}')
	return nil
}

func (q *request) refund(ctx context.Context) *problem {
	return q.withCharges(func(c *call, charges []keylimit.Charge) error { return q.limits.RefundOnce(ctx, charges, c.id) })
}

func (q *request) reset(ctx context.Context) *problem {
	return q.withCharges(func(_ *call, charges []keylimit.Charge) error { return q.limits.Reset(ctx, charges) })
}

var errSetCalendar = errors.New(`with "count_refused", a block moves the end of the window, which a calendar day or month cannot do; state the period as 24h or 30d`)

func (q *request) block(ctx context.Context) *problem {
	return q.withCharges(func(c *call, charges []keylimit.Charge) error {
		entry, key := q.check.KeyOf(0)
		entry.RecordStatement(key)
		if !c.CountsRefused {
			return q.limits.Block(ctx, charges, c.ttl)
		}
		// The libraries that count refused calls block a key by overwriting its count and its expiry.
		for i := range charges {
			ch := &charges[i]
			if ch.Amount.Calendar != "" {
				return errSetCalendar
			}
			ch.Cost = min(ch.Rule.Limit+1, ch.Rule.Capacity())
			if c.has(fieldUsed) {
				ch.Cost = c.used
			}
		}
		return q.limits.Set(ctx, charges, c.ttl)
	})
}

// withCharges changes the counts of a key, and responds with their new state. A key that an operator
// has blocked has no charges, so it stays as it is.
func (q *request) withCharges(operation func(*call, []keylimit.Charge) error) *problem {
	if p := q.resolve(); p != nil {
		return p
	}
	if err := operation(&q.calls[0], q.check.Charges()); err != nil {
		return problemOf(err)
	}
	q.limitSums(1)
	q.respond()
	return nil
}

func problemOf(err error) *problem {
	if errors.Is(err, keylimit.ErrUnreachable) || errors.Is(err, keylimit.ErrTableFull) {
		return &problem{http.StatusServiceUnavailable, err.Error()}
	}
	return invalid("%v", err)
}
