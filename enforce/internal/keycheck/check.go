package keycheck

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Check collects the keys of one request, and tracks what was charged to their limits, so that the
// charges can be refunded or corrected. Its methods do nothing on a nil Check.
type Check struct {
	*compiled
	// Shadow is set if the frontend admits the request regardless of the result.
	Shadow bool
	// Provisional is set if Pay must leave the recording of a refusal to [Check.KeepRefusal].
	Provisional bool
	// HoldFor is the time after which the request's holds expire. It is 0 at a frontend that cannot
	// see the response. The request then takes no slot, and count_status counts it whatever its
	// status.
	HoldFor time.Duration
	// HoldEstimates makes estimated costs holds too, so that any node can settle them.
	HoldEstimates bool
	// ModelCall makes estimated costs holds of which only the booked part outlasts this process. The
	// frontend must then call Book until it calls Settle.
	ModelCall bool
	// PaidWork is for work at a model provider that has no hold of its own, such as a batch. Its
	// estimated costs must fit beside what model calls hold.
	PaidWork bool
	// Remote is set if the caller is another process, which may give up and retry; see [Check.Late].
	Remote bool
	// MayChallenge is set if the frontend can respond to a refusal with a challenge that clears the
	// client; see [Check.ClearanceHelps]. The request is then also refused while its class is saturated,
	// if a clearance would give it a higher class. Set it before adding keys.
	MayChallenge bool
	// Until is the time from which Pay decides without the keys' owners, or zero. Only a timeout that the
	// operator has chosen may set it, and never a client's.
	Until time.Time
	// Counted is set once the request is counted as a match of its limits, by this check or by another.
	Counted bool

	attempt     Attempt              // of the latest Pay
	waits       keylimit.WaitContext // a field, so that Until costs no allocation
	costs       []Cost
	items       []item
	charges     []keylimit.Charge
	text        []byte // the concatenated text of all keys
	began       int64  // when Pay was called, if Remote is set
	ok          bool
	hungUp      bool // the caller has canceled the refused Pay, so no owner is to blame
	calls       int  // the number of calls that AddCall has added
	inClass     bool // some limit has classes
	cleared     bool // the request is in a class, and has a clearance
	mayHold     bool // some limit has concurrent or count_status
	noPreflight bool // the method is known, and is not OPTIONS
	reserves    bool // some estimate of a model call is a hold

	// KeepRefusal sets these to ClassWait and queuesFor of the request without its clearance.
	unclearedWait   time.Duration
	unclearedQueues []uint64
}

// Cost is what a request is charged in one budget.
type Cost struct {
	Budget string
	Units  int64
	// Varies is set if Units is only an estimate.
	Varies bool
	// OutputMargin is charged on top of estimated Units, to cover the cost of the response. It is
	// capped at 1/marginDivisor of the key's limit, or a single high estimate would use up a small
	// limit.
	OutputMargin int64
	// Done is the cost of work that is already complete. See [Check.ChargeCompleted].
	Done int64
}

const marginDivisor = 10

// item is one key of one limit.
type item struct {
	*limit
	key              keylimit.Key
	text, chargeSpan span // index ranges in Check.text and Check.charges
	number           int  // the index of the call or the Envoy descriptor that the key came from
	plan             string
	cost             Cost
	class            int  // the index in the limit's classes, if it has any
	avoidable        bool // with a clearance, the limit would not apply
	clearable        bool // it is avoidable, or the class would be higher
	team             bool // the key is a team name, and therefore not a secret
	listed           bool // an operator has listed the key, and it is not a secret
	// The limit takes its costs from a budget (cost_of), and this request is not charged to that
	// budget.
	free    bool
	refusal cause.Cause // set if the request is refused without consulting a count
	problem string      // the explanation for cause.BadKey
}

type span struct{ from, to int }

var checkPool = sync.Pool{New: func() any { return new(Check) }} //nolint:gochecknoglobals // keeps no state

// maxPooledText is the largest text buffer that a pooled check retains.
const maxPooledText = 4 << 10

// Close releases the check. It does not refund anything.
func (h *Check) Close() {
	h.KeepEstimates()
	if h == nil || cap(h.text) > maxPooledText {
		return
	}
	clear(h.items) // the items reference the request's memory
	*h = Check{costs: h.costs[:0], items: h.items[:0], charges: h.charges[:0], text: h.text[:0]}
	checkPool.Put(h)
}

// Empty reports whether no limit applies.
func (h *Check) Empty() bool { return h == nil || len(h.items) == 0 }

