package replication

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// Spare tokens are kept for a quarter of the period, and at most this long. Those from a near
	// home go back sooner: asking again is cheap, and the key's figures are exact without them.
	maxLeaseFar  = int64(15 * time.Second)
	maxLeaseNear = int64(time.Second)
	// A near home is asked for spare tokens from this many recent requests on.
	hotRequests = 4
	// Spare tokens make the remainder inexact, so it is asked for them only where they save much: for
	// overlapFor after two requests have waited together, and for a limit of highRate requests a second
	// or more. A client that sends one request at a time otherwise gets the owner's own figures.
	overlapFor = int64(2 * time.Second)
	highRate   = 2000
	// A refusal is checked with the home after this long, since tokens may have come back.
	recheckAfter = int64(time.Second)
)

func leaseDuration(r *count.Rule, far bool) int64 {
	if far {
		return min(int64(r.Period)/4, maxLeaseFar)
	}
	return min(int64(r.Period)/4, maxLeaseNear)
}

// leasable reports whether a limit has spare tokens for a node at that distance from the home.
func leasable(r *count.Rule, far bool) bool {
	return !r.Sum && (far || r.Capacity() > smallLimit || r.Period < time.Minute)
}

// worthLeasing reports whether a busy key whose requests have that cost should get spare tokens from a near owner.
func (h *remoteKey) worthLeasing(now, cost int64) bool {
	return now < h.overlapUntil || wide.MulDiv(h.rule.Limit/cost, int64(time.Second), int64(h.rule.Period), highRate) >= highRate
}

// balance is the part of a holder that Core.Spend needs. Kept apart, those of many keys fit the CPU's caches.
type balance struct {
	id             uint64
	tokens         int64
	until          int64 // they may be spent before this
	remaining      int64 // at the home, by its last answer
	optimistic     int64 // spent without tokens since
	resetAt        int64
	demand, usedAt int64 // a fading sum of costs, and its time
	decayTime      int64 // the time in which it fades
	limit, burst   int64 // of the holder's rule
	tag            uint32
}

// remoteKey is what a node knows of a key whose home is elsewhere, or whose limit is strict.
type remoteKey struct {
	*balance
	final     bool // rest is all there is
	refunded  bool // since the open ask was sent, so its answer will show too little
	isActive  bool // among those that are asking
	transient bool // forgotten when it stops asking
	// The probes in one second of the clock. These fields fit into the padding, so a holder is no larger for them.
	probes, probeSecond uint16
	rule                count.Rule

	soleUntil   int64 // it got more than one node's part, so it is the only borrower till then
	debt        int64 // spent without tokens, and not yet in an ask
	respondedAt int64
	retryAt     int64
	source      *peer  // of the tokens
	used        int64  // the amount of their lot
	usedUntil   int64  // the lot does not end before this
	leaseNumber uint64 // the number of the ask that got them
	reported    int64  // how many the source believes to be here
	reporting   bool   // among those that are borrowing

	admittedOptimistically bool // a request has passed in advance since the last ask

	overlapUntil int64 // requests have lately waited for the owner at the same time

	waiters []*Waiter
	request inflightRequest
	// An ask that was given up may still be answered. Its tokens then go back, and what it owed, which
	// has been counted twice.
	resentNumber uint64
	resentDebt   int64
}

// inflightRequest is the one ask that a holder has on its way.
type inflightRequest struct {
	to              *peer // nil if there is none
	session, number uint64
	sent            int64
	need, debt      int64
	validFor        time.Duration // outlives the ask
}

// recordDemand adds a request to what the key used lately.
func (p *balance) recordDemand(now, cost int64) {
	if now-p.usedAt >= p.decayTime/decaySteps {
		p.decay(now)
	}
	p.demand = min(p.demand+cost*demandUnit, count.MaxLimit*demandUnit)
}

func (p *balance) decay(now int64) {
	if age := now - p.usedAt; age >= p.decayTime {
		p.demand = 0
	} else {
		p.demand = wide.MulDiv(p.demand, p.decayTime-age, p.decayTime, p.demand)
	}
	p.usedAt = now
}

const (
	// demandUnit keeps fractions, so that rounding does not eat the sum.
	demandUnit = 1 << 12
	// The sum fades in at most this many steps, which spares a busy key most divisions.
	decaySteps = 64
)

// left returns what the key has left, as far as this node knows.
func (p *balance) left(now int64) int64 {
	if now >= p.until {
		return max(0, p.remaining-p.optimistic)
	}
	return max(0, p.remaining-p.optimistic) + p.tokens
}

func (h *remoteKey) admit(now int64) Verdict {
	return Verdict{OK: true, Tag: h.tag, Remaining: h.left(now), Reset: time.Duration(max(0, h.resetAt-now))}
}

// admitOnDebt admits a request that advance has paid.
func (h *remoteKey) admitOnDebt(now int64) Verdict {
	v := h.admit(now)
	v.Tag = count.AnyShard
	return v
}

func (h *remoteKey) refuse(now int64, cause wire.Cause) Verdict {
	v := Verdict{Cause: cause, Remaining: h.left(now), Reset: time.Duration(max(0, h.resetAt-now)), Retry: time.Second}
	if cause == wire.Spent {
		v.Retry = max(time.Duration(h.retryAt-now), time.Millisecond)
	}
	return v
}

// spend pays a request from tokens, if there are enough.
func (p *balance) spend(cost int64) bool {
	if p.tokens < max(cost, 1) {
		return false
	}
	p.tokens -= cost
	return true
}

// refuses reports whether the home has said that a request cannot pass yet.
func (h *remoteKey) refuses(now, cost int64) bool {
	return h.final && now < h.retryAt && max(cost, 1) > h.tokens+h.remaining
}

// floods reports whether a sum is above its limit, and its requests overlap. They then wait for no
// answer, and are reported once a tick. Requests that come one at a time still ask, so they see
// what another node has taken off the sum.
func (h *remoteKey) floods(now int64) bool {
	return h.rule.Sum && h.busy() && now < h.resetAt && h.rule.Headroom(h.remaining-h.optimistic) < 0
}

// spendOptimistically spends without tokens, up to a part of what the key had left, and at least one request.
func (h *remoteKey) spendOptimistically(cost int64, parts int) bool {
	//mutant:advance-part set false at 2
	if max(cost, 1) > h.remaining-h.optimistic || h.optimistic > 0 && h.optimistic+cost > h.remaining/int64(parts) {
		return false
	}
	h.optimistic += cost
	h.debt += cost
	return true
}
