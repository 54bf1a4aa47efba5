package replication

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file decides requests for a token bucket that classes share. count/class.go has the rule for
// lending.
//
// Only the key's owner admits such a request: nothing is leased, and nothing is admitted
// optimistically, because hundreds of nodes that each admit one request would exceed a small limit
// several times. A requester keeps one remoteKey for each class, under the ID of the class's reserve
// bucket, so that a flooded class does not delay the others. Refunds and checks use the ID of the
// key's bucket, and know no classes.

// A class is overloaded for two to three seconds after it was refused. That outlasts recheckAfter,
// within which a flooded node reports its next refusal. The state is a small token bucket that each
// refusal empties, so it is replicated and expires like any other count.
func overloadRule() *count.Rule {
	return &count.Rule{Kind: count.Bucket, Limit: 1, Burst: 3, Period: time.Second}
}

// TakeClass is Take for a request in a class. If it is undecided, the caller must call WaitClass.
func (c *Core) TakeClass(now int64, r *Request, class *count.Class) (v Verdict, decided bool) {
	if v, refused := c.RefuseClass(now, r, class); refused {
		return v, true
	}
	if to, substitute := c.cluster.route(r.ID); to == c.cluster.self {
		return c.owner.takeClass(r, class, r.Cost, substitute), true
	}
	// Ask the owner even during a flood of new keys: an entry without space in the cache lasts only
	// while requests wait for it.
	return v, false
}

