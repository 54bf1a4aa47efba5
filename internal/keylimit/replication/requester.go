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
	// maxOwnerPause is the longest pause of an owner after which its late responses are still
	// refunded.
	maxOwnerPause = int64(30 * time.Second)
	// keySweepInterval is the time in which the periodic sweep visits every remoteKey once.
	keySweepInterval = int64(500 * time.Millisecond)
	// maxRemoteKeys is the number of remote keys that are cached. Further keys are evicted as soon
	// as their token request completes.
	maxRemoteKeys = 1 << 16
	// A node that is the only lessee of a key may spend 1/soleDivisor of the key's remaining units
	// optimistically. That is half of the share that it may lease.
	soleDivisor = 4
	// If a limit is at most smallLimit per minute or longer period, a near owner leases no tokens,
	// and every request goes to the owner. The limit itself bounds that traffic, and the key's
	// remaining count is then exact.
	smallLimit = 500
	// minValidity is added to two round trips to get the time for which granted tokens must stay
	// usable.
	minValidity = 20 * time.Millisecond
)

// requester is this node's role for keys that it cannot decide from its own table: it requests
// tokens from their owners, and admits client requests from those tokens.
type requester struct {
	*cluster
	counts       *count.Counts // the local table, which may have a replicated copy of a key
	keys         map[uint64]*remoteKey
	balanceCache balanceCache
	cached       ring[*remoteKey] // all keys except the transient ones
	active       []*remoteKey     // the keys with waiting client requests or unreported debt

	leasing   []*remoteKey // the keys with leased tokens
	reportDue int64
	returning []pendingReturn
}

