package replication

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// A node keeps leased tokens for a quarter of the limit's period, up to these maximums. The
	// maximum is lower if the round trip to the key's owner is short, because a new token request
	// is then cheap, and the key's remaining count is inexact while tokens are leased.
	maxLeaseFar  = int64(15 * time.Second)
	maxLeaseNear = int64(time.Second)
	// hotRequests is the number of recent requests for a key at which a node starts to lease
	// tokens, if its round trip to the key's owner is short.
	hotRequests = 4
	// Leased tokens make a key's remaining count inexact. So a node with a short round trip to the
	// owner leases only in two cases: for overlapFor after two requests have waited for the owner
	// at the same time, and for limits of at least highRate requests a second. Below that rate, a
	// client that sends one request at a time sees the exact count.
	overlapFor = int64(2 * time.Second)
	highRate   = 2000
	// recheckAfter is how long a cached refusal is used before the owner is asked again, since
	// tokens may have been returned.
	recheckAfter = int64(time.Second)
)

func leaseDuration(r *count.Rule, far bool) int64 {
	if far {
		return min(int64(r.Period)/4, maxLeaseFar)
	}
	return min(int64(r.Period)/4, maxLeaseNear)
}

// leasable reports whether tokens of a limit may be leased to a node. far is set if that node's
// round trip to the key's owner is too long for requests to wait.
func leasable(r *count.Rule, far bool) bool {
	return !r.Sum && (far || !isSmallLimit(r))
}

// isSmallLimit reports whether a limit admits so few requests that a near node can send each of them to
// the owner; see smallLimit.
func isSmallLimit(r *count.Rule) bool { return r.Capacity() <= smallLimit && r.Period >= time.Minute }

// worthLeasing reports whether a busy key whose requests have the given cost should lease tokens
// from a near owner.
func (rk *remoteKey) worthLeasing(now, cost int64) bool {
	return now < rk.overlapUntil || wide.MulDiv(rk.rule.Limit/cost, int64(time.Second), int64(rk.rule.Period), highRate) >= highRate
}

// balance is the part of a remoteKey that Core.TakeFast needs. It is a separate allocation, so that
// the balances of many keys fit in the CPU cache.
type balance struct {
	id             uint64
	tokens         int64
	until          int64 // the tokens expire at this time
	remaining      int64 // units left at the owner, as of its last response
	optimistic     int64 // units admitted without tokens since the owner's last response
	resetAt        int64
	demand, usedAt int64 // a decaying sum of recent costs, and when it was last decayed
	decayTime      int64 // the time in which demand decays to zero
	limit, burst   int64 // copied from the remoteKey's rule
	tag            uint32
}

// remoteKey is the requester's state for a key that another node owns, or whose limit is strict.
type remoteKey struct {
	*balance
	final     bool // the owner cannot recover more tokens from other nodes, so its refusal may be cached
	refunded  bool // a refund was sent after the in-flight token request, so the response will show too few units
	isActive  bool // the key is in requester.active
	transient bool // the key is evicted when it becomes inactive
	// The number of probes in the current second, and that second. These fields fit in the struct's
	// padding.
	probes, probeSecond uint16
	rule                count.Rule
	ruleAt              int64 // the time from which rule.WindowLeft counts

	soleUntil   int64 // until this time, this node assumes that it alone holds leased tokens of the key
	debt        int64 // units spent without tokens, and not yet reported to the owner
	fromReserve int64 // the units of the local reserve that no token request has reported yet
	respondedAt int64
	retryAt     int64
	source      *peer  // the node that granted the tokens
	used        int64  // the amount of the shard that the tokens were counted in
	usedUntil   int64  // a lower bound on that shard's expiry
	leaseNumber uint64 // the number of the request that obtained the tokens
	reported    int64  // the unspent tokens as last reported to source
	reporting   bool   // the key is in requester.leasing
	uncounted   bool   // the reported tokens are not in the count; see adjustments.go

	// The next fields are for a class of a key; see classes.go.
	class               *count.Class
	refusedUntil        int64 // until this time, token requests report that this node has refused requests
	credit, creditUntil int64 // the units that may be admitted optimistically between two responses
	askReplicaAt        int64 // the earliest time for asking the replica for credit again

	admittedOptimistically bool // a client request was admitted without tokens since the last token request
	recalled               bool // a recall may have overtaken the response to the token request in flight
	awaitsRefund           bool // see requester.awaitRefund

	overlapUntil int64 // leasing is enabled until this time, because two client requests waited for the owner at once

	contention *contention // nil until a request is refused

	waiters []*Waiter
	request inflightRequest
	// The number and the debt of a token request that timed out and was resent. If the original
	// still gets a response, the key was charged twice, so the granted tokens and the debt are
	// refunded.
	resentNumber uint64
	resentDebt   int64
}

// countID returns the ID of the count that the key's tokens come from.
func (rk *remoteKey) countID() uint64 {
	if rk.class != nil {
		return rk.class.Toggle(rk.id)
	}
	return rk.id
}