// Identity returns a value that is equal for checks with the same keys and classes, and 0 for a check without
// keys.
func (h *Check) Identity() (sum uint64) {
	for i := 0; h != nil && i < len(h.items); i++ {
		sum += h.items[i].key.ID + uint64(h.items[i].class)
	}
	return sum
}

// Domain returns the request's key in the first limit per host that is enforced, or 0. name is nil unless
// an operator has listed it, and is valid until Close.
func (h *Check) Domain() (id uint64, name []byte) {
	for i := 0; h != nil && i < len(h.items); i++ {
		if it := &h.items[i]; it.PerHost() && !it.Shadow {
			if it.listed {
				name = h.text[it.text.from:it.text.to]
			}
			return it.key.ID, name
		}
	}
	return 0, nil
}

// Enforces reports whether the check has a limit that takes its costs from the named budget and is
// not in shadow mode.
func (h *Check) Enforces(budget string) bool {
	return slices.ContainsFunc(h.items, func(it item) bool { return it.CostOf == budget && !it.Shadow })
}

// AddCost records the request's cost in a budget, for the limits whose cost_of names that budget.
// Call it before adding keys.
func (h *Check) AddCost(c Cost) { h.costs = append(h.costs, c) }

// add adds an item whose key is h.text[from:]. A duplicate key is charged only once, at the higher
// cost.
func (h *Check) add(it item, from int) {
	h.identify(&it, from)
	if it.problem != "" {
		it.refusal = cause.BadKey
	}
	for i := len(h.items) - 1; i >= 0 && h.items[i].limit == it.limit; i-- {
		if have := &h.items[i]; have.key.ID == it.key.ID && have.plan == it.plan && have.refusal == it.refusal {
			have.cost.Units = max(have.cost.Units, it.cost.Units)
			h.text = h.text[:from]
			have.cost.Done, have.class = max(have.cost.Done, it.cost.Done), max(have.class, it.class)
			return
		}
	}
	h.items = append(h.items, it)
}

// identify sets the key of an item from h.text[from:]. For a host that is counted under another name,
// such as a wildcard, that name replaces the text.
func (h *Check) identify(it *item, from int) {
	if it.Resolves {
		var name []byte
		it.key, name, it.listed = it.Resolve(h.text[from:])
		h.text = append(h.text[:from], name...)
	} else {
		it.key = it.Hash(h.text[from:])
	}
	it.text = span{from, len(h.text)}
}

// itemOf returns an item with its cost set but without a key. hits is the cost for a limit that
// counts requests.
func (h *Check) itemOf(l *limit, hits int64) item {
	if l.CostOf == "" {
		return item{limit: l, cost: Cost{Units: hits}}
	}
	it := item{limit: l, free: true}
	for _, c := range h.costs {
		if c.Budget == l.CostOf {
			it.cost, it.free = Cost{c.Budget, it.cost.Units + c.Units, it.cost.Varies || c.Varies, it.cost.OutputMargin + c.OutputMargin, it.cost.Done + c.Done}, false
		}
	}
	return it
}

// Pay charges either all keys or none, and reports whether the request is admitted. It may wait for
// other nodes, and refuses the request if ctx ends first. A refused Pay may be repeated.
func (h *Check) Pay(ctx context.Context, attempt Attempt) bool {
	if h == nil {
		return true
	}
	h.attempt = attempt
	if h.Empty() {
		return true
	}
	h.countMatches()
	h.ok, h.charges = true, h.charges[:0]
	if h.Remote {
		h.began = h.Now()
	}
	for i := range h.items {
		it := &h.items[i]
		h.addCharges(it)
		h.ok = h.ok && (it.refusal == cause.None || it.Shadow)
		needsOwner := it.direct || h.reserves || h.PaidWork
		if needsOwner && h.holdsForRequest() {
			// Only the key's owner knows its holds and its ban, so a client must not be able to end
			// the wait for the owner. The counter bounds that wait.
			ctx = context.WithoutCancel(ctx)
		}
	}
	if !h.Until.IsZero() {
		h.waits = keylimit.WaitContext{Context: ctx, Until: h.Until}
		ctx = &h.waits
	}
	if h.ok {
		h.ok = h.decide(ctx)
	} else {
		for i := range h.charges {
			h.charges[i].OK, h.charges[i].Remaining = true, -1 // the "unknown" verdict, which Decide also gives to charges that it skips
		}
	}
	h.hungUp = !h.ok && h.lacksResponse() && errors.Is(ctx.Err(), context.Canceled)
	h.recordAttempt(h.ok)
	if !h.ok && !h.Provisional {
		h.reportFinalRefusal()
	}
	return h.ok
}

