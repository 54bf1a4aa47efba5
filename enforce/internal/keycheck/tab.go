package keycheck

import (
	"context"
	"slices"
	"sync"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Hold is what one request owes to its keys. Its methods do nothing on a nil Tab.
type Hold struct {
	*compiled
	// Shadow says that the door lets the request pass in any case.
	Shadow bool
	// WillRetry says that the request will try again, so that a refusal does not count.
	WillRetry bool
	// ProbeOnly says that the request will not pass now in any case, so that Pay only finds out whether a
	// key refuses it. What it took for a moment would be missed by the requests ahead of it.
	ProbeOnly bool

	costs   []Cost
	items   []item
	charges []keylimit.Charge
	text    []byte // of all keys
	ok      bool
}

// Cost is what a request is charged in one budget.
type Cost struct {
	Budget string
	Units  int64
	// Varies says that Units are only the typical cost.
	Varies bool
	// OutputMargin is paid with Units that vary, for what the answer may add. A key pays at most a
	// marginDivisor-th of its amount for it, or one high guess would lock out a key with a small limit.
	OutputMargin int64
	// Done is the cost of work that has happened already, for [Hold.ChargeCompleted].
	Done int64
}

const marginDivisor = 10

// item is one key of one limit.
type item struct {
	*limit
	key              keylimit.Key
	text, chargeSpan span // of the tab's text, and of its claims
	descriptor       int  // that the key was read from
	plan             string
	cost             Cost
	team             bool        // the key is the name of a team, and so no secret
	free             bool        // the request is not charged in the budget of the limit
	refusal          cause.Cause // of a refusal that needs no count
	problem          string      // with cause.BadKey
}

type span struct{ from, to int }

var holdPool = sync.Pool{New: func() any { return new(Hold) }} //nolint:gochecknoglobals // keeps no state

// maxPooledText is the largest buffer that a pooled tab keeps.
const maxPooledText = 4 << 10

// Close ends the use of the tab. What it has paid stays paid.
func (t *Hold) Close() {
	if t == nil || cap(t.text) > maxPooledText {
		return
	}
	clear(t.items) // they have parts of the request
	*t = Hold{costs: t.costs[:0], items: t.items[:0], charges: t.charges[:0], text: t.text[:0]}
	holdPool.Put(t)
}

// Empty reports whether no limit applies.
func (t *Hold) Empty() bool { return t == nil || len(t.items) == 0 }

// Identity is the same for tabs with the same keys, and 0 without any.
func (t *Hold) Identity() (sum uint64) {
	for i := 0; t != nil && i < len(t.items); i++ {
		sum += t.items[i].key.ID
	}
	return sum
}

// Enforces reports whether a limit applies that takes its costs from a budget, and may refuse.
func (t *Hold) Enforces(budget string) bool {
	return slices.ContainsFunc(t.items, func(it item) bool { return it.CostOf == budget && !it.Shadow })
}

// AddCost notes a charge of the request, for the limits that count in its budget's unit. It must
// come before the keys.
func (t *Hold) AddCost(c Cost) { t.costs = append(t.costs, c) }

// add takes in a key, whose text is the end of the tab's. A key that is there already pays once.
func (t *Hold) add(it item, from int) {
	it.text, it.key = span{from, len(t.text)}, it.Hash(t.text[from:])
	if it.problem != "" {
		it.refusal = cause.BadKey
	}
	for i := len(t.items) - 1; i >= 0 && t.items[i].limit == it.limit; i-- {
		if have := &t.items[i]; have.key.ID == it.key.ID && have.plan == it.plan && have.refusal == it.refusal {
			have.cost.Units, t.text = max(have.cost.Units, it.cost.Units), t.text[:from]
			have.cost.Done = max(have.cost.Done, it.cost.Done)
			return
		}
	}
	t.items = append(t.items, it)
}

// itemOf returns an item without a key, for a request that counts as so many.
func (t *Hold) itemOf(l *limit, hits int64) item {
	if l.CostOf == "" {
		return item{limit: l, cost: Cost{Units: hits}}
	}
	it := item{limit: l, free: true}
	for _, c := range t.costs {
		if c.Budget == l.CostOf {
			it.cost, it.free = Cost{c.Budget, it.cost.Units + c.Units, it.cost.Varies || c.Varies, it.cost.OutputMargin + c.OutputMargin, it.cost.Done + c.Done}, false
		}
	}
	return it
}

// Pay makes all keys pay or none, and reports which. It may wait for other nodes, but not beyond ctx.
func (t *Hold) Pay(ctx context.Context) bool {
	if t.Empty() {
		return true
	}
	t.ok = true
	for i := range t.items {
		it := &t.items[i]
		t.addCharges(it)
		t.ok = t.ok && (it.refusal == cause.None || it.Shadow)
	}
	if !t.ok {
		for i := range t.charges {
			t.charges[i].OK, t.charges[i].Remaining = true, -1 // as those that Decide has not looked at
		}
	} else if t.ProbeOnly {
		t.ok = t.Probe(ctx, t.charges)
	} else if len(t.charges) > 0 {
		t.ok = t.Decide(ctx, t.charges)
	}
	if !t.ok && !t.WillRetry {
		t.report(false)
	}
	return t.ok
}

func (t *Hold) addCharges(it *item) {
	from := len(t.charges)
	if it.refusal == cause.None {
		var blocked bool
		if t.charges, blocked = it.AppendCharges(t.charges, it.key, it.plan, it.cost.Units); blocked {
			it.refusal = cause.Blocked
		}
	}
	if it.free {
		t.charges = t.charges[:from]
	}
	for i := from; i < len(t.charges) && it.cost.Varies; i++ {
		// A guess must not be too large for ever: the true cost may fit.
		c := &t.charges[i]
		c.Cost = min(c.Cost+min(it.cost.OutputMargin, c.Rule.Most()/marginDivisor), c.Rule.Most())
		c.Rule.Estimated = true
	}
	if it.outgoing {
		t.charges = keylimit.MergeCharges(t.charges, from)
	}
	it.chargeSpan = span{from, len(t.charges)}
}

// Finish follows a Pay that succeeded, when the budgets have decided. If they have refused, the
// keys get back what they paid.
func (t *Hold) Finish(admitted bool) {
	switch {
	case t.Empty():
	case admitted:
		t.report(true)
	case len(t.charges) > 0:
		t.Refund(t.charges)
	}
}

// Exhausted reports whether a key that has paid has nothing left of a day or month. Shorter
// windows renew while a request lasts, which its claims do not show.
func (t *Hold) Exhausted() bool {
	for i := 0; t != nil && !t.Shadow && i < len(t.items); i++ {
		it := &t.items[i]
		for k := it.chargeSpan.from; k < it.chargeSpan.to && it.cost.Varies && !it.Shadow; k++ {
			if c := &t.charges[k]; c.OK && c.Amount.Calendar != "" && c.Remaining == 0 {
				return true
			}
		}
	}
	return false
}

// Waive gives the keys of an admitted request back all that they have paid.
func (t *Hold) Waive() {
	if t != nil && len(t.charges) > 0 {
		t.Refund(t.charges)
	}
}

// report counts the limits that refuse, and the others only if the request is admitted.
func (t *Hold) report(admitted bool) {
	for i := range t.items {
		it, result := &t.items[i], keylimit.Refused
		switch why := t.refusalOf(it); {
		case why == cause.None && !admitted, it.outgoing && t.reported(i, why):
			continue
		case why == cause.None:
			result = keylimit.Admitted
		case it.Shadow || t.Shadow:
			result = keylimit.Shadowed
		case why == cause.Blocked:
			result = keylimit.Blocked
		case why == cause.NoMajority:
			result = keylimit.NoMajority
		case why == cause.TableFull:
			result = keylimit.TableFull
		}
		it.RecordPlan(it.plan)
		it.Report(result, it.key, t.text[it.text.from:it.text.to], it.team)
	}
}

// reported says whether the new version of a limit has reported the request already, for the item at an
// index that is of its outgoing version.
func (t *Hold) reported(at int, why cause.Cause) bool {
	return slices.ContainsFunc(t.items[:at], func(it item) bool {
		return it.Outgoing == t.items[at].Entry && (why == cause.None || t.refusalOf(&it) != cause.None)
	})
}

// refusalOf returns why an item refuses or would.
func (t *Hold) refusalOf(it *item) cause.Cause {
	for i := it.chargeSpan.from; i < it.chargeSpan.to; i++ {
		if c := &t.charges[i]; !c.OK {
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
	case c.Cause == wire.Unreachable:
		return cause.NoMajority
	case c.Cause == wire.Full:
		return cause.TableFull
	}
	return cause.KeyLimit
}

// ChargeCompleted follows Pay, and counts the work that is done. In shadow mode a key in debt takes no more,
// or nothing would bound its debt.
func (t *Hold) ChargeCompleted() {
	for i := 0; t != nil && i < len(t.items); i++ {
		it := &t.items[i]
		if why := t.refusalOf(it); it.cost.Done == 0 || why != cause.None && (it.Shadow || t.Shadow) {
			continue
		}
		for k := it.chargeSpan.from; k < it.chargeSpan.to; k++ {
			c := &t.charges[k]
			t.Counter.ChargeCompleted(c, it.cost.Done)
			c.Remaining -= min(max(c.Remaining, 0), it.cost.Done)
		}
	}
}

// Estimate raises what an admitted request pays in a budget's unit, but not beyond what the key has
// left. A debt is spread over later windows, and could not be taken back if the guess was too high.
func (t *Hold) Estimate(budget string, units int64) {
	t.correct(budget, func(c *keylimit.Charge) int64 { return min(units, c.Cost+max(c.Remaining, 0)) })
}

// Settle sets the true cost in a budget's unit. What the key does not have becomes a debt.
func (t *Hold) Settle(budget string, units int64) {
	t.correct(budget, func(*keylimit.Charge) int64 { return min(units, count.MaxLimit) })
}

func (t *Hold) correct(budget string, cost func(*keylimit.Charge) int64) {
	for i := 0; t != nil && i < len(t.charges); i++ {
		if c := &t.charges[i]; c.Entry.CostOf == budget && c.OK {
			before := c.Cost
			t.Correct(c, cost(c))
			c.Remaining = min(max(c.Remaining+before-c.Cost, 0), c.Rule.Most())
		}
	}
}
