package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// maxWait is the longest time that a client request waits for tokens. It covers an owner's
	// failure and a slow round trip.
	maxWait = int64(2500 * time.Millisecond)
	// requestTimeout is the time after which an unanswered token request is replaced by a new one.
	requestTimeout = int64(3 * time.Second)
	// maxOwnerPause is how long this node waits for a late response from a key's owner whose
	// process was paused. The tokens in such a response are refunded, because the request was
	// retried elsewhere.
	maxOwnerPause = int64(30 * time.Second)
	// keySweepInterval is the time in which the periodic sweep visits every remoteKey once.
	keySweepInterval = int64(500 * time.Millisecond)
	// maxRemoteKeys is the number of remote keys that are cached. Further keys are evicted as soon
	// as their token request completes.
	maxRemoteKeys = 1 << 16
	// A node that alone holds leased tokens of a key may admit up to 1/soleDivisor of the key's
	// remaining units without waiting for the owner. That is half of what it may lease.
	soleDivisor = 4
	// A limit of at most smallLimit units, with a period of a minute or more, is not leased to
	// nodes with a short round trip to the owner: they send it every request. The limit itself
	// bounds that traffic, and the key's remaining count stays exact.
	smallLimit = 500
	// minValidity is added to two round trips to get the time for which granted tokens must stay
	// usable.
	minValidity = 20 * time.Millisecond
)

// requester is this node's role for keys that it cannot decide from its own table: it requests
// tokens from their owners, and admits client requests from those tokens.
type requester struct {
	*cluster
	counts       *count.Counts // the local table, which may have a replicated copy of a key's count
	proposer     *proposer
	archive      *archive
	keys         map[uint64]*remoteKey
	balanceCache balanceCache
	cached       ring[*remoteKey] // all keys except the transient ones
	active       []*remoteKey     // the keys with waiting client requests or unreported debt

	leasing   []*remoteKey // the keys with leased tokens
	reportDue int64
	returning []pendingReturn
	awaited   []pendingReturn // see awaitRefund

	confirmations []pendingConfirmation

	contendedCalls int // the commands in flight for contended keys
}