// RefuseClass returns the verdict of TakeClass if that is a refusal which needs no other node. It
// takes no tokens.
func (c *Core) RefuseClass(now int64, r *Request, class *count.Class) (v Verdict, refused bool) {
	c.cluster.now = now
	if r.Cost > class.Capacity(&r.Rule) {
		return Verdict{Cause: wire.TooLarge}, true
	}
	if len(c.cluster.members) == 0 {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	if to, substitute := c.cluster.route(r.ID); to == c.cluster.self {
		v = c.owner.takeClass(r, class, 0, substitute)
		return v, !v.OK
	}
	return c.requester.refuseClass(r, class)
}

// WaitClass is Wait for a request in a class. To time it out, pass class.Toggle(r.ID) to Timeout.
func (c *Core) WaitClass(now int64, r *Request, class *count.Class, w *Waiter) {
	c.cluster.now = now
	w.cost, w.since, w.probe = r.Cost, now, false
	own := Request{class.Toggle(r.ID), r.Rule, r.Cost}
	rk := c.requester.remoteKeyFor(c.requester.keys[own.ID], &own)
	rk.class, rk.usedAt = class, now
	c.requester.wait(&own, w)
}

// AbandonClass refuses a waiting request of a class whose client has left. Timeout could admit it, and
// clients that leave on purpose would then spend tokens that the owner has not granted.
func (c *Core) AbandonClass(now int64, id uint64, w *Waiter) {
	c.cluster.now = now
	if c.requester.removeWaiter(id, w) != nil {
		w.Done(Verdict{Retry: time.Millisecond})
	}
}

// decideClassLocally is decideLocally for a class. A flood makes all nodes time out together, so each
// admits only its part. A refusal is not reported, because it shows no overload.
func (rq *requester) decideClassLocally(rk *remoteKey, cost int64) Verdict {
	if rq.refreshEstimate(rk).spendOptimistically(cost, max(1, rq.serving)) {
		return rk.admitOnDebt(rq.now)
	}
	return Verdict{Retry: time.Second}
}

// refuseClass refuses a request from the owner's last response, or because the requests that are
// already waiting will take every token that the key can have. Without the second rule, most of a
// flood would wait for a distant owner, and use up the node's requests in flight.
func (rq *requester) refuseClass(r *Request, class *count.Class) (v Verdict, refused bool) {
	rk := rq.keys[class.Toggle(r.ID)]
	if rk == nil || rk.rule.Limit != r.Rule.Limit || rk.rule.Burst != r.Rule.Burst {
		return v, false
	}
	//mutant:class-waits-bounded set false at 2
	if rk.refuses(rq.now, r.Cost) && rq.now-rk.respondedAt <= recheckAfter || int64(len(rk.waiters)) > rq.mostTokens(rk) {
		rq.stats.FromRefusal++
		rk.usedAt = rq.now
		return rk.refuse(rq.now, wire.Spent), true
	}
	return v, false
}

// mostTokens returns an upper bound on the tokens that the waiting requests of a class can get.
func (rq *requester) mostTokens(rk *remoteKey) int64 {
	refill := func(ns int64) int64 { return wide.MulDiv(ns, rk.rule.Limit, int64(rk.rule.Period), count.MaxLimit) + 1 }
	var rtt int64
	if to := rk.request.to; to != nil {
		rtt = to.link.RTT()
	}
	stored := rk.rule.Burst
	if rk.respondedAt != 0 {
		stored = min(stored, rk.remaining+refill(rq.now-rk.respondedAt))
	}
	return stored + refill(2*rtt) // the response to the request in flight, and to the next one
}

// sendTokenRequest sends a token request in the form that its receiver knows.
func (c *cluster) sendTokenRequest(to *peer, a wire.TokenRequest) {
	if a.Class.Number != 0 && to != c.self && to.features&wire.TakesClasses == 0 {
		a.Rule, a.Class = a.Class.Alone(a.Rule), count.Class{}
	}
	a.Code(c.begin(a.Kind()))
	c.enqueue(to)
}

// classView is what one class of a key may take.
type classView struct {
	id    uint64 // of the key's bucket
	rule  *count.Rule
	class *count.Class

	available  int64
	reserved   int64         // the whole tokens in the class's reserve bucket
	retry      time.Duration // the time until a request of the given cost may pass
	reset      time.Duration
	overloaded bool
}

func (o *owner) viewClass(id uint64, r *count.Rule, class *count.Class, cost int64) classView {
	v := classView{id: id, rule: r, class: class}
	var k, reserve count.Key
	k.Open(o.counts, o.now, class.OverloadID(id), overloadRule())
	v.overloaded = k.Started()
	o.open(&k, id, r)
	//mutant:class-leaves-reserve set 0*#
	floor := class.Floor(&k, v.overloaded)
	v.available, v.retry, v.reset = max(0, k.Remaining-floor), k.WaitFor(floor+cost), k.Reset()
	if class.Reserve > 0 {
		rule, perToken := class.ReserveRule(*r)
		o.open(&reserve, class.Toggle(id), &rule)
		v.reserved = max(0, reserve.Remaining/perToken)
		v.available = max(v.available, min(v.reserved, k.Remaining))
		v.retry = min(v.retry, max(k.WaitFor(cost), reserve.WaitFor(min(cost, r.Burst)*perToken)))
	}
	return v
}

// chargeClass counts n tokens in the key's bucket, and as many of them as it holds in the class's
// reserve bucket.
func (o *owner) chargeClass(v *classView, n int64, substitute bool) {
	if n == 0 {
		return
	}
	var k count.Key
	o.open(&k, v.id, v.rule)
	o.charge(&k, n, substitute, 0)
	if reserved := min(n, v.reserved); reserved > 0 {
		rule, perToken := v.class.ReserveRule(*v.rule)
		o.open(&k, v.class.Toggle(v.id), &rule)
		o.charge(&k, reserved*perToken, substitute, 0)
	}
}

func (o *owner) markOverloaded(id uint64, class *count.Class) {
	var k count.Key
	if k.Open(o.counts, o.now, class.OverloadID(id), overloadRule()); k.Remaining > 0 {
		k.Take(k.Remaining, count.TakeOptions{})
	}
}

// takeClass decides a local request for a key that this node owns, and charges n tokens if it passes.
func (o *owner) takeClass(r *Request, class *count.Class, n int64, substitute bool) Verdict {
	need := max(r.Cost, 1)
	v := o.viewClass(r.ID, &r.Rule, class, need)
	if need > v.available {
		o.markOverloaded(r.ID, class)
		o.stats.AtOwner++
		return Verdict{Remaining: v.available, Reset: v.reset, Retry: max(v.retry, time.Millisecond)}
	}
	if n > 0 {
		o.chargeClass(&v, n, substitute)
		o.stats.AtOwner++
	}
	return Verdict{OK: true, Overloaded: v.overloaded, Remaining: v.available - n, Reset: v.reset + r.Rule.RefillTime(n)}
}

// grantClass responds to a token request for a class.
func (o *owner) grantClass(a *pendingRequest) {
	id, minimum := a.Class.Toggle(a.ID), max(a.Minimum, 1)
	if a.Refused {
		o.markOverloaded(id, &a.Class)
	}
	if a.Debt > 0 {
		o.chargeClass(new(o.viewClass(id, &a.Rule, &a.Class, 1)), a.Debt, a.Forwarded)
	}
	before := o.viewClass(id, &a.Rule, &a.Class, minimum)
	var n int64
	if before.available >= minimum {
		n = min(a.Need, before.available)
	}
	o.chargeClass(&before, n, a.Forwarded)
	if n < a.Need {
		o.markOverloaded(id, &a.Class)
	}
	after := o.viewClass(id, &a.Rule, &a.Class, max(before.available-n+1, minimum))
	o.respond(a, &wire.TokenResponse{
		Tokens: n, Remaining: after.available, ValidFor: time.Duration(requestTimeout),
		Reset: after.reset, Retry: after.retry, Overloaded: after.overloaded,
	})
}