// advanceCalendar moves the rule to the next calendar window if its own has ended. Otherwise every retry
// would ask for tokens that expire before they arrive.
func (rk *remoteKey) advanceCalendar(now int64) {
	if left := rk.rule.WindowLeft - time.Duration(now-rk.ruleAt); rk.rule.WindowLeft > 0 && left <= 0 {
		rk.rule.WindowLeft, rk.ruleAt = max(1, left+rk.rule.Period), now
	}
}

// inflightRequest is the outstanding token request of a remoteKey. There is at most one.
type inflightRequest struct {
	to              *peer // nil if there is none
	session, number uint64
	mark            uint64 // the Link.Mark after the request
	sent            int64
	need, debt      int64
	repeatedDebt    int64         // the part of debt that the request before this one has also reported
	fromReserve     int64         // the units of the local reserve that its response may refill
	validFor        time.Duration // how long granted tokens must stay usable; carried over to the next request
}

// recordDemand adds a request's cost to the key's recent demand, which determines the size of a
// lease.
func (b *balance) recordDemand(now, cost int64) {
	if now-b.usedAt >= b.decayTime/decaySteps {
		b.decay(now)
	}
	b.demand = min(b.demand+cost*demandUnit, count.MaxLimit*demandUnit)
}

func (b *balance) decay(now int64) {
	if age := now - b.usedAt; age >= b.decayTime {
		b.demand = 0
	} else {
		b.demand = wide.MulDiv(b.demand, b.decayTime-age, b.decayTime, b.demand)
	}
	b.usedAt = now
}

const (
	// demandUnit is the fixed-point scale of demand, so that rounding does not erode it.
	demandUnit = 1 << 12
	// Demand decays in at most decaySteps steps, which avoids most divisions for a busy key.
	decaySteps = 64
)

// left returns this node's estimate of the key's remaining units.
func (b *balance) left(now int64) int64 {
	if now >= b.until {
		return max(0, b.remaining-b.optimistic)
	}
	return max(0, b.remaining-b.optimistic) + b.tokens
}

func (rk *remoteKey) admit(now int64) Verdict {
	return Verdict{OK: true, Tag: rk.tag, Remaining: rk.left(now), Reset: time.Duration(max(0, rk.resetAt-now))}
}

// admitOnDebt returns the verdict for a request that spendOptimistically has paid for.
func (rk *remoteKey) admitOnDebt(now int64) Verdict {
	v := rk.admit(now)
	v.Tag = count.AnyShard
	return v
}

func (rk *remoteKey) refuse(now int64, cause wire.Cause) Verdict {
	v := Verdict{Cause: cause, Remaining: rk.left(now), Reset: time.Duration(max(0, rk.resetAt-now)), Retry: time.Second}
	switch cause {
	case wire.Spent:
		v.Retry = max(time.Duration(rk.retryAt-now), time.Millisecond)
		rk.refusedUntil = now + recheckAfter
		rk.noteContention(now)
	case wire.Held:
		v.Retry = HeldRetry
	}
	return v
}

// spend pays for a request from the node's tokens, and reports whether there were enough.
func (b *balance) spend(cost int64) bool {
	if b.tokens < max(cost, 1) {
		return false
	}
	b.tokens -= cost
	return true
}

// refuses reports whether the owner's last response shows that a request of this cost must still be
// refused.
func (rk *remoteKey) refuses(now, cost int64) bool {
	return rk.final && now < rk.retryAt && max(cost, 1) > rk.tokens+rk.remaining
}

// floods reports whether a sum (a counter that never refuses) is above its limit and has concurrent
// client requests. Such requests do not wait for the owner, and their costs are reported once per
// tick. Requests that arrive one at a time still go to the owner, so that they see subtractions by
// other nodes.
func (rk *remoteKey) floods(now int64) bool {
	return rk.rule.Sum && rk.busy() && now < rk.resetAt && rk.rule.Headroom(rk.remaining-rk.optimistic) < 0
}

// spendOptimistically pays for a request without tokens, and records a debt. Between two responses
// of the owner, it spends at most 1/parts of the key's remaining units, but always allows one
// request that fits.
func (rk *remoteKey) spendOptimistically(cost int64, parts int) bool {
	if !rk.fitsPart(cost, parts) {
		return false
	}
	rk.optimistic += cost
	rk.debt += cost
	return true
}

func (rk *remoteKey) fitsPart(cost int64, parts int) bool {
	//mutant:optimistic-fraction set true at 1
	withinPart := rk.optimistic == 0 || rk.optimistic+cost <= rk.remaining/int64(parts)
	return withinPart && max(cost, 1) <= rk.remaining-rk.optimistic
}

// cancelDebt takes up to n units off the debt that is not reported yet, and returns how many.
func (rk *remoteKey) cancelDebt(n int64) (cancelled int64) {
	cancelled = min(n, rk.debt)
	rk.debt, rk.optimistic = rk.debt-cancelled, max(0, rk.optimistic-cancelled)
	rk.fromReserve = max(0, rk.fromReserve-cancelled)
	return cancelled
}