// take decides a client request without waiting, if possible. It uses leased tokens or a cached
// refusal. If the round trip to the owner is too long to wait for, it may also admit the request
// without tokens, and report the cost afterwards.
func (rq *requester) take(r *Request, owner *peer) (v Verdict, decided bool) {
	now, far := rq.now, rq.far(owner) && !r.Rule.Strict
	if r.Rule.Strict && rq.present < rq.majority() && rq.metAll() {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	rk := rq.keys[r.ID]
	if rk == nil && !far {
		return v, false
	}
	rk = rq.remoteKeyFor(rk, r)
	rk.decayTime = leaseDuration(&r.Rule, far)
	rk.recordDemand(now, r.Cost)
	switch {
	case now < rk.until && rk.spend(r.Cost):
		rq.stats.FromTokens++
		rq.balanceCache.put(rk.balance)
		rq.billStrict(rk.id, &rk.rule, r.Cost)
		return rk.admit(now), true
	case rq.contended(rk, owner, r.Cost):
	case rk.refuses(now, r.Cost):
		if now-rk.respondedAt > recheckAfter {
			if !far {
				return v, false
			}
			rq.sendRequest(rk)
		}
		rq.stats.FromRefusal++
		return rk.refuse(now, wire.Spent), true
	case rk.floods(now) && rk.spendOptimistically(r.Cost, 1):
		rq.stats.FromRefusal++
		rq.markActive(rk)
		return rk.admitOnDebt(now), true
	case far && rq.spendAhead(rk, owner, r.Cost):
		rq.stats.Optimistic++
		rk.admittedOptimistically = true
		rq.sendRequest(rk)
		return rk.admitOnDebt(now), true
	}
	return v, false
}

// optimisticDivisor returns n such that this node may admit 1/n of a key's remaining units without
// waiting for the owner. Normally n is the number of serving nodes. A node that gets most of a busy
// key's traffic may admit more, or its requests would have to wait for every response of the owner.
func (rq *requester) optimisticDivisor(rk *remoteKey) int {
	if rq.now < rk.soleUntil {
		return min(max(1, rq.serving), soleDivisor)
	}
	return max(1, rq.serving)
}

// remoteKeyFor updates rk with the request's rule, and returns it. If rk is nil, it creates the
// entry.
func (rq *requester) remoteKeyFor(rk *remoteKey, r *Request) *remoteKey {
	if rk == nil {
		rk = &remoteKey{balance: &balance{id: r.ID, usedAt: rq.now}, rule: r.Rule}
		rq.keys[r.ID] = rk
		if rq.cached.len() < maxRemoteKeys {
			rq.cached.push(rk)
		} else {
			rk.transient = true
			rq.markActive(rk)
		}
	}
	if rk.rule.Limit != r.Rule.Limit || rk.rule.Burst != r.Rule.Burst { // the key's plan or its limit has changed
		rq.returnTokens(rk)
		rk.final = false
		rk.resetAt = 0
		rk.retryAt = 0
	}
	// Stays set, since one key may have requests with both estimated and fixed costs.
	estimated := rk.rule.Estimated || r.Rule.Estimated
	rk.rule, rk.ruleAt = r.Rule, rq.now
	rk.limit = r.Rule.Limit
	rk.burst = r.Rule.Burst
	rk.rule.Estimated = estimated
	return rk
}

// refreshEstimate re-estimates a key's remaining units once the owner's last response is outdated.
// It uses this node's own copy of the count, if there is one.
func (rq *requester) refreshEstimate(rk *remoteKey) *remoteKey {
	if rq.now >= max(rk.resetAt, rk.retryAt) {
		var k count.Key
		rq.openKey(&k, rq.counts, rk.countID(), &rk.rule)
		if rk.class != nil {
			k.Withhold(rk.class.Floor(&k, rq.overloaded(rk.id)))
		}
		rk.remaining = max(0, k.Remaining)
		rk.optimistic = rk.debt + rk.request.debt
		rk.final = false
		rk.resetAt = rq.now + max(int64(k.Reset()), recheckAfter)
		rk.retryAt = rq.now + int64(k.WaitFor(1))
	}
	return rk
}

func (rq *requester) wait(r *Request, w *Waiter) {
	rk := rq.keys[r.ID]
	isNew := rk == nil
	rk = rq.remoteKeyFor(rk, r)
	if isNew {
		rk.recordDemand(rq.now, r.Cost)
	}
	if slices.ContainsFunc(rk.waiters, func(other *Waiter) bool { return !other.probe }) {
		rk.overlapUntil = rq.now + overlapFor
	}
	rk.waiters = append(rk.waiters, w)
	rq.stats.Waited++
	rq.awaitRefund(rk)
	rq.sendRequest(rk)
}

func (rq *requester) markActive(rk *remoteKey) {
	if !rk.isActive {
		rq.active = append(rq.active, rk)
		rk.isActive = true
	}
}

// sendRequest sends a token request for a key, unless one is already in flight, the key has no
// owner yet, or a refund must arrive first.
func (rq *requester) sendRequest(rk *remoteKey) {
	rq.markActive(rk)
	to, substitute := rq.routeFor(rk.id, &rk.rule)
	if rk.request.to != nil || to == nil || rk.awaitsRefund {
		return
	}
	rq.returnTokens(rk)
	if rk.fromReserve > 0 { // the response must show the debt
		to.link.KeepTogether()
	}
	rq.reportDebt(rk)
	// Mark a retry as forwarded, so that its receiver serves it. That node may not have noticed the
	// owner's failure yet, and would otherwise forward the retry to the failed owner.
	repeated := rk.resentNumber != 0 && rk.resentNumber == rk.request.number
	request := wire.TokenRequest{Number: rq.number(), ID: rk.id, Rule: rk.rule, Debt: rk.debt, Forwarded: substitute || repeated}
	cost := rk.addNeeds(&request)
	request.Spare = rq.spareWanted(rk, to, request.Need, cost)
	rk.admittedOptimistically = false
	request.ValidFor = max(rk.request.validFor, minValidity+2*time.Duration(to.link.RTT()))
	//mutant:last-seen set $1.resetAt-$0.now
	left := rk.usedUntil - rq.now - to.link.RTT()
	if to != rk.source && rk.used > 0 && rk.rule.Kind == count.Window && left > 0 {
		request.Seen = count.Copy{Tag: rk.tag, Used: rk.used, TTL: time.Duration(left)}
	}
	var repeatedDebt int64
	if repeated {
		repeatedDebt = min(rk.resentDebt, request.Debt)
	}
	fromReserve := rk.request.fromReserve + rk.fromReserve // the first is that of a request which had no response
	rk.request = inflightRequest{
		to: to, session: to.session, number: request.Number, sent: rq.now, validFor: rk.request.validFor,
		need: request.Need, debt: request.Debt, repeatedDebt: repeatedDebt, fromReserve: fromReserve,
	}
	rk.debt, rk.fromReserve = 0, 0
	if rk.class != nil {
		rq.describeClass(rk, &request, to)
	}
	rq.sendTokenRequest(to, request)
	rk.request.mark = to.link.Mark()
}

// spareWanted returns the number of tokens to lease on top of what the waiting client requests
// need. cost is the highest cost among those requests.
//
// Leases are restricted where costs are corrected afterwards (rule "no-spare-for-debts"). A node
// admits requests from leased tokens without contacting the owner, even if a correction at another
// node has exhausted the key. An estimate can be far below the actual cost, so each request
// admitted in this way can exceed the limit by almost its entire cost.
func (rq *requester) spareWanted(rk *remoteKey, to *peer, need, cost int64) int64 {
	switch demand := rk.demand / demandUnit; {
	case rk.rule.Strict || rk.rule.Sum || rk.class != nil || rq.leaving || rk.transient || rk.refuses(rq.now, 1):
	//mutant:no-spare-for-debts set false
	case need == 0 && !rk.admittedOptimistically:
	case rq.far(to) && rk.rule.Kind == count.Bucket && usesReserve(&rk.rule, to): // the bucket's copies could not follow a return
	case rq.far(to):
		return demand * 7 / 10
	//mutant:no-spare-for-debts/estimates set false
	case rk.rule.Estimated && rk.rule.Period >= time.Hour:
	case leasable(&rk.rule, false) && demand >= hotRequests*cost && rk.worthLeasing(rq.now, cost):
		// Lease generously: the demand figure decays, and another round trip costs more than
		// returning unused tokens.
		return 2 * demand
	}
	return 0
}

// addNeeds fills in the tokens that the waiting client requests need, and returns the highest of
// their costs.
func (rk *remoteKey) addNeeds(request *wire.TokenRequest) (highest int64) {
	var probed int64
	for _, w := range rk.waiters {
		if w.probe {
			probed = w.cost
		} else {
			request.Need = min(request.Need+w.needs(), count.MaxLimit)
			highest = max(highest, w.cost)
			if w.cost > 0 && (request.Minimum == 0 || w.cost < request.Minimum) {
				request.Minimum = w.cost
			}
		}
	}
	if request.Need == 0 {
		// Only checks are waiting; pass their cost, so that the response says when that many units
		// are available.
		request.Minimum = probed
	}
	return max(highest, 1)
}

// handleResponse applies an owner's response to the key's state, and completes the waiting client
// requests.
func (rq *requester) handleResponse(from *peer, in *wire.TokenResponse) {
	rk, now := rq.keys[in.ID], rq.now
	if rk == nil || rk.request.to == nil || rk.request.number != in.Number {
		rq.handleLateResponse(from, rk, in)
		return
	}
	short, usable := in.Tokens < rk.request.need, rk.request.sent+int64(in.ValidFor)
	rk.soleUntil = 0
	if !in.Leased && in.Tokens-rk.request.need > in.Remaining/int64(max(1, rq.serving)) {
		rk.soleUntil = min(usable, now+leaseDuration(&rk.rule, true))
	}
	neededByQueue := rk.class != nil && slices.ContainsFunc(rk.waiters, func(w *Waiter) bool { return w.intent.Behind > 0 })
	rq.refillReserve(rk, in)
	rk.request.to, rk.request.debt = nil, 0
	rk.remaining = in.Remaining
	rk.optimistic = rk.debt
	rk.final = in.Cause == wire.Spent && (short || !in.Leased)
	rk.respondedAt = now
	rk.resetAt = now + int64(in.Reset)
	rk.retryAt = now + int64(in.Retry)
	rk.tokens, rk.used = in.Tokens, in.Used
	if in.Tokens > 0 {
		rk.tag = in.Tag
		rk.source = from
		rk.until = min(usable, now+leaseDuration(&rk.rule, rq.far(from)))
		rk.usedUntil = rk.request.sent + int64(in.Reset)
		rq.recordLease(rk, in)
	}
	// Tokens that arrive late would be spent in a different period than the one that the owner
	// counted them in. Only a fixed window that is not strict tolerates that.
	toleratesLateTokens := rk.rule.Kind == count.Window && !rk.rule.Strict
	//mutant:tokens-expire set false
	if in.Tokens > 0 && now >= usable && !toleratesLateTokens {
		rk.request.validFor, rk.final = min(2*time.Duration(now-rk.request.sent), time.Duration(requestTimeout)), false
		rq.returnTokens(rk)
		rk.advanceCalendar(now)
	} else {
		if in.Tokens > 0 { // shrink the requested validity again, so that one late response does not affect all later requests
			rk.request.validFor = min(rk.request.validFor, 2*time.Duration(now-rk.request.sent))
		}
		rq.serve(rk, in.Cause)
	}
	rk.final, rk.refunded = rk.final && !rk.refunded, false // do not cache a refusal if a refund was sent after the token request
	// Leftover tokens go back if the key is nearly exhausted, if they belong to a class (which never leases),
	// or if a monthly count includes them, since that must show only what was spent.
	countedInMonth := rk.uncounted && rk.reported == 0 // uncounted marks a monthly limit; without a lease, all its tokens were counted
	returnsLeftovers := short || rk.class != nil || countedInMonth || rk.recalled
	rk.recalled = false
	if now >= rk.until || returnsLeftovers && !neededByQueue {
		rq.returnTokens(rk)
	}
	if len(rk.waiters) > 0 || rk.owes() && !rk.floods(now) {
		rq.sendRequest(rk)
	}
}

// handleLateResponse refunds what an owner has counted for an abandoned request, so that the key is
// not charged twice. rk is nil if the key is no longer cached.
func (rq *requester) handleLateResponse(from *peer, rk *remoteKey, in *wire.TokenResponse) {
	if in.Monthly {
		rq.undoGrant(in)
	} else if rk != nil && in.Tokens > 0 {
		rq.sendReturnOnce(from, &wire.TokenReturn{ID: rk.countID(), Tokens: in.Tokens, Rule: rk.rule, Tag: in.Tag, Forwarded: true})
	}
	if in.Tokens > 0 {
		rq.sendLeaseReport(from, &wire.LeaseReport{Number: in.Number, ID: in.ID})
	}
	if rk != nil && rk.resentNumber == in.Number && rk.resentDebt > 0 && !rk.rule.Strict {
		rq.sendReturnOnce(from, &wire.TokenReturn{ID: rk.countID(), Tokens: rk.resentDebt, Rule: rk.rule, Tag: count.AnyShard, Forwarded: true})
		rk.resentDebt, rk.request.repeatedDebt = 0, 0
	}
}

// serve completes the waiting client requests that the owner's response decides, and pays off debt
// with any tokens that are left.
func (rq *requester) serve(rk *remoteKey, cause wire.Cause) {
	ownerLacksPart := cause == wire.Unreachable && !rk.rule.Strict
	rk.waiters = slices.DeleteFunc(rk.waiters, func(w *Waiter) bool {
		switch {
		case w.probe:
			w.Done(rk.probeVerdict(rq.now, w.cost))
		case ownerLacksPart && w.cost == 0: // a mere look gets the count, as it does at the owner
			w.Done(rk.refuse(rq.now, wire.Spent))
		case cause != wire.Spent:
			w.Done(rk.refuse(rq.now, cause))
		case rk.class != nil:
			return rq.serveClass(rk, w)
		case rk.spend(w.cost) || w.cost == 0 && rk.remaining > 0:
			rq.billStrict(rk.id, &rk.rule, w.cost)
			w.Done(rk.admit(rq.now))
		case (rk.final || w.cost == 0) && max(w.cost, 1) > rk.tokens+rk.remaining:
			w.Done(rk.refuse(rq.now, wire.Spent))
		default:
			return false
		}
		return true
	})
	paid := min(rk.debt, rk.tokens)
	rk.tokens = rk.tokens - paid
	rk.debt = rk.debt - paid
	rk.optimistic = rk.optimistic - paid
	rk.fromReserve = max(0, rk.fromReserve-paid)
}

// correct changes the cost of an admitted request. current is set if the request is known to have
// been admitted in the rule's window.
func (rq *requester) correct(r *Request, tag uint32, current bool) {
	rk := rq.remoteKeyFor(rq.keys[r.ID], r)
	current = current || tag == rk.tag && rq.now < rk.usedUntil
	rq.correctStrictBill(r, tag, current)
	if r.Cost > 0 {
		rk.rule.Estimated = true // also set here, for a frontend that makes no estimate and reports costs only after the response
		var paid int64
		if rq.now < rk.until {
			paid = min(r.Cost, rk.tokens)
		}
		rk.tokens = rk.tokens - paid
		rk.debt = min(rk.debt+r.Cost-paid, count.MaxLimit)
		rk.optimistic = min(rk.optimistic+r.Cost-paid, count.MaxLimit)
		if rk.debt > 0 {
			rq.sendRequest(rk)
		}
		return
	}
	cancelled := rk.cancelDebt(-r.Cost)
	switch n := -r.Cost - cancelled; {
	case n == 0:
	case rk.tokens > 0 && tag == rk.tag && rq.now < rk.until: // the tokens go back into the lease that the owner still tracks
		if rk.tokens += n; rk.uncounted && rk.tokens > rk.reported { // a crash would now leave the count too high
			rq.reportLease(rk)
		}
	default:
		rk.remaining, rk.refunded = rk.remaining+n, rk.request.to != nil
		if to, _ := rq.route(r.ID); to != nil && adjustable(&r.Rule) {
			rq.adjust(&wire.Adjustment{ID: r.ID, Rule: r.Rule, Units: -n, Tag: tag, Current: current})
		} else {
			rq.sendReturn(nil, &wire.TokenReturn{ID: r.ID, Tokens: n, Rule: r.Rule, Tag: tag})
		}
	}
}

func (rk *remoteKey) busy() bool { return rk.request.to != nil || len(rk.waiters) > 0 || rk.owes() }

// owes reports whether the next token request has units to report.
func (rk *remoteKey) owes() bool { return rk.debt > 0 || rk.fromReserve > 0 }

// drained reports whether this node has no open token requests, debts or leased tokens.
func (rq *requester) drained() bool {
	return len(rq.active) == 0 && !slices.ContainsFunc(rq.cached.items[rq.cached.head:], func(rk *remoteKey) bool { return rk.tokens+rk.reported > 0 })
}
