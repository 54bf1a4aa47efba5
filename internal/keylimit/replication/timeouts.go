package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file decides the requests whose owner has not responded in time. That is every request to a distant owner
// if the callers' deadline is below the round trip.

func (rq *requester) timeout(id uint64, w *Waiter) {
	if rk := rq.removeWaiter(id, w); rk != nil {
		rq.decideLocally(rk, w)
	}
}

// removeWaiter returns the key for which w was waiting, or nil if w is already decided.
func (rq *requester) removeWaiter(id uint64, w *Waiter) *remoteKey {
	rk := rq.keys[id]
	if rk == nil {
		return nil
	}
	i := slices.Index(rk.waiters, w)
	if i < 0 {
		return nil
	}
	rk.waiters = slices.Delete(rk.waiters, i, i+1)
	return rk
}

// decideLocally decides a client request without the owner's response. Between two responses, it
// admits this node's part of the key's remaining units, and at least one request (rule "timeout-gets-a-part"). A
// refusal would hit most calm keys if the callers' deadline is below the round trip. A strict limit always refuses.
func (rq *requester) decideLocally(rk *remoteKey, w *Waiter) {
	if w.probe {
		w.Done(rk.probeVerdict(rq.now, w.cost))
		return
	}
	rq.stats.TimedOut++
	if w.abandoned {
		w.Done(Unanswered())
		return
	}
	rq.noteDeadline(rk.id, w.since)
	switch {
	case rk.rule.Strict || !rq.mayOwe(&rk.rule):
		w.Done(rk.refuse(rq.now, wire.Unreachable))
	case rk.class != nil:
		w.Done(rq.decideClassLocally(rk, w.cost))
	case rq.refreshEstimate(rk).spendOptimistically(w.cost, rq.timeoutDivisor()):
		w.Done(rk.admitOnDebt(rq.now))
		rq.reportDebt(rk)
	default:
		w.Done(rk.refuse(rq.now, wire.Spent))
	}
}

// mostRoundTrips is what the last units of a key can take: the request, the closure and a recall.
const mostRoundTrips = 3

// noteDeadline records it if a request has timed out only because its deadline was too short for the distance to its owner.
func (v *view) noteDeadline(id uint64, since int64) {
	if owner, _ := v.route(id); v.far(owner) && owner.responds() && v.now-since <= mostRoundTrips*owner.link.Distance() {
		v.stats.Impatient++
		v.stats.Deadline, v.stats.RoundTrip = time.Duration(v.now-since), time.Duration(owner.link.Distance())
	}
}

// timeoutDivisor returns n such that this node may admit 1/n of a key's remaining units after a timeout.
func (rq *requester) timeoutDivisor() int {
	//mutant:timeout-gets-a-part set 1
	return max(1, rq.serving)
}

// refusalAfterTimeout is decideLocally for a command that takes units. It returns nil if they fit this node's part.
// They are then no debt, because the caller counts them in this node's table.
func (rq *requester) refusalAfterTimeout(call *Call) (refusal *wire.Result) {
	if call.Receipt != 0 { // its shards are the same wherever it is executed
		return nil
	}
	states := make([]wire.PartResult, len(call.Parts))
	for i := range call.Parts {
		if states[i] = rq.spendPart(&call.Parts[i]); !states[i].OK {
			refusal = &wire.Result{Parts: states}
		}
	}
	return refusal
}

func (rq *requester) spendPart(p *wire.Part) wire.PartResult {
	if !counted(p) || p.Cost == 0 {
		return wire.PartResult{OK: true, Remaining: p.Rule.Capacity()}
	}
	rk := rq.refreshEstimate(rq.remoteKeyFor(rq.keys[p.ID], &Request{p.ID, p.Rule, p.Cost}))
	rk.usedAt = rq.now
	state := wire.PartResult{Remaining: rk.left(rq.now), Reset: time.Duration(max(0, rk.resetAt-rq.now))}
	switch {
	case rk.remaining < p.Cost:
		state.Retry = max(state.Reset, time.Millisecond)
	case !rq.mayOwe(&p.Rule) || !rk.fitsPart(p.Cost, rq.timeoutDivisor()):
		state.Cause, state.Retry = wire.Unreachable, time.Second
	default:
		state.OK = true
		rk.optimistic += p.Cost
	}
	return state
}

// noteLateResult updates the estimates from the result of a command that was decided without it.
func (rq *requester) noteLateResult(call *Call, result *wire.Result) {
	for i := range call.Parts {
		p, state := &call.Parts[i], &result.Parts[i]
		if rk := rq.keys[p.ID]; rk != nil && counted(p) {
			rk.remaining, rk.optimistic = state.Remaining, max(0, rk.optimistic-p.Cost)
			rk.respondedAt = rq.now
			rk.resetAt = rq.now + int64(state.Reset)
			if !state.OK && state.Cause == wire.Spent { // the key has units again before its whole amount is back
				rk.resetAt = rq.now + int64(state.Retry)
			}
		}
	}
}