// holdsForRequest reports whether h checks a request that can take holds, and not calls from AddCall.
// Calls are excluded because their caller may end the wait for the owner, as the Go library's Decide promises.
func (h *Check) holdsForRequest() bool { return h.HoldFor > 0 && h.calls == 0 }

// decide sets the verdicts of the charges.
func (h *Check) decide(ctx context.Context) (ok bool) {
	switch {
	case h.attempt.Kind == Probe:
		return h.Probe(ctx, h.charges)
	case h.keepsOrder() && h.yields(ctx):
		return false
	case h.inClass:
		return h.DecideClasses(ctx, h.charges)
	}
	return len(h.charges) == 0 || h.Decide(ctx, h.charges)
}

func (h *Check) lacksResponse() bool {
	return slices.ContainsFunc(h.charges, func(c keylimit.Charge) bool { return !c.OK && c.Cause == wire.Unreachable })
}

func (h *Check) reportFinalRefusal() {
	if !h.WillWait() {
		h.report(false)
	}
}

// ReportQueued counts a request that enters the wait queue, at each limit that has refused it.
func (h *Check) ReportQueued() {
	for i := 0; h != nil && i < len(h.items); i++ {
		it := &h.items[i]
		why := h.refusalOf(it)
		counted := it.outgoing && h.reported(i, why)
		if why != cause.None && !it.Shadow && !counted {
			it.ReportQueued()
		}
	}
}

func (h *Check) addCharges(it *item) {
	from := len(h.charges)
	if it.refusal == cause.None {
		var blocked bool
		if h.charges, blocked = it.AppendCharges(h.charges, it.key, it.plan, it.cost.Units); blocked {
			it.refusal = cause.Blocked
		}
	}
	if it.classes != nil {
		h.inClass = true
		it.SetClass(h.charges[from:], it.class, h.intentOf(it))
	}
	if it.free {
		h.dropCharges(from, func(c keylimit.Charge) bool { return !c.IsSlot() })
	}
	for i := from; i < len(h.charges) && it.cost.Varies && !h.charges[i].IsSlot(); i++ { // a slot comes last
		// Cap the estimate at the limit. A larger estimate would never be admitted, although the
		// actual cost may fit.
		c := &h.charges[i]
		c.Cost = min(c.Cost+min(it.cost.OutputMargin, c.Rule.Capacity()/marginDivisor), c.Rule.Capacity())
		c.Rule.Estimated = true
	}
	if it.Concurrent > 0 || h.holdsAmounts(it) {
		h.prepareHolds(it, from)
	}
	atModelProvider := h.ModelCall || h.PaidWork
	if atModelProvider && it.cost.Varies {
		h.reserve(it, from)
	}
	if it.outgoing {
		h.mergeCharges(it, from)
	}
	it.chargeSpan = span{from, len(h.charges)}
}

// dropCharges removes some of the charges from the index from on.
func (h *Check) dropCharges(from int, drop func(keylimit.Charge) bool) {
	h.charges = h.charges[:from+len(slices.DeleteFunc(h.charges[from:], drop))]
}

// mergeCharges merges the charges of a limit's old version, which begin at the index from, into
// those of its new version.
func (h *Check) mergeCharges(it *item, from int) {
	first := 0
	if h.calls > 0 { // an earlier call with the same key pays separately
		first = h.firstItemOf(it.number).chargeSpan.from
	}
	h.charges = h.charges[:first+len(keylimit.MergeCharges(h.charges[first:], from-first))]
}

// Finish completes a successful Pay after the budgets have decided. If they refused the request, it
// refunds the keys.
func (h *Check) Finish(admitted bool) {
	switch {
	case h.Empty():
	case admitted:
		h.report(true)
	case len(h.charges) > 0:
		h.Refund(h.charges)
		h.recordAttempt(false)
	}
}

// Late reports whether Pay has admitted a remote caller's request so late that the caller may have
// given up. If it has, the frontend refunds the check with Finish(false).
func (h *Check) Late() bool { return !h.Empty() && h.Remote && h.ok && h.Counter.Late(h.began) }

// Exhausted reports whether a key with a variable cost has used up its daily or monthly limit.
// Shorter windows are ignored, because they may renew while the request runs, and the check's copy
// of the remaining units would then be outdated.
func (h *Check) Exhausted() bool {
	for i := 0; h != nil && !h.Shadow && i < len(h.items); i++ {
		it := &h.items[i]
		for k := it.chargeSpan.from; k < it.chargeSpan.to && it.cost.Varies && !it.Shadow; k++ {
			if c := &h.charges[k]; c.OK && c.Amount.Calendar != "" && c.Remaining == 0 {
				return true
			}
		}
	}
	return false
}

