package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file is the owner's part for a token bucket that classes share.
//
// Such a bucket is not leased. A page's requests come in waves over a few seconds, and tokens that were
// held for so long would be missing at other nodes. The owner grants credit instead: a node may admit
// that many requests optimistically, and reports them as a debt. Credit takes no tokens, so it needs no
// return and no recall.

// creditFor is how long a node may use its credit. It covers the waves of a page.
const creditFor = int64(2500 * time.Millisecond)

// credit is the owner's record of the credit of one node in one class.
type credit struct {
	to            *peer
	tokens, until int64
}

// classView is what one class of a key may take.
type classView struct {
	id     uint64 // of the key's bucket
	rule   *count.Rule
	class  *count.Class
	closed bool // this side has no part of the key

	available  int64
	reserved   int64         // the whole tokens in the class's reserve bucket
	retry      time.Duration // the time until a request of the given cost may pass
	reset      time.Duration
	overloaded bool
}

// openIn opens the key's bucket or the class's reserve bucket.
func (o *owner) openIn(v *classView, k *count.Key, id uint64, r *count.Rule) {
	k.Open(o.counts, o.now, id, r)
	if v.closed {
		k.Close()
	}
}

func (o *owner) viewClass(id uint64, r *count.Rule, class *count.Class, cost int64) classView {
	hasTokens := true
	if r.Conserved() { // before the reserve is derived, which must hold a token too
		r, hasTokens = divide(r, o.sideOf(id, r), true)
	}
	v := classView{id: id, rule: r, class: class, closed: !hasTokens, overloaded: o.overloaded(class.Toggle(id))}
	var k, reserve count.Key
	o.openIn(&v, &k, id, r)
	//mutant:class-leaves-reserve set 0*#
	floor := class.Floor(&k, v.overloaded)
	v.available = max(0, k.Remaining-floor)
	v.retry = k.WaitFor(floor + cost)
	v.reset = k.Reset()
	if class.Reserve == 0 {
		return v
	}
	rule, perToken := class.ReserveRule(*r)
	o.openIn(&v, &reserve, class.Toggle(id), &rule)
	v.reserved = max(0, reserve.Remaining/perToken)
	usable, wait := v.reserved, reserve.WaitFor(min(cost, r.Burst)*perToken)
	//mutant:class-repays/alone set true
	if !o.overdrawn(id) { // otherwise another class's debt would block this reserve
		usable, wait = min(usable, k.Remaining), max(wait, k.WaitFor(cost))
	}
	v.available, v.retry = max(v.available, usable), min(v.retry, wait)
	return v
}

// chargeClass counts n tokens in the key's bucket, and as many of them as it holds in the class's
// reserve bucket. The part of a debt that the class did not have is counted in both.
func (o *owner) chargeClass(v *classView, n int64, substitute bool) {
	if n == 0 {
		return
	}
	var k count.Key
	o.openIn(v, &k, v.id, v.rule)
	o.count(&k, n, substitute, 0)
	excess := max(0, n-v.available)
	if excess > 0 || k.Remaining < 0 {
		o.markOverdrawn(v.id, k.Reset())
	}
	if reserved := min(n, v.reserved+excess); reserved > 0 && v.class.Reserve > 0 {
		rule, perToken := v.class.ReserveRule(*v.rule)
		o.openIn(v, &k, v.class.Toggle(v.id), &rule)
		o.count(&k, min(reserved, count.MaxLimit/perToken)*perToken, substitute, 0)
	}
}

// chargeDebt counts the requests that a node has admitted optimistically. A class that did not have
// the tokens is overloaded until it has repaid them, so that no node admits on debt again before.
func (o *owner) chargeDebt(id uint64, a *pendingRequest) {
	v := o.viewClass(id, &a.Rule, &a.Class, 1)
	o.chargeClass(&v, a.Debt, a.Forwarded)
	if a.Debt > v.available {
		o.markOverloaded(a.ID, 0)
		//mutant:class-repays drop
		o.markOverloaded(a.ID, o.viewClass(id, &a.Rule, &a.Class, 1).retry)
	}
}

// takeClass decides a local request for a key that this node owns, and charges n tokens if it passes.
func (o *owner) takeClass(r *Request, class *count.Class, n int64, substitute bool) Verdict {
	need := max(r.Cost, 1)
	v := o.viewClass(r.ID, &r.Rule, class, need)
	if need > v.available {
		o.markOverloaded(class.Toggle(r.ID), 0)
		o.stats.AtOwner++
		return Verdict{Remaining: v.available, Reset: v.reset, Retry: max(v.retry, time.Millisecond)}
	}
	if n > 0 {
		o.chargeClass(&v, n, substitute)
		o.stats.AtOwner++
	}
	return Verdict{OK: true, Remaining: v.available - n, Reset: v.reset + r.Rule.RefillTime(n)}
}

// grantClass responds to a token request for a class.
func (o *owner) grantClass(a *pendingRequest) {
	id, minimum := a.Class.Toggle(a.ID), max(a.Minimum, 1)
	if a.Refused {
		o.markOverloaded(a.ID, 0)
	}
	if a.Debt > 0 {
		o.chargeDebt(id, a)
	}
	before := o.viewClass(id, &a.Rule, &a.Class, minimum)
	var n int64
	if before.available >= minimum {
		n = min(a.Need, before.available)
	}
	o.chargeClass(&before, n, a.Forwarded)
	if n < a.Need {
		o.markOverloaded(a.ID, 0)
	}
	after := o.viewClass(id, &a.Rule, &a.Class, max(before.available-n+1, minimum))
	o.sendStateBeforeResponse(a, &after)
	o.respond(a, &wire.TokenResponse{
		Tokens: n, Remaining: after.available, ValidFor: time.Duration(requestTimeout),
		Reset: after.reset, Retry: after.retry,
	})
}

// handleRefusals ignores a report that has reached another node than the owner. Passing it on could
// form a loop, and the sender reports again within a second.
func (o *owner) handleRefusals(in *wire.Refusals) {
	if to, _ := o.route(in.ID); to == o.self {
		o.countRefusals(in.ID, in.Weight)
	}
}

// sendStateBeforeResponse grants credit in calm, and otherwise repeats the last announcement, which the
// requester may have missed.
func (o *owner) sendStateBeforeResponse(a *pendingRequest, v *classView) {
	state := o.describeState(a.ID)
	if a.Spare > 0 && !v.overloaded {
		state.HasCredit, state.Credit = true, o.grantCredit(a, v)
	}
	if state.HasCredit || v.overloaded {
		state.Code(o.begin(wire.KindClassState))
		o.enqueue(a.from)
	}
}

// grantCredit replaces a node's credit. All credits of a class add up to less than the key's burst.
// A node gets three quarters of what the others leave, so that a lone visitor can use nearly all that
// the class has, and the next one still gets some.
func (o *owner) grantCredit(a *pendingRequest, v *classView) int64 {
	s := o.classStates.open(a.ID, maxClassStates/2) // the rest is for overloads
	if s == nil {
		return 0
	}
	s.credits = slices.DeleteFunc(s.credits, func(c credit) bool { return c.to == a.from || o.now >= c.until })
	free := v.rule.Burst
	for _, c := range s.credits {
		//mutant:class-credit/bounded drop
		free -= c.tokens
	}
	//mutant:class-credit set 0*#
	tokens := max(0, min(v.available, free*3/4))
	if tokens > 0 {
		s.credits = append(s.credits, credit{a.from, tokens, o.now + creditFor + a.from.link.RTT()})
	}
	return tokens
}
