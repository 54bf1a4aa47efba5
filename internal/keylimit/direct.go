package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// An ordinary charge may be decided from leased tokens or a cached refusal. That does not work for a
// key whose state can change at any moment, through a settled hold, a reset or a ban. The charges of
// such a key are direct: they are sent to its owner as one command, and decided together.

// directState is the additional state of a direct charge.
type directState struct {
	banID  uint64        // 0 if the key cannot be banned
	ban    time.Duration // how long the key is banned if this charge finds it spent
	slot   bool
	ttl    time.Duration // of the hold; 0 for a charge that is not held
	ticket count.Ticket

	reservation reservation
}

// These values take the place of Entry.rule's result in the IDs of a key's slots and ban, or are
// added to it for a sum and for a count of certain statuses. failureKind derives the ID of a count of
// failures. No period is long enough to produce them.
const slotKind, banKind, sumKind, statusKind, failureKind = 1 << 62, 1 << 61, 1 << 60, 1 << 59, 1 << 58

// strictKind is added to the result of Entry.rule for a strict count.
const strictKind = 4

// Direct reports whether the key's owner decides every request under this limit. Only then can a key
// be banned, or blocked by [Counter.Block].
func (e *Entry) Direct() bool {
	if e.Strict { // a quorum of voters decides, and not the owner alone
		return false
	}
	holdsOrBans := e.Concurrent > 0 || e.Ban > 0 || len(e.CountStatus) > 0
	return holdsOrBans || e.OnlyCallers()
}

// appendDirect is appendCharges for a direct limit. It adds the charge for a slot.
func (e *Entry) appendDirect(to []Charge, key Key, allowed *policy.Allowed, reset uint64, cost int64) []Charge {
	from, state := len(to), directState{banID: banIDOf(key.ID, reset), ban: e.Ban}
	to = e.appendCharges(to, key, allowed, reset, cost)
	for i := from; i < len(to); i++ {
		to[i].direct = new(state)
	}
	if e.Concurrent > 0 && !allowed.Blocked {
		state.slot, state.ttl = true, DefaultHoldTTL
		ch := Charge{Entry: e, Amount: policy.Amount{Units: e.Concurrent}, direct: new(state)}
		ch.ID, ch.Rule = scramble(slotKind), count.Rule{Unconserved: e.Unconserved, Limit: e.Concurrent, Period: time.Second} // the period is not used
		ch.fillIn(key.ID, min(cost, 1))
		to = append(to, ch)
	}
	e.addFormerCounts(to[from:], key, allowed, reset)
	return to
}

// IsSlot reports whether the charge is for one of the requests that a key may have in progress. Its
// Amount has no period. Any positive cost takes one slot.
func (ch *Charge) IsSlot() bool { return ch.direct != nil && ch.direct.slot }

// AwaitsStatus reports whether the charge was refused only because of requests whose status is not
// known yet. Most of those turn out to cost nothing.
func (ch *Charge) AwaitsStatus() bool { return !ch.OK && ch.Cause == wire.Held && ch.countsStatus() }

// mergeDirect returns the state for a charge that replaces two charges on the same count.
func mergeDirect(a, b *directState) *directState {
	if a == nil {
		return b
	}
	if b != nil {
		a.banID = max(a.banID, b.banID)
		a.ban = max(a.ban, b.ban)
		a.ttl = max(a.ttl, b.ttl)
	}
	return a
}

func isDirect(ch *Charge) bool { return ch.direct != nil }

func hasDirect(charges []Charge) bool {
	for i := range charges {
		if charges[i].direct != nil {
			return true
		}
	}
	return false
}

// command is a call to a key's owner. If it was built from charges, it has one for each part.
type command struct {
	replication.Call
	charges []*Charge
	result  *wire.Result // nil if the owner did not respond

	counter  *Counter // the one that runs the command
	wait     *wait    // nil unless run is waiting for the result; guarded by the counter's lock
	released bool     // the core no longer refers to the command

	// Most commands have one part, which then needs no allocations of its own.
	firstPart   [1]wire.Part
	firstCharge [1]*Charge
}

// accepts reports whether a part can join the command. The owner checks each part by itself, so a
// count must not appear twice.
func (m *command) accepts(key, id uint64) bool {
	return m.Key == key && len(m.Parts) < wire.MaxParts && !slices.ContainsFunc(m.Parts, func(p wire.Part) bool { return p.ID == id })
}

func allocateCommand() any {
	m := &command{}
	m.Done = m.complete
	return m
}

func (c *Counter) newCommand(op wire.Op, key uint64) *command {
	m := c.commands.Get().(*command)
	m.Op = op
	m.Key = key
	m.Parts = m.firstPart[:0]
	m.charges = m.firstCharge[:0]
	return m
}

// recycle lets later decisions use the memory of commands that have run.
func (c *Counter) recycle(commands []*command) {
	for _, m := range commands {
		if m.released {
			*m = command{Call: replication.Call{Done: m.Done}}
			c.commands.Put(m)
		}
	}
}

