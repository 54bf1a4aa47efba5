package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file is the periodic work of a requester: it retries unanswered token requests, and evicts idle keys.

func (rq *requester) tick(gap int64) {
	rq.watchReturns()
	rq.sendAfterRefunds()
	rq.sendConfirmations()
	rq.reportLeases()
	rq.active = slices.DeleteFunc(rq.active, func(rk *remoteKey) bool {
		rq.watch(rk)
		if rk.isActive = rk.busy() || rk.awaitsCommands(); !rk.isActive && rk.transient {
			rq.endTransient(rk)
		}
		return !rk.isActive
	})
	due := (int64(rq.cached.len())*min(gap, keySweepInterval) + keySweepInterval - 1) / keySweepInterval
	if rq.leaving {
		due = int64(rq.cached.len())
	}
	for range due {
		rk := rq.cached.pop()
		if rq.now >= rk.until || rq.leaving {
			rq.returnTokens(rk)
		}
		if rk.isActive || rk.tokens > 0 || rk.reporting || rq.worthKeeping(rk) {
			rq.cached.push(rk)
		} else {
			rq.evict(rk)
		}
	}
}

func (rq *requester) evict(rk *remoteKey) {
	delete(rq.keys, rk.id)
	rq.balanceCache.remove(rk.balance)
}

// worthKeeping reports whether a remoteKey without tokens should stay cached. A node with a long
// round trip to the owner admits requests for an uncached key without waiting, so it should keep
// the keys that are nearly exhausted.
func (rq *requester) worthKeeping(rk *remoteKey) bool {
	owner, _ := rq.route(rk.id)
	far := rq.far(owner)
	usedRecently := rq.now-rk.usedAt < leaseDuration(&rk.rule, far)
	if usedRecently || rq.expectsLate(rk) {
		return true
	}
	if rq.cached.len() >= maxRemoteKeys/2 { // idle keys must leave room for those in use
		return false
	}
	//mutant:optimistic-fraction/cache set false
	farAndHalfSpent := far && rq.now < max(rk.resetAt, rk.retryAt) && rk.rule.HalfSpent(rk.remaining)
	hasCredit := rq.now < rk.creditUntil
	return farAndHalfSpent || hasCredit
}

// expectsLate reports whether a paused owner may still respond to an abandoned token request.
func (rq *requester) expectsLate(rk *remoteKey) bool {
	if rk.resentNumber == 0 { // no request was abandoned
		return false
	}
	age := rq.now - rk.request.sent
	cacheHasRoom := rq.cached.len() < maxRemoteKeys/2
	return age < requestTimeout || cacheHasRoom && age < maxOwnerPause
}

// watch times out client requests that have waited too long, and resends the key's token request if
// no response is expected.
func (rq *requester) watch(rk *remoteKey) {
	for len(rk.waiters) > 0 && rq.now-rk.waiters[0].since > maxWait {
		rq.timeout(rk.id, rk.waiters[0])
	}
	to, _ := rq.routeFor(rk.id, &rk.rule)
	if request := &rk.request; request.to != nil && rq.shouldRetry(request, rk.id, to) {
		rq.proposer.noteStrictDoubt(rk.id, &rk.rule, request.need+request.debt)
		rk.resentNumber = request.number
		// Each node that receives a debt counts it, whether or not its response arrives. So a debt is repeated only
		// once, or a node that keeps missing responses would use up the key (rule "debt-repeats-once").
		//mutant:debt-repeats-once set #1
		rk.resentDebt = request.debt - request.repeatedDebt
		rk.debt = rk.debt + rk.resentDebt
		request.to, request.debt = nil, 0
	}
	if rk.busy() {
		rq.sendRequest(rk)
	}
	if rk.class != nil {
		rq.askReplica(rk)
	}
}

// shouldRetry reports whether an in-flight request for a count should now be abandoned, and resent to
// the given node.
func (rq *requester) shouldRetry(request *inflightRequest, id uint64, to *peer) bool {
	// Do not retry before this time. Until then the response is not overdue, and a packet from the
	// peer does not prove that the path works, since it may have been sent before a network
	// failure.
	due := request.sent + busyTick
	expectsResponse := rq.now-request.sent < requestTimeout && !needsResend(request.to, request.session, to)
	if expectsResponse {
		if owners := rq.placementOf(id); request.to == owners[0] && request.to.link.Overdue(rq.now, silenceTimeout/2) {
			rq.confirmPath(owners[1], due) // check the path to the replica early, so that a failover need not wait for it
		}
		return false
	}
	//mutant:retry-where-reachable set true at 2
	return rq.now >= due && rq.confirmPath(to, due)
}

// confirmPath reports whether a packet from the peer has arrived since the given time. If not, it
// makes sure that the peer has a packet to acknowledge, so that a working path is soon confirmed.
//
// A token request is retried only on a confirmed path (rule "retry-where-reachable"), because every
// node that receives the request charges the key, whether or not its response arrives. A node that
// can send but not receive would otherwise charge the key at one peer after another.
func (rq *requester) confirmPath(p *peer, since int64) bool {
	if p == nil || p == rq.self { // there is no path to confirm
		return true
	}
	if !p.silent && p.link.ReceivedSince(since) {
		return true
	}
	if p.link.Backlog() == 0 {
		rq.sendLeaseReport(p, new(wire.Announcement())) // a message that has no effect, but is acknowledged
	}
	return false
}
