package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Token requests serve a flooded key badly if its owner is far. A node has only one in flight, so the
// owner's own clients take most of the units that become available in between. And a client request may
// wait for the token request in flight, for its own, and for a recall.
//
// So while a key is contended, a far node leases nothing, and sends each client request as a command.
// The owner then sees all requests in the order of their arrival. Requests that would reach it before
// the key has units again are still refused locally.
//
// The owner still gets more than its proportion once another node receives over about 30 requests for
// the key in one round trip, or over 256 if the limit is a window.

const (
	// contendedAfter is the number of refusals that make a key contended. They expire once the key has had
	// units for contendedFor. Units that last so long reach every node through leases, without a wait.
	contendedAfter = 8
	contendedFor   = int64(time.Second)
	// maxContendedPeriod is the longest period in which a round trip matters for a node's share.
	maxContendedPeriod = time.Minute
	// maxContendedCalls bounds the commands in flight for one key. Further client requests share token
	// requests, so that the traffic between nodes does not follow the size of a flood.
	maxContendedCalls = 256
	// leasingPeriods is the number of periods for which a key keeps to token requests once commands have
	// proved unsuitable.
	leasingPeriods = 10
)

// contention is the state of a remoteKey that this node has refused.
type contention struct {
	refusals     int
	until        int64 // when the refusals expire
	calls        int   // commands in flight
	leasingUntil int64
}

// KeepLeasing exempts a count from the handling of contended keys for a while. It is for queued calls,
// which are admitted one at a time, and would each wait for a round trip.
func (c *Core) KeepLeasing(now int64, id uint64) {
	if rk := c.requester.keys[id]; rk != nil {
		rk.keepLeasing(now)
	}
}

func (rk *remoteKey) keepLeasing(now int64) {
	if rk.contention != nil {
		rk.contention.leasingUntil = now + leasingPeriods*int64(rk.rule.Period)
	}
}

// noteContention records that the key had no units for a request.
func (rk *remoteKey) noteContention(now int64) {
	if r := &rk.rule; r.Strict || r.Sum || r.Period > maxContendedPeriod || rk.class != nil {
		return
	}
	if rk.contention == nil {
		rk.contention = &contention{}
	}
	c := rk.contention
	if now >= c.until {
		c.refusals = 0
	}
	c.refusals = min(c.refusals+1, contendedAfter)
	c.until = max(now, rk.retryAt) + contendedFor
}

// contended reports whether a request for the key is sent as a command.
func (rq *requester) contended(rk *remoteKey, owner *peer, cost int64) bool {
	c := rk.contention
	if c == nil || c.refusals < contendedAfter || rq.now >= c.until || rq.now < c.leasingUntil {
		return false
	}
	if cost == 0 || !rq.far(owner) {
		return false
	}
	// retryAt is late by the delay of the owner's response, and the request needs as long again.
	return rq.hasRoomForCommand(rk, owner) && !rk.refuses(rq.now+owner.link.Distance(), cost)
}

func (rq *requester) hasRoomForCommand(rk *remoteKey, owner *peer) bool {
	keyHasRoom := rk.contention == nil || rk.contention.calls < maxContendedCalls
	return keyHasRoom && rq.contendedCalls < maxCalls/8 && owner.link.Backlog() < backlogBusy
}

// wouldWaitTwice reports whether a request that the local reserve cannot pay would wait for the token request in
// flight, and then for its own. As a command, it waits for one round trip.
func (rq *requester) wouldWaitTwice(rk *remoteKey, owner *peer, cost int64) bool {
	if cost == 0 || rk.request.to == nil || !rq.far(owner) || !usesReserve(&rk.rule, owner) {
		return false
	}
	keepsLeasing := rk.contention != nil && rq.now < rk.contention.leasingUntil
	return !keepsLeasing && !owner.silent && rq.hasRoomForCommand(rk, owner)
}

// waitContended implements Wait by a command, and reports whether the request needs one.
func (c *Core) waitContended(r *Request, w *Waiter) bool {
	rq := c.requester
	rk := rq.keys[r.ID]
	if rk == nil {
		return false
	}
	if owner, _ := rq.route(r.ID); !rq.contended(rk, owner, r.Cost) && !rq.wouldWaitTwice(rk, owner, r.Cost) {
		return false
	}
	if rk.contention == nil {
		rk.contention = &contention{}
	}
	rq.stats.Waited++
	rq.contendedCalls++
	rk.contention.calls++
	rq.markActive(rk)
	w.call = &Call{
		Command:     wire.Command{Op: wire.Take, Key: wire.NoBan(r.ID), Parts: []wire.Part{{ID: r.ID, Rule: r.Rule, Cost: r.Cost}}},
		Done:        func(result *wire.Result) { rq.finishContended(rk, w, result) },
		hasFallback: true,
	}
	c.commander.submit(w.call)
	return true
}

func (rk *remoteKey) awaitsCommands() bool { return rk.contention != nil && rk.contention.calls > 0 }

func (rq *requester) finishContended(rk *remoteKey, w *Waiter, result *wire.Result) {
	now := rq.now
	w.call = nil
	rq.contendedCalls--
	rk.contention.calls--
	if result == nil { // the key's callers cannot wait for a round trip
		rk.keepLeasing(now)
		rq.decideLocally(rk, w)
		return
	}
	state := &result.Parts[0]
	rk.remaining = state.Remaining
	rk.optimistic = rk.debt + rk.request.debt
	rk.final = !state.OK && state.Cause == wire.Spent
	rk.respondedAt = now
	rk.resetAt = now + int64(state.Reset)
	rk.retryAt = now + int64(state.Retry)
	if !state.OK {
		w.Done(rk.refuse(now, state.Cause))
		return
	}
	if rk.contention.refusals >= contendedAfter && rk.goesUnused(now, state) {
		rk.keepLeasing(now)
	}
	w.Done(Verdict{OK: true, Tag: state.Tag, Remaining: state.Remaining, Reset: state.Reset})
}

// goesUnused reports whether a key is being used well below its limit. Either the flood has ended, or its
// clients await each response, and the round trips have slowed them down.
func (rk *remoteKey) goesUnused(now int64, state *wire.PartResult) bool {
	r := &rk.rule
	if r.Kind != count.Window {
		justRefused := rk.contention.until-now > contendedFor/2 // a sliding window may free all units at once
		return !justRefused && state.Remaining > r.Capacity()/2
	}
	return r.RefillTime(state.Remaining) > state.Reset+r.Period/4
}