// commandsFor returns one command for each key among the selected charges.
func (c *Counter) commandsFor(op wire.Op, charges []Charge, selected func(*Charge) bool) []*command {
	return c.appendCommands(nil, op, charges, selected)
}

func (c *Counter) appendCommands(commands []*command, op wire.Op, charges []Charge, selected func(*Charge) bool) []*command {
	var m *command
	for i := range charges {
		ch := &charges[i]
		if !selected(ch) {
			continue
		}
		key := wire.NoBan(ch.ID)
		if ch.direct != nil && ch.direct.banID != 0 {
			key = ch.direct.banID
		}
		if m == nil || !m.accepts(key, ch.ID) || m.charges[0].Key != ch.Key || m.charges[0].Entry.Shadow != ch.Entry.Shadow {
			m = c.newCommand(op, key)
			commands = append(commands, m)
		}
		m.Parts, m.charges = append(m.Parts, ch.part()), append(m.charges, ch)
	}
	return commands
}

func (ch *Charge) part() wire.Part {
	p := wire.Part{ID: ch.ID, Rule: ch.debtRule(), Cost: ch.Cost, Tag: ch.Tag}
	if d := ch.direct; d != nil {
		p.Concurrent = d.slot
		p.TTL = d.ttl
		p.Ticket = d.ticket
		if d.slot {
			p.Cost = min(p.Cost, 1)
			p.TTL *= time.Duration(p.Cost)
		}
		if r := &d.reservation; r.wanted {
			p.Cost, p.Reservation = r.booked, count.Reservation{Ticket: r.ticket, Margin: max(ch.Cost-r.booked, 0)}
		}
	}
	return p
}

// run submits commands, and waits for their results until ctx is done or maxWait has passed. It
// reports whether all have one. A settlement is still delivered after that.
func (c *Counter) run(ctx context.Context, commands []*command, maxWait time.Duration) bool {
	if len(commands) == 0 {
		return true
	}
	w := c.waits.Get().(*wait)
	defer c.waits.Put(w)
	c.mu.Lock()
	defer c.unlock()
	w.open = len(commands)
	for _, m := range commands {
		m.counter, m.wait = c, w
		for i := 0; m.Op != wire.Check && i < len(m.Parts); i++ {
			c.longestLifetime = max(c.longestLifetime, m.Parts[i].Rule.Lifetime(), m.Parts[i].TTL, m.Span)
		}
		c.core.Submit(c.nowLocked(), &m.Call)
	}
	end := ownerTimedOut
	if w.open > 0 && maxWait > 0 {
		c.unlock()
		end = w.sleep(ctx, maxWait)
		c.mu.Lock()
	}
	for _, m := range commands {
		switch {
		case m.Op == wire.Settle || m.result != nil:
		case end == callerLeft:
			c.core.AbandonCall(c.nowLocked(), &m.Call)
		default:
			c.core.GiveUp(c.nowLocked(), &m.Call)
		}
	}
	for _, m := range commands {
		m.wait, m.released = nil, c.core.Release(&m.Call)
	}
	w.open = 0
	if len(w.done) > 0 {
		<-w.done
	}
	return !slices.ContainsFunc(commands, func(m *command) bool { return m.result == nil })
}

// complete is the command's Done.
func (m *command) complete(result *wire.Result) {
	// Once the caller has stopped waiting, only a settlement still takes effect; see run.
	takesEffect := m.wait != nil || m.Op == wire.Settle
	if result != nil && result.OK && takesEffect {
		m.counter.addCommandLocked(&m.Command)
	}
	if m.wait != nil {
		m.result = result
		m.wait.completeOne()
	}
}

// verdict returns the verdict on one part.
func (m *command) verdict(i int) replication.Verdict {
	switch {
	case m.result != nil:
		p := &m.result.Parts[i]
		return replication.Verdict{OK: p.OK, Cause: p.Cause, Tag: p.Tag, Remaining: p.Remaining, Reset: p.Reset, Retry: p.Retry}
	case m.Op == wire.Take:
		return replication.Unanswered()
	}
	return replication.Unknown()
}

// apply copies the result of Take or Check to the command's charges.
func (m *command) apply() {
	taken := m.Op == wire.Take && m.result != nil && m.result.OK
	for i, ch := range m.charges {
		ch.direct.ticket = (count.Ticket{})
		if taken && !ch.wantsReservation() {
			ch.direct.ticket = m.result.Parts[i].Ticket
		}
		switch v := m.verdict(i); {
		case !ch.Rule.Strict:
			ch.Verdict = v
			ch.paid = taken
			ch.pending = false
		case m.Op == wire.Take && !v.OK, !ch.OK && ch.Cause == wire.Spent && v.Cause == wire.Held:
			ch.OK = false
			ch.Cause = v.Cause
			ch.Retry = v.Retry
		case !ch.OK && ch.Cause == wire.Spent && ch.wantsReservation() && v.OK && m.result != nil: // a call has ended since the refusal
			ch.Cause, ch.Retry = wire.Held, replication.HeldRetry
		}
	}
}

