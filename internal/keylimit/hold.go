package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// DefaultHoldTTL is how long a hold lasts if the caller does not say.
	DefaultHoldTTL = 30 * time.Second
	// MaxHoldTTL is the longest that a hold lasts without a renewal.
	MaxHoldTTL = time.Hour
	// KeepCost is passed to Settle to leave the held amounts as they were charged. The outcome is
	// then unknown, so they lead to no ban under a limit with CountStatus.
	KeepCost = -1
)

// Hold names the slots and amounts that a request holds. It is immutable, and valid at every node.
// When it expires, its slots are freed and its amounts stay charged.
type Hold struct{ parts []heldPart }

// heldPart has all that is needed to settle one charge, even if its limit has since been changed.
type heldPart struct {
	wire.Part
	calendar calendar.Period
	statuses []int // the limit's CountStatus
	bans     bool  // a failure counts towards a ban; see failures.go
}

// HoldFor makes Decide hold the charge for ttl, or for DefaultHoldTTL if that is 0. A slot is held
// even without this call.
func (ch *Charge) HoldFor(ttl time.Duration) {
	if ch.direct == nil {
		ch.direct = &directState{}
	}
	ch.direct.ttl = holdTTL(ttl)
}

func holdTTL(ttl time.Duration) time.Duration {
	if ttl <= 0 {
		return DefaultHoldTTL
	}
	return min(ttl, MaxHoldTTL)
}

func (ch *Charge) held() bool {
	return ch.paid && ch.direct != nil && ch.direct.ticket != count.Ticket{}
}

// HoldOf returns the hold on those of the decided charges that are held. It records their current
// costs, so call it again after [Counter.Correct].
func HoldOf(charges []Charge) (h Hold) {
	for i := range charges {
		if ch := &charges[i]; ch.held() {
			h.parts = append(h.parts, heldPart{ch.part(), ch.Amount.Calendar, ch.Entry.CountStatus, ch.bansOnFailures()})
		}
	}
	return h
}

// Empty reports whether nothing is held.
func (h Hold) Empty() bool { return len(h.parts) == 0 }

// Settle frees a hold's slots, and replaces its amounts by cost, unless that is KeepCost. It reports
// whether the hold was still open. If not, it changes nothing. When ctx is done, Settle stops waiting
// and returns ErrUnreachable, but the settlement is still delivered.
func (l *Limits) Settle(ctx context.Context, h Hold, cost int64) (open bool, err error) {
	return l.settle(ctx, h, func(*heldPart) int64 { return cost })
}

// SettleStatus is Settle for a request that ended with an HTTP status. It frees the amounts of the
// limits that count only other statuses, and keeps the rest.
func (l *Limits) SettleStatus(ctx context.Context, h Hold, status int) (open bool, err error) {
	return l.settle(ctx, h, func(p *heldPart) int64 {
		if len(p.statuses) == 0 || slices.Contains(p.statuses, status) {
			return p.Cost
		}
		return 0
	})
}

func (l *Limits) settle(ctx context.Context, h Hold, cost func(*heldPart) int64) (open bool, err error) {
	commands, failed := l.settlements(h, cost)
	open, err = l.runAll(ctx, commands)
	l.recordFailures(ctx, commands, failed)
	return open, err
}

// settlements returns the commands that settle a hold, and the counts for which it is a known failure.
func (l *Limits) settlements(h Hold, cost func(*heldPart) int64) (commands []*command, failed []uint64) {
	for _, p := range h.parts {
		if p.Actual = min(cost(&p), count.MaxLimit); p.Actual < 0 {
			p.Actual = p.Cost
		} else if p.Actual > 0 && p.bans {
			failed = append(failed, p.ID)
		}
		if p.calendar != "" { // the calendar window may have advanced
			(&Entry{env: l.env}).byCalendar(&p.Rule, p.calendar)
		}
		commands = l.appendPart(commands, wire.Settle, p.Part)
	}
	return commands, failed
}

// Renew keeps a hold open for at least ttl from now, and reports whether it was still open. The ttl
// is bounded as in [Charge.HoldFor].
func (l *Limits) Renew(ctx context.Context, h Hold, ttl time.Duration) (open bool, err error) {
	var commands []*command
	for _, p := range h.parts {
		commands = l.appendPart(commands, wire.Renew, p.Part)
		commands[len(commands)-1].Span = holdTTL(ttl)
	}
	return l.runAll(ctx, commands)
}

// appendPart adds a part to the last command if possible, and otherwise to a new one.
func (c *Counter) appendPart(commands []*command, op wire.Op, p wire.Part) []*command {
	if n := len(commands); n == 0 || !commands[n-1].accepts(wire.NoBan(p.ID), p.ID) {
		commands = append(commands, c.newCommand(op, wire.NoBan(p.ID)))
	}
	last := commands[len(commands)-1]
	last.Parts = append(last.Parts, p)
	return commands
}

// runAll runs commands, and reports whether all their results are OK.
func (c *Counter) runAll(ctx context.Context, commands []*command) (ok bool, err error) {
	if !c.run(ctx, commands, maxSleep) {
		return false, ErrUnreachable
	}
	return !slices.ContainsFunc(commands, func(m *command) bool { return !m.result.OK }), nil
}