// Waive refunds the charges of an admitted request, except for its holds, which are settled as usual.
func (h *Check) Waive() {
	for i := 0; h != nil && i < len(h.charges); i++ {
		if !lastsUntilSettled(&h.charges[i]) {
			h.Refund(h.charges[i : i+1])
		}
	}
}

// Unbill is Waive for a request that no backend has received. It refunds only the amounts of an hour
// or more. The shorter ones stay charged, so that they limit a flood at a dead backend.
func (h *Check) Unbill() {
	for i := 0; h != nil && i < len(h.charges); i++ {
		if c := &h.charges[i]; c.Rule.Period >= count.PersistentPeriod && !lastsUntilSettled(c) {
			h.Refund(h.charges[i : i+1])
		}
	}
}

// report updates the metrics of the limits that refused the request. It updates those of the other
// limits only if the request was admitted.
func (h *Check) report(admitted bool) {
	for i := range h.items {
		it, result := &h.items[i], keylimit.Refused
		switch why := h.refusalOf(it); {
		case why == cause.None && !admitted, it.outgoing && h.reported(i, why):
			continue
		case why == cause.None:
			result = keylimit.Admitted
		case it.Shadow || h.Shadow:
			result = keylimit.Shadowed
		case why == cause.Blocked:
			result = keylimit.Blocked
		case (why == cause.NoMajority || why == cause.NoOwner) && !h.hungUp:
			result = keylimit.NoMajority
		case why == cause.TableFull:
			result = keylimit.TableFull
		}
		if it.classes != nil || result != keylimit.Admitted {
			it.ReportClass(result, it.key, it.class)
		}
		h.countEmptyKey(it, result)
		it.RecordPlan(it.plan)
		it.Report(result, it.key, h.text[it.text.from:it.text.to], it.team || it.listed)
	}
}

// reported reports whether the metrics already include the request for the new version of a limit,
// while a configuration change is pending and both versions are checked. at is the index of the
// item for the old version.
func (h *Check) reported(at int, why cause.Cause) bool {
	return slices.ContainsFunc(h.items[:at], func(it item) bool {
		return it.Outgoing == h.items[at].Entry && (why == cause.None || h.refusalOf(&it) != cause.None)
	})
}

// refusalOf returns the cause for which an item refuses the request, even in shadow mode, or
// cause.None.
func (h *Check) refusalOf(it *item) cause.Cause {
	for i := it.chargeSpan.from; i < it.chargeSpan.to; i++ {
		if c := &h.charges[i]; !c.OK {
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

// ChargeCompleted counts the work that is already complete (Cost.Done). Call it after Pay. In
// shadow mode it skips a key that is over its limit, whose debt would otherwise grow without bound.
func (h *Check) ChargeCompleted() {
	for i := 0; h != nil && i < len(h.items); i++ {
		it := &h.items[i]
		if it.cost.Done == 0 {
			continue
		}
		inShadow := it.Shadow || h.Shadow
		if inShadow && h.refusalOf(it) != cause.None {
			continue
		}
		for k := it.chargeSpan.from; k < it.chargeSpan.to; k++ {
			c := &h.charges[k]
			h.Counter.ChargeCompleted(c, it.cost.Done)
			c.Remaining -= min(max(c.Remaining, 0), it.cost.Done)
		}
	}
}

// Estimate updates the estimated cost of an admitted request, for the limits that take their costs
// from the named budget. It caps the cost at the key's remaining units. An excess would be carried
// into later windows, from which it could not be refunded if the estimate was too high.
func (h *Check) Estimate(budget string, units int64) {
	h.correct(budget, func(c *keylimit.Charge) {
		estimate := withinLimit(c, units)
		if c.Reserved() {
			c.Cost = estimate
		} else {
			h.Correct(c, estimate)
		}
	})
}

// Settle sets the actual cost of a request, for the limits that take their costs from the named
// budget. Any excess over the key's remaining units is carried into later windows as a debt.
func (h *Check) Settle(budget string, units int64) {
	h.correct(budget, func(c *keylimit.Charge) { h.Correct(c, units) })
}

func (h *Check) correct(budget string, setCost func(*keylimit.Charge)) {
	for i := 0; h != nil && i < len(h.charges); i++ {
		if c := &h.charges[i]; c.Entry.CostOf == budget && c.OK && !c.IsSlot() {
			before := c.Cost
			setCost(c)
			c.Remaining = min(max(c.Remaining+before-c.Cost, 0), c.Rule.Capacity())
		}
	}
}