// withOrdinary calls f with the charges that are decided by token requests, and returns its result.
// Those include held charges of strict limits, whose command only opens the hold.
func withOrdinary(ctx context.Context, charges []Charge, f func(context.Context, []Charge) bool) bool {
	var ordinary []Charge
	var originals []*Charge
	for i, ch := range charges {
		if ch.direct == nil || ch.Rule.Strict {
			ch.direct = nil
			ordinary, originals = append(ordinary, ch), append(originals, &charges[i])
		}
	}
	ok := len(ordinary) == 0 || f(ctx, ordinary)
	for i, ch := range originals {
		ordinary[i].direct = ch.direct
		*ch = ordinary[i]
	}
	return ok
}

// decideDirect implements Decide if some charges are direct. The ordinary charges go first, since
// they are usually decided without a round trip.
func (c *Counter) decideDirect(ctx context.Context, charges []Charge) bool {
	if hasFormerCounts(charges) {
		return c.decideWithFormer(ctx, charges, true)
	}
	op, maxWait := wire.Take, maxSleep
	c.prepareReservations(charges)
	if !withOrdinary(ctx, charges, c.Decide) {
		op, maxWait = wire.Check, probeWait(ctx)
	}
	c.dropUnpaidReservations(charges, true) // before the check, which would count them as holds
	commands := c.appendCommands(make([]*command, 0, 1), op, charges, func(ch *Charge) bool {
		if ch.direct == nil {
			return false
		}
		if !ch.Rule.Strict || op == wire.Check {
			return true
		}
		// A token request has paid for a strict charge, so its command only opens the hold. That of a
		// reservation has been sent already.
		return ch.paid && !ch.wantsReservation()
	})
	for _, m := range commands {
		if !slices.ContainsFunc(m.charges, (*Charge).bansOnFailures) {
			for _, ch := range m.charges {
				m.Span = max(m.Span, ch.direct.ban)
			}
		}
	}
	c.run(ctx, commands, maxWait)
	for _, m := range commands {
		m.apply()
		c.chargeUnrecorded(m)
		if m.result != nil && !m.result.OK {
			c.banOnFailures(ctx, m)
		}
	}
	c.recycle(commands)
	c.dropUnpaidReservations(charges, false)
	if !anyRefuses(charges) {
		return true
	}
	c.refundDirect(ctx, charges, probeWait(ctx))
	c.Refund(charges)
	return false
}

func anyRefuses(charges []Charge) bool {
	return slices.ContainsFunc(charges, func(ch Charge) bool { return ch.Refuses() })
}

// checkDirect sets the verdicts of the direct charges without taking anything, and reports whether
// all owners responded.
func (c *Counter) checkDirect(ctx context.Context, charges []Charge, maxWait time.Duration) bool {
	commands := c.commandsFor(wire.Check, charges, isDirect)
	all := c.run(ctx, commands, maxWait)
	for _, m := range commands {
		m.apply()
	}
	return all
}

// inspectDirect implements Inspect if some charges are direct.
func (c *Counter) inspectDirect(ctx context.Context, charges []Charge) bool {
	for i := range charges {
		charges[i].Cost = 0
	}
	all := withOrdinary(ctx, charges, c.Inspect)
	return c.checkDirect(ctx, charges, inspectTimeout) && all
}

// refundDirect returns what commands have taken for the charges.
func (c *Counter) refundDirect(ctx context.Context, charges []Charge, maxWait time.Duration) {
	c.refundMonthly(charges)
	commands := c.commandsFor(wire.Settle, charges, func(ch *Charge) bool {
		if ch.direct == nil || !ch.paid || ch.wantsReservation() {
			return false
		}
		// A token request has paid for a strict charge, so a command can only have opened a hold for it.
		return !ch.Rule.Strict || ch.held()
	})
	for _, m := range commands {
		for _, ch := range m.charges {
			ch.Remaining = min(ch.Remaining+ch.Cost, ch.Rule.Capacity())
			ch.Cost = 0
			ch.paid = false
			ch.direct.ticket = count.Ticket{}
		}
	}
	c.run(ctx, commands, maxWait)
}

// refundMonthly refunds the direct charges of monthly counts like ordinary ones, and leaves only their
// holds to be closed. A settlement would have no effect at an owner to which the node that stood in
// for it has not yet copied the charge, and the request would be invoiced.
func (c *Counter) refundMonthly(charges []Charge) {
	for i := range charges {
		if ch := &charges[i]; ch.direct != nil && ch.paid && ch.Rule.Monthly() && !ch.Rule.Strict && !ch.wantsReservation() {
			ch.Remaining = min(ch.Remaining+ch.Cost, ch.Rule.Capacity())
			ch.advanceCalendar()
			c.mu.Lock()
			c.correctLocked(ch, 0)
			c.unlock()
			ch.paid = ch.held()
		}
	}
}