// take decides a client request without waiting, if possible: from leased tokens, from a cached
// refusal, or optimistically if the owner is far.
func (a *requester) take(r *Request, owner *peer) (v Verdict, decided bool) {
	now, far := a.now, a.far(owner) && !r.Rule.Strict
	if r.Rule.Strict && a.present < a.majority() && a.metAll() {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	h := a.keys[r.ID]
	if h == nil && !far {
		return v, false
	}
	h = a.remoteKeyFor(h, r)
	h.decayTime = leaseDuration(&r.Rule, far)
	h.recordDemand(now, r.Cost)
	switch {
	case now < h.until && h.spend(r.Cost):
		a.stats.FromTokens++
		a.balanceCache.put(h.balance)
		return h.admit(now), true
	case h.refuses(now, r.Cost):
		if now-h.respondedAt > recheckAfter {
			if !far {
				return v, false
			}
			a.sendRequest(h)
		}
		a.stats.FromRefusal++
		return h.refuse(now, wire.Spent), true
	case h.floods(now) && h.spendOptimistically(r.Cost, 1):
		a.stats.FromRefusal++
		a.markActive(h)
		return h.admitOnDebt(now), true
	case far && len(h.waiters) == 0 && a.refreshEstimate(h).spendOptimistically(r.Cost, a.optimisticDivisor(h)):
		a.stats.Optimistic++
		h.admittedOptimistically = true
		a.sendRequest(h)
		return h.admitOnDebt(now), true
	}
	return v, false
}

// optimisticDivisor returns n such that this node may spend 1/n of a key's remaining units
// optimistically. Normally n is the number of serving nodes. A node that gets most of a busy key's
// traffic may spend more, or it would have to wait for every grant.
func (a *requester) optimisticDivisor(h *remoteKey) int {
	if a.now < h.soleUntil {
		return min(max(1, a.serving), soleDivisor)
	}
	return max(1, a.serving)
}

// remoteKeyFor updates h with the request's rule, and returns it. If h is nil, it creates the
// entry.
func (a *requester) remoteKeyFor(h *remoteKey, r *Request) *remoteKey {
	if h == nil {
		h = &remoteKey{balance: &balance{id: r.ID, usedAt: a.now}, rule: r.Rule}
		if a.keys[r.ID] = h; a.cached.len() < maxRemoteKeys {
			a.cached.push(h)
		} else {
			h.transient = true
			a.markActive(h)
		}
	}
	if h.rule.Limit != r.Rule.Limit || h.rule.Burst != r.Rule.Burst { // the key's plan or its limit has changed
		a.returnTokens(h)
		h.final, h.resetAt, h.retryAt = false, 0, 0
	}
	estimated := h.rule.Estimated || r.Rule.Estimated // sticky, since other requests with the same key may have fixed costs
	h.rule, h.limit, h.burst = r.Rule, r.Rule.Limit, r.Rule.Burst
	h.rule.Estimated = estimated
	return h
}

// refreshEstimate re-estimates a key's remaining units once the owner's last response is outdated.
// It uses this node's own copy of the count, if there is one.
func (a *requester) refreshEstimate(h *remoteKey) *remoteKey {
	if a.now >= max(h.resetAt, h.retryAt) {
		var k count.Key
		a.openKey(&k, a.counts, h.id, &h.rule)
		h.remaining, h.optimistic, h.final = max(0, k.Remaining), h.debt+h.request.debt, false
		h.resetAt = a.now + max(int64(k.Reset()), recheckAfter)
		h.retryAt = a.now + int64(k.WaitFor(1))
	}
	return h
}

func (a *requester) wait(r *Request, w *Waiter) {
	h := a.keys[r.ID]
	isNew := h == nil
	if h = a.remoteKeyFor(h, r); isNew {
		h.recordDemand(a.now, r.Cost)
	}
	if slices.ContainsFunc(h.waiters, func(other *Waiter) bool { return !other.probe }) {
		h.overlapUntil = a.now + overlapFor
	}
	h.waiters = append(h.waiters, w)
	a.stats.Waited++
	a.sendRequest(h)
}

func (a *requester) markActive(h *remoteKey) {
	if !h.isActive {
		h.isActive, a.active = true, append(a.active, h)
	}
}

// sendRequest sends a token request for a key, unless one is already in flight or the key has no
// owner yet.
func (a *requester) sendRequest(h *remoteKey) {
	a.markActive(h)
	to, substitute := a.route(h.id)
	if h.request.to != nil || to == nil {
		return
	}
	a.returnTokens(h)
	// The receiver of a retry may not have noticed the owner's failure yet, and must not forward it.
	repeated := h.resentNumber != 0 && h.resentNumber == h.request.number
	request := wire.TokenRequest{Number: a.number(), ID: h.id, Rule: h.rule, Debt: h.debt, Forwarded: substitute || repeated}
	cost := h.addNeeds(&request)
	request.Spare, h.admittedOptimistically = a.spareWanted(h, to, request.Need, cost), false
	request.ValidFor = max(h.request.validFor, minValidity+2*time.Duration(to.link.RTT()))
	//mutant:last-seen set $1.resetAt-$0.now
	left := h.usedUntil - a.now - to.link.RTT()
	if to != h.source && h.used > 0 && h.rule.Kind == count.Window && left > 0 {
		request.Seen = count.Copy{Tag: h.tag, Used: h.used, TTL: time.Duration(left)}
	}
	h.request, h.debt = inflightRequest{to, to.session, request.Number, a.now, request.Need, request.Debt, h.request.validFor}, 0
	request.Code(a.begin(wire.KindTokenRequest))
	a.enqueue(to)
}

// spareWanted returns the number of tokens to lease on top of what the waiting client requests
// need. cost is the highest cost among those requests.
//
// A node admits requests from leased tokens without contacting the owner, even after another node
// has put the key into debt. An estimated cost can be far below the actual cost, so each such
// request can exceed the limit by an entire call (rule "no-spare-for-debts").
func (a *requester) spareWanted(h *remoteKey, to *peer, need, cost int64) int64 {
	switch demand := h.demand / demandUnit; {
	case h.rule.Strict || h.rule.Sum || a.leaving || h.transient || h.refuses(a.now, 1):
	//mutant:no-spare-for-debts set false
	case need == 0 && !h.admittedOptimistically:
	case a.far(to):
		return demand * 7 / 10
	//mutant:no-spare-for-debts/estimates set false
	case h.rule.Estimated && h.rule.Period >= count.PersistentPeriod:
	case leasable(&h.rule, false) && demand >= hotRequests*cost && h.worthLeasing(a.now, cost):
		return 2 * demand // the demand decays, and another round trip costs more than returning unused tokens
	}
	return 0
}

// addNeeds fills in the tokens that the waiting client requests need, and returns the highest of
// their costs.
func (h *remoteKey) addNeeds(request *wire.TokenRequest) (highest int64) {
	var probed int64
	for _, w := range h.waiters {
		if w.probe {
			probed = w.cost
		} else if request.Need, highest = min(request.Need+w.cost, count.MaxLimit), max(highest, w.cost); w.cost > 0 && (request.Minimum == 0 || w.cost < request.Minimum) {
			request.Minimum = w.cost
		}
	}
	if request.Need == 0 {
		request.Minimum = probed // so that the response reports when the probed cost will fit
	}
	return max(highest, 1)
}

// handleResponse applies an owner's response to the key's state, and completes the waiting client
// requests. A late response to an abandoned request is refunded, so that the key is not charged twice.
func (a *requester) handleResponse(from *peer, in *wire.TokenResponse) {
	h, now := a.keys[in.ID], a.now
	if h == nil || h.request.to == nil || h.request.number != in.Number {
		if h != nil && in.Tokens > 0 { // a late response to an abandoned request
			a.sendReturnOnce(from, &wire.TokenReturn{ID: h.id, Tokens: in.Tokens, Rule: h.rule, Tag: in.Tag, Forwarded: true})
			a.sendLeaseReport(from, &wire.LeaseReport{Number: in.Number, ID: h.id})
		}
		if h != nil && h.resentNumber == in.Number && h.resentDebt > 0 && !h.rule.Strict {
			a.sendReturnOnce(from, &wire.TokenReturn{ID: h.id, Tokens: h.resentDebt, Rule: h.rule, Tag: count.AnyShard, Forwarded: true})
			h.resentDebt = 0
		}
		return
	}
	short, usable := in.Tokens < h.request.need, h.request.sent+int64(in.ValidFor)
	if h.soleUntil = 0; !in.Leased && in.Tokens-h.request.need > in.Remaining/int64(max(1, a.serving)) {
		h.soleUntil = min(usable, now+leaseDuration(&h.rule, true))
	}
	h.request.to, h.request.debt = nil, 0
	h.remaining, h.optimistic, h.final = in.Remaining, h.debt, in.Cause == wire.Spent && (short || !in.Leased)
	h.respondedAt, h.resetAt, h.retryAt = now, now+int64(in.Reset), now+int64(in.Retry)
	if h.tokens, h.used = in.Tokens, in.Used; in.Tokens > 0 {
		h.tag, h.source, h.until = in.Tag, from, min(usable, now+leaseDuration(&h.rule, a.far(from)))
		h.usedUntil = h.request.sent + int64(in.Reset)
		a.recordLease(h, in.Number, in.Tokens-h.request.need)
	}
	// Tokens that arrive late would be spent in a different period than the one that the owner
	// counted them in. Only a fixed window that is not strict tolerates that.
	//mutant:tokens-in-time set false
	if in.Tokens > 0 && now >= usable && (h.rule.Strict || h.rule.Kind != count.Window) {
		h.request.validFor, h.final = min(2*time.Duration(now-h.request.sent), time.Duration(requestTimeout)), false
		a.returnTokens(h)
	} else {
		if in.Tokens > 0 { // one late response must not extend the validity of all later grants
			h.request.validFor = min(h.request.validFor, 2*time.Duration(now-h.request.sent))
		}
		a.serve(h, in.Cause)
	}
	h.final, h.refunded = h.final && !h.refunded, false // do not cache a refusal that a refund has overtaken
	if short || now >= h.until {
		a.returnTokens(h)
	}
	if len(h.waiters) > 0 || h.debt > 0 && !h.floods(now) {
		a.sendRequest(h)
	}
}

// serve completes the waiting client requests that the owner's response decides, and pays off debt
// with any tokens that are left.
func (a *requester) serve(h *remoteKey, cause wire.Cause) {
	h.waiters = slices.DeleteFunc(h.waiters, func(w *Waiter) bool {
		switch {
		case w.probe:
			w.Done(h.probeVerdict(a.now, w.cost))
		case cause != wire.Spent:
			w.Done(h.refuse(a.now, cause))
		case h.spend(w.cost) || w.cost == 0 && h.remaining > 0:
			w.Done(h.admit(a.now))
		case (h.final || w.cost == 0) && max(w.cost, 1) > h.tokens+h.remaining:
			w.Done(h.refuse(a.now, wire.Spent))
		default:
			return false
		}
		return true
	})
	paid := min(h.debt, h.tokens)
	h.tokens, h.debt, h.optimistic = h.tokens-paid, h.debt-paid, h.optimistic-paid
}

func (a *requester) timeout(id uint64, w *Waiter) {
	h := a.keys[id]
	if h == nil {
		return
	}
	if i := slices.Index(h.waiters, w); i >= 0 {
		h.waiters = slices.Delete(h.waiters, i, i+1)
		a.decideLocally(h, w)
	}
}

// decideLocally decides a client request without the owner's response. It admits the request if the
// local estimate allows, because wrongly refusing a key is the worse error. A strict limit always
// refuses.
func (a *requester) decideLocally(h *remoteKey, w *Waiter) {
	if w.probe {
		w.Done(h.probeVerdict(a.now, w.cost))
		return
	}
	a.stats.TimedOut++
	switch {
	case h.rule.Strict:
		w.Done(h.refuse(a.now, wire.Unreachable))
	case a.refreshEstimate(h).spendOptimistically(w.cost, 1):
		w.Done(h.admitOnDebt(a.now))
	default:
		w.Done(h.refuse(a.now, wire.Spent))
	}
}

func (a *requester) correct(r *Request, tag uint32) {
	h := a.remoteKeyFor(a.keys[r.ID], r)
	if r.Cost > 0 {
		h.rule.Estimated = true // also covers a frontend that reports costs only afterwards
		var paid int64
		if a.now < h.until {
			paid = min(r.Cost, h.tokens)
		}
		h.tokens, h.debt, h.optimistic = h.tokens-paid, min(h.debt+r.Cost-paid, count.MaxLimit), min(h.optimistic+r.Cost-paid, count.MaxLimit)
		if h.debt > 0 {
			a.sendRequest(h)
		}
		return
	}
	cancelled := min(-r.Cost, h.debt)
	h.debt, h.optimistic = h.debt-cancelled, max(0, h.optimistic-cancelled)
	switch n := -r.Cost - cancelled; {
	case n == 0:
	case h.tokens > 0 && tag == h.tag && a.now < h.until: // the tokens go back into the lease that the owner still tracks
		h.tokens += n
	default:
		h.remaining, h.refunded = h.remaining+n, h.request.to != nil
		a.sendReturn(nil, &wire.TokenReturn{ID: r.ID, Tokens: n, Rule: r.Rule, Tag: tag})
	}
}

func (a *requester) tick(gap int64) {
	a.watchReturns()
	a.reportLeases()
	a.active = slices.DeleteFunc(a.active, func(h *remoteKey) bool {
		a.watch(h)
		if h.isActive = h.busy(); !h.isActive && h.transient {
			a.endTransient(h)
		}
		return !h.isActive
	})
	due := (int64(a.cached.len())*min(gap, keySweepInterval) + keySweepInterval - 1) / keySweepInterval
	if a.leaving {
		due = int64(a.cached.len())
	}
	for range due {
		h := a.cached.pop()
		if a.now >= h.until || a.leaving {
			a.returnTokens(h)
		}
		if h.isActive || h.tokens > 0 || h.reporting || a.worthKeeping(h) {
			a.cached.push(h)
		} else {
			a.evict(h)
		}
	}
}

func (a *requester) evict(h *remoteKey) {
	delete(a.keys, h.id)
	a.balanceCache.remove(h.balance)
}

// worthKeeping reports whether a remoteKey without tokens should stay cached. Without the cached
// state, a node far from the owner would optimistically admit requests of a key that is nearly
// exhausted.
func (a *requester) worthKeeping(h *remoteKey) bool {
	owner, _ := a.route(h.id)
	far := a.far(owner)
	//mutant:advance-part/remember set false at 3
	return a.now-h.usedAt < leaseDuration(&h.rule, far) || a.expectsLate(h) ||
		far && a.now < max(h.resetAt, h.retryAt) && h.rule.HalfSpent(h.remaining) && a.cached.len() < maxRemoteKeys/2
}

// expectsLate reports whether a paused owner may still respond to an abandoned token request.
func (a *requester) expectsLate(h *remoteKey) bool {
	age := a.now - h.request.sent
	return h.resentNumber != 0 && (age < requestTimeout || age < maxOwnerPause && a.cached.len() < maxRemoteKeys/2)
}

// watch times out client requests that have waited too long, and resends the key's token request if
// no response is expected.
func (a *requester) watch(h *remoteKey) {
	for len(h.waiters) > 0 && a.now-h.waiters[0].since > maxWait {
		a.timeout(h.id, h.waiters[0])
	}
	if request := &h.request; request.to != nil && a.shouldRetry(h) {
		h.debt, h.resentNumber, h.resentDebt = h.debt+request.debt, request.number, request.debt
		request.to, request.debt = nil, 0
	}
	if h.busy() {
		a.sendRequest(h)
	}
}

// shouldRetry reports whether the key's in-flight token request should be abandoned and resent now.
func (a *requester) shouldRetry(h *remoteKey) bool {
	request := &h.request
	to, _ := a.route(h.id)
	// Before this time the response is not overdue, and packets that were sent before a network
	// failure may still arrive.
	due := request.sent + busyTick
	if request.session == request.to.session && a.now-request.sent < requestTimeout && (!request.to.silent || to == request.to) {
		if owners := a.placementOf(h.id); request.to == owners[0] && request.to.link.Overdue(a.now, silenceTimeout/2) {
			a.confirmPath(owners[1], due) // check the path to the replica early, so that a failover need not wait for it
		}
		return false
	}
	//mutant:repeat-where-heard set true at 2
	return a.now >= due && a.confirmPath(to, due)
}

// confirmPath reports whether a packet from the peer has arrived since the given time. If not, it
// makes sure that the peer has a packet to acknowledge.
//
// Every node that receives a token request charges the key, whether or not its response arrives. If
// this node could send but not receive, and retried at one peer after another, the key would be
// charged at all of them (rule "repeat-where-heard").
func (a *requester) confirmPath(p *peer, since int64) bool {
	if p == nil || p == a.self || !p.silent && p.link.ReceivedSince(since) {
		return true
	}
	if p.link.Backlog() == 0 {
		a.sendLeaseReport(p, new(wire.AllFeatures.Announcement())) // a no-op item in every release
	}
	return false
}

func (h *remoteKey) busy() bool { return h.request.to != nil || len(h.waiters) > 0 || h.debt > 0 }

// drained reports whether this node has no open token requests, debts or leased tokens.
func (a *requester) drained() bool {
	return len(a.active) == 0 && !slices.ContainsFunc(a.cached.items[a.cached.head:], func(h *remoteKey) bool { return h.tokens > 0 })
}
