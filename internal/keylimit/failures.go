package keylimit

import (
	"context"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Under count_status, a request whose status is never known stays charged, or hanging up would make
// guesses free. It is no evidence of a wrong password, though, so it must start no ban (rule
// "ban-on-failures"). Each amount therefore has a second count, of the requests that were settled as
// failures. That count refuses nothing. It decides only whether a refusal starts a ban.
//
// Both counts are ordinary ones, so their owner needs no rule of its own for them.

// failuresOf returns the count of failures that belongs to an amount's count. A fixed window gets a
// sliding one, because two fixed windows would begin at different times, and the second could then
// lack failures that the first still has.
func failuresOf(id uint64, r count.Rule) (uint64, count.Rule) {
	if r.Total() != 0 {
		r.Burst = 0 // failures are not usage
	}
	if r.Kind == count.Window && r.WindowLeft == 0 {
		r.Kind = count.Sliding
	}
	return countID(id, scramble(failureKind)), r
}

func (ch *Charge) countsStatus() bool { return len(ch.Entry.CountStatus) > 0 && !ch.IsSlot() }

// bansOnFailures reports whether only known failures may get the charge's key banned. A frontend
// that sees no response takes no hold, and all its requests lead to a ban.
func (ch *Charge) bansOnFailures() bool {
	//mutant:ban-on-failures set false
	byStatus := ch.countsStatus()
	return byStatus && ch.direct != nil && ch.direct.ban > 0 && ch.direct.ttl > 0
}

// failureCharges returns copies of the charges for the counts of failures that they may have, so that
// a reset or a refund covers those too.
func failureCharges(charges []Charge) (failures []Charge) {
	for _, f := range charges {
		if f.countsStatus() {
			f.ID, f.Rule = failuresOf(f.ID, f.Rule)
			failures = append(failures, f)
		}
	}
	return failures
}

// banOnFailures bans the key of a refused command if failures alone have used up one of the amounts
// that refused it.
func (c *Counter) banOnFailures(ctx context.Context, refused *command) {
	check := c.newCommand(wire.Check, refused.Key)
	var checked []*Charge
	for _, ch := range refused.charges {
		if !ch.OK && ch.Cause == wire.Spent && ch.bansOnFailures() {
			p := wire.Part{Cost: ch.Cost}
			p.ID, p.Rule = failuresOf(ch.ID, ch.Rule)
			check.Parts, check.Span = append(check.Parts, p), max(check.Span, ch.direct.ban)
			checked = append(checked, ch)
		}
	}
	if len(check.Parts) == 0 || !c.run(ctx, []*command{check}, maxSleep) {
		return
	}
	for i, ch := range checked {
		if state := &check.result.Parts[i]; !state.OK { // an earlier retry would count towards the ban
			ch.Retry = max(ch.Retry, state.Retry)
		}
	}
	if check.result.Parts[0].Cause != wire.Banned {
		return
	}
	for _, ch := range refused.charges {
		ch.OK = false
		ch.Cause = wire.Banned
		ch.Retry = max(ch.Retry, check.Span)
	}
}

// recordFailures adds to the counts of failures after the commands have settled their holds. It
// skips a hold that had already ended, so that a repeated settlement counts once. If an owner does not
// respond, the addition is still delivered.
func (c *Counter) recordFailures(ctx context.Context, settled []*command, failed []uint64) {
	var commands []*command
	for _, m := range settled {
		for _, p := range m.Parts {
			if m.result != nil && m.result.OK && slices.Contains(failed, p.ID) {
				failure := wire.Part{Actual: p.Actual}
				failure.ID, failure.Rule = failuresOf(p.ID, p.Rule)
				commands = c.appendPart(commands, wire.Settle, failure)
			}
		}
	}
	c.run(ctx, commands, maxSleep)
}
