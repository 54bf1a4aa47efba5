package replication

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file decides a node's requests for a token bucket that classes share. count/class.go has the
// rule for lending, class_owner.go the owner's part, and class_states.go the states of a class.
//
// While a class is calm, a node that is far from the owner admits its requests optimistically, as for
// any other key. Once the class is overloaded, only the owner admits them, because hundreds of nodes
// that each admit one request would exceed a small limit several times.
//
// A requester keeps one remoteKey for each class, under the ID of the class's reserve bucket, so that a
// flooded class does not delay the others. Refunds and checks use the ID of the key's bucket, and know
// no classes.

const (
	// A response is late once it has taken lateSlack more than the shortest round trip to the owner. A
	// queue that stays full raises that round trip, so none counts for more than slowestRoundTrip.
	lateSlack        = int64(50 * time.Millisecond)
	slowestRoundTrip = int64(300 * time.Millisecond)
)

// Intent says what the frontend will do with a request of a class if it is refused.
type Intent struct {
	// Yields is set if the client would be challenged. The request is then refused while its class is
	// saturated or flooded, even if a token is free.
	Yields bool
	// MayQueue is set if the request will wait for a token, should the verdict have Queues set. Queued
	// is also set if it has been waiting already.
	MayQueue, Queued bool
	// Behind is the number of requests that are queued behind this one. The node fetches their tokens
	// too, or a queue would advance by only one request in each round trip.
	Behind uint16
}

// needs returns the tokens to fetch for a waiting request, and for those that are queued behind it.
func (w *Waiter) needs() int64 {
	if w.intent.Behind == 0 {
		return w.cost
	}
	return wide.MulDiv(w.cost, 1+int64(w.intent.Behind), 1, count.MaxLimit)
}

// TakeClass is Take for a request in a class. If it is undecided, the caller must call WaitClass.
func (c *Core) TakeClass(now int64, r *Request, class *count.Class, intent Intent) (v Verdict, decided bool) {
	if v, refused := c.RefuseClass(now, r, class, intent); refused {
		return v, true
	}
	to, substitute := c.cluster.routeFor(r.ID, &r.Rule)
	if to == c.cluster.self {
		return c.owner.takeClass(r, class, r.Cost, substitute), true
	}
	return c.requester.takeClass(&Request{class.Toggle(r.ID), r.Rule, r.Cost}, class, to)
}

