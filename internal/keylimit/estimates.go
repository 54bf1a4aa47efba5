package keylimit

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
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
	l.correctParts(ctx, h.parts, rand.Uint64()|1, 0)
	for i := range h.parts {
		p := &h.parts[i]
		p.Cost, p.Actual = p.Actual, 0
	}
	c := wire.NewWriter()
	h.code(c)
	return slices.Clone(c.Take())
}

// CorrectEstimates replaces the costs of charges that were booked age ago for the named job. Further
// calls for that job, at any node, have no effect. An increase counts in the present window, and a
// decrease only in the window that was charged. l may be nil.
func (l *Limits) CorrectEstimates(ctx context.Context, job string, encoded []byte, age time.Duration, cost int64) {
	if l == nil || len(encoded) == 0 {
		return
	}
	var h Hold
	c := wire.NewReader()
	c.Load(encoded)
	h.code(c)
	if !c.OK() {
		return
	}
	for i := range h.parts {
		p := &h.parts[i]
		p.Actual = min(cost, count.MaxLimit)
		switch {
		case age < p.Rule.Lifetime():
			// The estimate may be spread over several shards, and the window is known to be the same.
			if p.calendar != "" && !p.Rule.Strict {
				p.Tag = count.AnyShard
			}
		case p.Tag == count.AnyShard: // the refund would go to a later window
			p.Cost = min(p.Cost, cost)
		}
	}
	l.correctParts(ctx, h.parts, noteKey(job)|1, max(NoteTTL-age, count.PersistentPeriod))
}

// correctParts replaces the Cost of each part by its Actual. For the time keep, or briefly if that is
// 0, a repetition with the same receipt has no effect. A command cannot refund strict tokens without a
// hold, so those are corrected as for a running request.
func (l *Limits) correctParts(ctx context.Context, parts []heldPart, receipt uint64, keep time.Duration) {
	var byCommand Hold
	for _, p := range parts {
		if !p.Rule.Strict {
			byCommand.parts = append(byCommand.parts, p)
		} else if p.Actual != p.Cost && (keep == 0 || l.winsVote(ctx, &p.Part, receipt)) {
			ch := Charge{Entry: &Entry{env: l.env}, paid: true, renewed: true}
			ch.ID = p.ID
			ch.Rule = p.Rule
			ch.Cost = p.Cost
			ch.Tag = p.Tag
			ch.Amount.Calendar = p.calendar
			l.Correct(&ch, p.Actual)
		}
	}
	for range jobAttempts {
		commands, _ := l.settlements(byCommand, func(p *heldPart) int64 { return p.Actual })
		for _, m := range commands {
			m.Receipt, m.Span = receipt, keep
		}
		if _, err := l.runAll(ctx, commands); err == nil || ctx.Err() != nil { // a settlement is still delivered after a cancellation
			return
		}
	}
}

// winsVote reports whether a majority has chosen this call to correct a strict count. The receipt is
// itself a strict count, of which each call takes a random amount above half of the limit. So only one
// call fits, and it can recognize its amount if a round that timed out has left it in the count.
func (l *Limits) winsVote(ctx context.Context, p *wire.Part, receipt uint64) bool {
	const half = 1 << 40
	// A longer period than the limit's would make restarted voters wait for counts that they do not need.
	rule := count.Rule{Strict: true, Limit: 2*half - 1, Period: min(max(p.Rule.Period, time.Minute), NoteTTL)}
	request := replication.Request{ID: countID(p.ID, scramble(receipt)), Rule: rule, Cost: half + rand.Int64N(half)}
	for range jobAttempts {
		vote := []Charge{{Request: request, Entry: &Entry{env: l.env}}}
		if won := l.Decide(ctx, vote); won || vote[0].Cause != wire.Unreachable {
			return won || vote[0].Remaining == rule.Limit-request.Cost
		}
	}
	return false
}
