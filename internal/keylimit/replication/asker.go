package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// maxWait is the longest wait of a request. It covers the death of a home and a slow round trip.
	maxWait = int64(2500 * time.Millisecond)
	// requestTimeout is when an ask is given up for another.
	requestTimeout = int64(3 * time.Second)
	// maxOwnerPause is the longest pause of a home after which its late answers are undone.
	maxOwnerPause = int64(30 * time.Second)
	// keySweepInterval is the time in which every holder is looked at.
	keySweepInterval = int64(500 * time.Millisecond)
	// maxRemoteKeys is how many keys are remembered. Beyond it, a key is forgotten when its ask is over.
	maxRemoteKeys = 1 << 16
	// The only node that borrows a key may advance this part of its rest: half of what it is granted.
	soleDivisor = 4
	// A near home is asked for every request of a limit up to this size, for a minute or longer. The
	// limit itself bounds those asks. The key's figures are then exact.
	smallLimit = 500
	// minValidity is added to the round trips for which tokens must stay usable.
	minValidity = 20 * time.Millisecond
)

// requester gets tokens from the homes, and spends them.
type requester struct {
	*cluster
	counts       *count.Counts // may have a copy of a key
	keys         map[uint64]*remoteKey
	balanceCache balanceCache
	cached       ring[*remoteKey] // all of them, but those beyond maxRemoteKeys
	active       []*remoteKey     // with requests that wait or are owed

	leasing   []*remoteKey // with spare tokens
	reportDue int64
	returning []pendingReturn
}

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

// optimisticDivisor returns into how many parts a key's rest is divided for an advance. The node that has
// most of a busy key would otherwise wait for every grant.
func (a *requester) optimisticDivisor(h *remoteKey) int {
	if a.now < h.soleUntil {
		return min(max(1, a.serving), soleDivisor)
	}
	return max(1, a.serving)
}

// remoteKeyFor returns h, or a new holder if that is nil, under the request's rule.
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
	if h.rule.Limit != r.Rule.Limit || h.rule.Burst != r.Rule.Burst { // another plan, or a new limit
		a.returnTokens(h)
		h.final, h.resetAt, h.retryAt = false, 0, 0
	}
	estimated := h.rule.Estimated || r.Rule.Estimated // other requests of the key may have fixed costs
	h.rule, h.limit, h.burst = r.Rule, r.Rule.Limit, r.Rule.Burst
	h.rule.Estimated = estimated
	return h
}

// refreshEstimate renews what a holder believes to be left, once the last answer is out of date. This node's
// own copy of the key, if it has one, is better than nothing.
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

// sendRequest sends an ask, unless one is on its way or there is no home yet.
func (a *requester) sendRequest(h *remoteKey) {
	a.markActive(h)
	to, substitute := a.route(h.id)
	if h.request.to != nil || to == nil {
		return
	}
	a.returnTokens(h)
	// The receiver of a repeated ask may not have noticed the owner's failure yet, and must not pass it on.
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

// spareWanted returns how many tokens to ask for beyond the need of the waiting requests, the highest of
// which has that cost.
//
// A node admits requests from spare tokens without asking, even after the key has run into debt at another
// node. An estimate can be far below the true cost, so each such request can exceed the limit by a whole
// call (rule "no-spare-for-debts").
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
		return 2 * demand // the sum fades, and an ask costs more than tokens that go back
	}
	return 0
}

// addNeeds writes what the waiting requests need into an ask, and returns the highest of their costs.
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
		request.Minimum = probed // the answer says when that much fits
	}
	return max(highest, 1)
}

