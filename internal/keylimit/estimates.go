package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// BookEstimates sets the cost of paid charges, and returns what any node needs to correct it later with
// [Limits.CorrectEstimates]. Unlike a hold, the result does not expire, and the key's owner keeps no
// record of it. The cost is capped at the key's remaining units, because a debt in later windows could
// not be refunded. BookEstimates waits for the owners, so that no correction can overtake it. cost may
// be KeepCost.
func (l *Limits) BookEstimates(ctx context.Context, charges []Charge, cost int64) []byte {
	var h Hold
	for i := range charges {
		if ch := &charges[i]; ch.paid && !ch.IsSlot() {
			p := wire.Part{ID: ch.ID, Rule: ch.debtRule(), Tag: ch.Tag, Cost: ch.Cost, Actual: min(cost, ch.Cost+max(ch.Remaining, 0))}
			if cost == KeepCost {
				p.Actual = p.Cost
			}
			h.parts = append(h.parts, heldPart{Part: p, calendar: ch.Amount.Calendar})
		}
	}
	if h.Empty() {
		return nil
	}
	l.correctParts(ctx, h.parts)
	for i := range h.parts {
		p := &h.parts[i]
		p.Cost, p.Actual = p.Actual, 0
	}
	c := wire.NewWriter()
	h.code(c)
	return slices.Clone(c.Take())
}

// CorrectEstimates replaces the costs of charges that were booked age ago. The caller must ensure
// that it does so only once. An increase counts in the present window, and a decrease only in the
// window that was charged. l may be nil.
func (l *Limits) CorrectEstimates(ctx context.Context, encoded []byte, age time.Duration, cost int64) {
	if l == nil || len(encoded) == 0 {
		return
	}
	var h Hold
	c := wire.NewReader()
	c.Load(encoded)
	if h.code(c); !c.OK() {
		return
	}
	for i := range h.parts {
		p := &h.parts[i]
		switch p.Actual = min(cost, count.MaxLimit); {
		case age < p.Rule.Lifetime():
			// The estimate may be spread over several shards, and the window is known to be the same.
			if p.calendar != "" && !p.Rule.Strict {
				p.Tag = count.AnyShard
			}
		case p.Tag == count.AnyShard: // the refund would go to a later window
			p.Cost = min(p.Cost, cost)
		}
	}
	l.correctParts(ctx, h.parts)
}

// correctParts replaces the Cost of each part by its Actual. A command may be retried, and so cannot
// refund strict tokens without a hold. Those are corrected as for a running request.
func (l *Limits) correctParts(ctx context.Context, parts []heldPart) {
	var byCommand Hold
	for _, p := range parts {
		if !p.Rule.Strict {
			byCommand.parts = append(byCommand.parts, p)
			continue
		}
		ch := Charge{Entry: &Entry{env: l.env}, paid: true}
		ch.ID, ch.Rule, ch.Cost, ch.Tag, ch.Amount.Calendar = p.ID, p.Rule, p.Cost, p.Tag, p.calendar
		l.Correct(&ch, p.Actual)
	}
	_, _ = l.settle(ctx, byCommand, func(p *heldPart) int64 { return p.Actual }) // a settlement is still delivered after an error
}