// RefuseClass returns the verdict of TakeClass if that is a refusal which needs no other node. It
// takes no tokens.
func (c *Core) RefuseClass(now int64, r *Request, class *count.Class, intent Intent) (v Verdict, refused bool) {
	c.cluster.now = now
	if r.Cost > class.Capacity(&r.Rule) {
		return Verdict{Cause: wire.TooLarge}, true
	}
	if c.cluster.cannotCountClass(&r.Rule) {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	id := class.Toggle(r.ID)
	if c.cluster.challenges(id, intent) {
		return Verdict{Retry: time.Second}, true
	}
	if to, substitute := c.cluster.routeFor(r.ID, &r.Rule); to == c.cluster.self {
		v = c.owner.takeClass(r, class, 0, substitute)
		refused = !v.OK
	} else {
		v, refused = c.requester.refuseClass(r, class, to)
	}
	if refused {
		v.Queues = c.requester.recordRefusal(id, intent)
	}
	return v, refused
}

// WaitClass is Wait for a request in a class. To time it out, pass class.Toggle(r.ID) to Timeout.
func (c *Core) WaitClass(now int64, r *Request, class *count.Class, intent Intent, w *Waiter) {
	c.cluster.now = now
	w.cost = r.Cost
	w.since = now
	w.probe = false
	w.intent = intent
	own := Request{class.Toggle(r.ID), r.Rule, r.Cost}
	c.requester.classKey(&own, class)
	c.requester.wait(&own, w)
}

// CancelDebt refunds up to n units of a class that this node has admitted and not yet reported, and
// returns how many. id is that of Timeout. Correct would send the refund ahead of the debt, and a full
// bucket would drop it.
func (c *Core) CancelDebt(id uint64, n int64) (cancelled int64) {
	if rk := c.requester.keys[id]; rk != nil {
		cancelled = rk.cancelDebt(n)
	}
	return cancelled
}

// classKey returns the entry for a request whose ID is that of its class's reserve bucket.
func (rq *requester) classKey(own *Request, class *count.Class) *remoteKey {
	rk := rq.remoteKeyFor(rq.keys[own.ID], own)
	rk.class, rk.usedAt = class, rq.now
	return rk
}

// takeClass admits a request without waiting for the owner, if it can.
func (rq *requester) takeClass(own *Request, class *count.Class, owner *peer) (v Verdict, decided bool) {
	// During a flood of new keys, an entry without space in the cache lasts only while requests wait for it.
	if rq.flooded(own.ID, nil) {
		return v, false
	}
	rk := rq.classKey(own, class)
	if rq.now < rk.until && rk.spend(own.Cost) {
		rq.stats.FromTokens++
		return rk.admit(rq.now), true
	}
	if len(rk.waiters) == 0 && rq.calm(rk, owner) && rq.spendInCalm(rq.refreshEstimate(rk), own.Cost) {
		rq.sendRequest(rk)
		return rk.admitOnDebt(rq.now), true
	}
	return v, false
}

// calm reports whether this node may admit requests of a class optimistically.
func (rq *requester) calm(rk *remoteKey, owner *peer) bool {
	//mutant:class-calm-is-local set false at 1
	return rq.far(owner) && rq.now >= rk.refusedUntil && !rq.overloaded(rk.id) && rq.mayOwe(&rk.rule)
}

// spendInCalm pays for a request from this node's part of the class's tokens, or from its credit.
func (rq *requester) spendInCalm(rk *remoteKey, cost int64) bool {
	onCredit := rq.now < rk.creditUntil && rk.optimistic+cost <= rk.credit
	parts := max(1, rq.serving)
	if onCredit {
		parts = 1
	}
	if !rk.spendOptimistically(cost, parts) {
		return false
	}
	rq.stats.Optimistic++
	return true
}

// serveClass is serve for one waiting request of a class. It reports whether it has decided the request.
func (rq *requester) serveClass(rk *remoteKey, w *Waiter) bool {
	owner, _ := rq.routeFor(rk.id, &rk.rule)
	switch {
	case rq.challenges(rk.id, w.intent):
		w.Done(Verdict{Retry: time.Second})
	case rk.spend(w.cost) || w.cost == 0 && rk.remaining > 0:
		w.Done(rk.admit(rq.now))
	case rq.calm(rk, owner) && rq.spendInCalm(rk, w.cost):
		w.Done(rk.admitOnDebt(rq.now))
	case rk.final && max(w.cost, 1) > rk.tokens+rk.remaining:
		v := rk.refuse(rq.now, wire.Spent)
		v.Queues = rq.recordRefusal(rk.id, w.intent)
		w.Done(v)
	default:
		return false
	}
	return true
}

// describeClass completes the token request of a class.
func (rq *requester) describeClass(rk *remoteKey, request *wire.TokenRequest, to *peer) {
	request.Class, request.Refused = *rk.class, rq.now < rk.refusedUntil
	if rq.calm(rk, to) {
		request.Spare = rk.rule.Burst
	}
	rq.reportRefusals(rk.id, to)
	rq.reportRefusals(saturationID(rk.id), to)
}

// askReplica asks the replica for credit while the owner's response is late, as it is behind a full
// link. The debt still goes to the owner, so only one node counts the key.
func (rq *requester) askReplica(rk *remoteKey) {
	owner, replica := rk.request.to, rq.placementOf(rk.id)[1]
	if owner == nil || replica == nil || replica == owner || rq.now < rk.askReplicaAt {
		return
	}
	late := rq.now-rk.request.sent > min(owner.link.Distance()+lateSlack, slowestRoundTrip)
	//mutant:class-credit/replica set false
	if late && rq.calm(rk, owner) {
		rk.askReplicaAt = rq.now + creditFor/2
		rq.sendTokenRequest(replica, wire.TokenRequest{Number: rq.number(), ID: rk.id, Rule: rk.rule, Class: *rk.class, Spare: rk.rule.Burst, Forwarded: true})
	}
}

// handleClassState applies an announcement, or the state that precedes a response.
func (rq *requester) handleClassState(from *peer, in *wire.ClassState) {
	rq.mergeClassState(in)
	rk := rq.keys[in.ID]
	if rk == nil || rk.class == nil || !in.HasCredit {
		return
	}
	if from == rk.request.to { // the response follows, and serves the waiting requests
		rk.credit, rk.creditUntil = in.Credit, rq.now+creditFor
	} else if rq.now >= rk.creditUntil || in.Credit > rk.credit {
		rk.credit, rk.creditUntil = in.Credit, rq.now+creditFor
		rk.final = false // the owner's last response does not refuse requests that await its next one
		rq.serve(rk, wire.Spent)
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
func (rq *requester) refuseClass(r *Request, class *count.Class, owner *peer) (v Verdict, refused bool) {
	rk := rq.keys[class.Toggle(r.ID)]
	if rk == nil || rk.rule.Limit != r.Rule.Limit || rk.rule.Burst != r.Rule.Burst {
		return v, false
	}
	// The last response has travelled, and so will the next request. A small bucket would overflow
	// meanwhile, if this node asked only once the token is due.
	arrival := rq.now
	if owner != nil {
		arrival += owner.link.Distance()
	}
	//mutant:class-waits-bounded set false at 2
	if rk.refuses(arrival, r.Cost) && rq.now-rk.respondedAt <= recheckAfter || int64(len(rk.waiters)) > rq.mostTokens(rk) {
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