func (a *requester) handleResponse(from *peer, in *wire.TokenResponse) {
	h, now := a.keys[in.ID], a.now
	if h == nil || h.request.to == nil || h.request.number != in.Number {
		if h != nil && in.Tokens > 0 { // the ask was given up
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
	// Tokens that come late would count in another period than the home thinks. Only a plain window
	// can bear that.
	//mutant:tokens-in-time set false
	if in.Tokens > 0 && now >= usable && (h.rule.Strict || h.rule.Kind != count.Window) {
		h.request.validFor, h.final = min(2*time.Duration(now-h.request.sent), time.Duration(requestTimeout)), false
		a.returnTokens(h)
	} else {
		if in.Tokens > 0 { // one late answer must not lengthen every later period
			h.request.validFor = min(h.request.validFor, 2*time.Duration(now-h.request.sent))
		}
		a.serve(h, in.Cause)
	}
	h.final, h.refunded = h.final && !h.refunded, false // such a refusal is not remembered
	if short || now >= h.until {
		a.returnTokens(h)
	}
	if len(h.waiters) > 0 || h.debt > 0 && !h.floods(now) {
		a.sendRequest(h)
	}
}

// serve decides the waiting requests that an answer decides.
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

// decideLocally decides without the home. Refusing a key within its limit is the worse error, unless
// the limit is strict.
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
		h.rule.Estimated = true // also for a frontend that learns of costs only afterwards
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
	case h.tokens > 0 && tag == h.tag && a.now < h.until: // the home knows of this loan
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

// worthKeeping reports whether a holder without tokens still knows something. Without it, a node
// far from the home would advance a key that is nearly spent.
func (a *requester) worthKeeping(h *remoteKey) bool {
	owner, _ := a.route(h.id)
	far := a.far(owner)
	//mutant:advance-part/remember set false at 3
	return a.now-h.usedAt < leaseDuration(&h.rule, far) || a.expectsLate(h) ||
		far && a.now < max(h.resetAt, h.retryAt) && h.rule.HalfSpent(h.remaining) && a.cached.len() < maxRemoteKeys/2
}

// expectsLate reports whether a paused home may still answer an ask that was given up.
func (a *requester) expectsLate(h *remoteKey) bool {
	age := a.now - h.request.sent
	return h.resentNumber != 0 && (age < requestTimeout || age < maxOwnerPause && a.cached.len() < maxRemoteKeys/2)
}

// watch sends an ask anew if its answer will not come, and ends the waits that are too long.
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

// shouldRetry reports whether a holder's open ask is to be repeated now.
func (a *requester) shouldRetry(h *remoteKey) bool {
	request := &h.request
	to, _ := a.route(h.id)
	// Until then its answer is not overdue, and packets that were sent before a cut may still arrive.
	due := request.sent + busyTick
	if request.session == request.to.session && a.now-request.sent < requestTimeout && (!request.to.silent || to == request.to) {
		if owners := a.placementOf(h.id); request.to == owners[0] && request.to.link.Overdue(a.now, silenceTimeout/2) {
			a.confirmPath(owners[1], due) // early, so that the failover does not wait for it
		}
		return false
	}
	//mutant:repeat-where-heard set true at 2
	return a.now >= due && a.confirmPath(to, due)
}

// confirmPath reports whether a peer has been heard since an instant. If not, it makes sure that the
// peer has a packet to acknowledge.
//
// Each node that receives an ask counts it, whether or not its answer arrives. If this node could send
// but not receive, and repeated its ask at one peer after the other, the key would pay at all of them
// (rule "repeat-where-heard").
func (a *requester) confirmPath(p *peer, since int64) bool {
	if p == nil || p == a.self || !p.silent && p.link.ReceivedSince(since) {
		return true
	}
	if p.link.Backlog() == 0 {
		a.sendLeaseReport(p, new(wire.AllFeatures.Announcement())) // an item that changes nothing, in any release
	}
	return false
}

func (h *remoteKey) busy() bool { return h.request.to != nil || len(h.waiters) > 0 || h.debt > 0 }

// drained reports whether this node owes nothing and holds no tokens.
func (a *requester) drained() bool {
	return len(a.active) == 0 && !slices.ContainsFunc(a.cached.items[a.cached.head:], func(h *remoteKey) bool { return h.tokens > 0 })
}
