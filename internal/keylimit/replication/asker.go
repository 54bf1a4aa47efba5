package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// waitMost is the longest wait of a request. It covers the death of a home and a slow round trip.
	waitMost = int64(2500 * time.Millisecond)
	// askLife is when an ask is given up for another.
	askLife = int64(3 * time.Second)
	// pauseMost is the longest pause of a home after which its late answers are undone.
	pauseMost = int64(30 * time.Second)
	// sweepHolders is the time in which every holder is looked at.
	sweepHolders = int64(500 * time.Millisecond)
	// holdersMost is how many keys are remembered. Beyond it, a key is forgotten when its ask is over.
	holdersMost = 1 << 16
	// The only node that borrows a key may advance this part of its rest: half of what it is granted.
	soleParts = 4
	// A near home is asked for every request of a limit up to this size, for a minute or longer. The
	// limit itself bounds those asks. The key's figures are then exact.
	smallLimit = 500
	// stayLeast is added to the round trips for which tokens must stay usable.
	stayLeast = 20 * time.Millisecond
)

// asker gets tokens from the homes, and spends them.
type asker struct {
	*cluster
	counts  *count.Counts // may have a copy of a key
	holders map[uint64]*holder
	atHand  atHand
	kept    ring[*holder] // all of them, but those beyond holdersMost
	asking  []*holder     // with requests that wait or are owed

	borrowing []*holder // with spare tokens
	reportDue int64
	returning []returned
}

func (a *asker) take(r *Request, home *peer) (v Verdict, decided bool) {
	now, far := a.now, a.far(home) && !r.Rule.Strict
	if r.Rule.Strict && a.present < a.majority() && a.metAll() {
		return Verdict{Cause: wire.Unreachable, Retry: time.Second}, true
	}
	h := a.holders[r.ID]
	if h == nil && !far {
		return v, false
	}
	h = a.holderOf(h, r)
	h.keep = keepOf(&r.Rule, far)
	h.note(now, r.Cost)
	switch {
	case now < h.until && h.spend(r.Cost):
		a.stats.FromTokens++
		a.atHand.put(h.purse)
		return h.admit(now), true
	case h.refuses(now, r.Cost):
		if now-h.answeredAt > recheckAfter {
			if !far {
				return v, false
			}
			a.ask(h)
		}
		a.stats.FromRefusal++
		return h.refuse(now, wire.Spent), true
	case h.floods(now) && h.advance(r.Cost, 1):
		a.stats.FromRefusal++
		a.list(h)
		return h.admitOwed(now), true
	case far && len(h.waiters) == 0 && a.guess(h).advance(r.Cost, a.partsFor(h)):
		a.stats.Advanced++
		h.hasAdvanced = true
		a.ask(h)
		return h.admitOwed(now), true
	}
	return v, false
}

// partsFor returns into how many parts a key's rest is divided for an advance. The node that has
// most of a busy key would otherwise wait for every grant.
func (a *asker) partsFor(h *holder) int {
	if a.now < h.soleUntil {
		return min(max(1, a.serving), soleParts)
	}
	return max(1, a.serving)
}

// holderOf returns h, or a new holder if that is nil, under the request's rule.
func (a *asker) holderOf(h *holder, r *Request) *holder {
	if h == nil {
		h = &holder{purse: &purse{id: r.ID, usedAt: a.now}, rule: r.Rule}
		if a.holders[r.ID] = h; a.kept.len() < holdersMost {
			a.kept.push(h)
		} else {
			h.passing = true
			a.list(h)
		}
	}
	if h.rule.Limit != r.Rule.Limit || h.rule.Burst != r.Rule.Burst { // another plan, or a new limit
		a.giveBack(h)
		h.final, h.resetAt, h.retryAt = false, 0, 0
	}
	estimated := h.rule.Estimated || r.Rule.Estimated // other requests of the key may have fixed costs
	h.rule, h.limit, h.burst = r.Rule, r.Rule.Limit, r.Rule.Burst
	h.rule.Estimated = estimated
	return h
}

// guess renews what a holder believes to be left, once the last answer is out of date. This node's
// own copy of the key, if it has one, is better than nothing.
func (a *asker) guess(h *holder) *holder {
	if a.now >= max(h.resetAt, h.retryAt) {
		var k count.Key
		a.openKey(&k, a.counts, h.id, &h.rule)
		h.rest, h.advanced, h.final = max(0, k.Rest), h.owed+h.ask.owed, false
		h.resetAt = a.now + max(int64(k.Reset()), recheckAfter)
		h.retryAt = a.now + int64(k.Until(1))
	}
	return h
}

func (a *asker) wait(r *Request, w *Waiter) {
	h := a.holders[r.ID]
	isNew := h == nil
	if h = a.holderOf(h, r); isNew {
		h.note(a.now, r.Cost)
	}
	if slices.ContainsFunc(h.waiters, func(other *Waiter) bool { return !other.probe }) {
		h.overlapUntil = a.now + overlapFor
	}
	h.waiters = append(h.waiters, w)
	a.stats.Waited++
	a.ask(h)
}

func (a *asker) list(h *holder) {
	if !h.listed {
		h.listed, a.asking = true, append(a.asking, h)
	}
}

// ask sends an ask, unless one is on its way or there is no home yet.
func (a *asker) ask(h *holder) {
	a.list(h)
	to, substitute := a.route(h.id)
	if h.ask.to != nil || to == nil {
		return
	}
	a.giveBack(h)
	// The receiver of a repeated ask may not have noticed the owner's failure yet, and must not pass it on.
	repeated := h.resentNumber != 0 && h.resentNumber == h.ask.number
	ask := wire.Ask{Number: a.number(), ID: h.id, Rule: h.rule, Owed: h.owed, Forwarded: substitute || repeated}
	cost := h.addNeeds(&ask)
	ask.Want, h.hasAdvanced = a.spareWanted(h, to, ask.Need, cost), false
	ask.Stay = max(h.ask.stay, stayLeast+2*time.Duration(to.link.RTT()))
	//mutant:last-seen set $1.resetAt-$0.now
	left := h.usedUntil - a.now - to.link.RTT()
	if to != h.source && h.used > 0 && h.rule.Kind == count.Window && left > 0 {
		ask.Seen = count.Copy{Tag: h.tag, Used: h.used, Left: time.Duration(left)}
	}
	h.ask, h.owed = openAsk{to, to.session, ask.Number, a.now, ask.Need, ask.Owed, h.ask.stay}, 0
	ask.Code(a.begin(wire.KindAsk))
	a.to(to)
}

// spareWanted returns how many tokens to ask for beyond the need of the waiting requests, the highest of
// which has that cost.
//
// A node admits requests from spare tokens without asking, even after the key has run into debt at another
// node. An estimate can be far below the true cost, so each such request can exceed the limit by a whole
// call (rule "no-spare-for-debts").
func (a *asker) spareWanted(h *holder, to *peer, need, cost int64) int64 {
	switch lately := h.lately / latelyUnit; {
	case h.rule.Strict || h.rule.Sum || a.leaving || h.passing || h.refuses(a.now, 1):
	//mutant:no-spare-for-debts set false
	case need == 0 && !h.hasAdvanced:
	case a.far(to):
		return lately * 7 / 10
	//mutant:no-spare-for-debts/estimates set false
	case h.rule.Estimated && h.rule.Period >= count.LastingPeriod:
	case lendable(&h.rule, false) && lately >= hotRequests*cost && h.worthBorrowing(a.now, cost):
		return 2 * lately // the sum fades, and an ask costs more than tokens that go back
	}
	return 0
}

// addNeeds writes what the waiting requests need into an ask, and returns the highest of their costs.
func (h *holder) addNeeds(ask *wire.Ask) (highest int64) {
	var probed int64
	for _, w := range h.waiters {
		if w.probe {
			probed = w.cost
		} else if ask.Need, highest = min(ask.Need+w.cost, count.MaxLimit), max(highest, w.cost); w.cost > 0 && (ask.Least == 0 || w.cost < ask.Least) {
			ask.Least = w.cost
		}
	}
	if ask.Need == 0 {
		ask.Least = probed // the answer says when that much fits
	}
	return max(highest, 1)
}

func (a *asker) answered(from *peer, in *wire.Answer) {
	h, now := a.holders[in.ID], a.now
	if h == nil || h.ask.to == nil || h.ask.number != in.Number {
		if h != nil && in.Tokens > 0 { // the ask was given up
			a.backOnce(from, &wire.Back{ID: h.id, Tokens: in.Tokens, Rule: h.rule, Tag: in.Tag, Forwarded: true})
			a.tell(from, &wire.Held{Number: in.Number, ID: h.id})
		}
		if h != nil && h.resentNumber == in.Number && h.resentOwed > 0 && !h.rule.Strict {
			a.backOnce(from, &wire.Back{ID: h.id, Tokens: h.resentOwed, Rule: h.rule, Tag: count.AnyLot, Forwarded: true})
			h.resentOwed = 0
		}
		return
	}
	short, usable := in.Tokens < h.ask.need, h.ask.sent+int64(in.Hold)
	if h.soleUntil = 0; !in.Lent && in.Tokens-h.ask.need > in.Rest/int64(max(1, a.serving)) {
		h.soleUntil = min(usable, now+keepOf(&h.rule, true))
	}
	h.ask.to, h.ask.owed = nil, 0
	h.rest, h.advanced, h.final = in.Rest, h.owed, in.Cause == wire.Spent && (short || !in.Lent)
	h.answeredAt, h.resetAt, h.retryAt = now, now+int64(in.Reset), now+int64(in.Retry)
	if h.tokens, h.used = in.Tokens, in.Used; in.Tokens > 0 {
		h.tag, h.source, h.until = in.Tag, from, min(usable, now+keepOf(&h.rule, a.far(from)))
		h.usedUntil = h.ask.sent + int64(in.Reset)
		a.borrow(h, in.Number, in.Tokens-h.ask.need)
	}
	// Tokens that come late would count in another period than the home thinks. Only a plain window
	// can bear that.
	//mutant:tokens-in-time set false
	if in.Tokens > 0 && now >= usable && (h.rule.Strict || h.rule.Kind != count.Window) {
		h.ask.stay, h.final = min(2*time.Duration(now-h.ask.sent), time.Duration(askLife)), false
		a.giveBack(h)
	} else {
		if in.Tokens > 0 { // one late answer must not lengthen every later period
			h.ask.stay = min(h.ask.stay, 2*time.Duration(now-h.ask.sent))
		}
		a.serve(h, in.Cause)
	}
	h.final, h.refunded = h.final && !h.refunded, false // such a refusal is not remembered
	if short || now >= h.until {
		a.giveBack(h)
	}
	if len(h.waiters) > 0 || h.owed > 0 && !h.floods(now) {
		a.ask(h)
	}
}

// serve decides the waiting requests that an answer decides.
func (a *asker) serve(h *holder, cause wire.Cause) {
	h.waiters = slices.DeleteFunc(h.waiters, func(w *Waiter) bool {
		switch {
		case w.probe:
			w.Done(h.standing(a.now, w.cost))
		case cause != wire.Spent:
			w.Done(h.refuse(a.now, cause))
		case h.spend(w.cost) || w.cost == 0 && h.rest > 0:
			w.Done(h.admit(a.now))
		case (h.final || w.cost == 0) && max(w.cost, 1) > h.tokens+h.rest:
			w.Done(h.refuse(a.now, wire.Spent))
		default:
			return false
		}
		return true
	})
	paid := min(h.owed, h.tokens)
	h.tokens, h.owed, h.advanced = h.tokens-paid, h.owed-paid, h.advanced-paid
}

func (a *asker) hurry(id uint64, w *Waiter) {
	h := a.holders[id]
	if h == nil {
		return
	}
	if i := slices.Index(h.waiters, w); i >= 0 {
		h.waiters = slices.Delete(h.waiters, i, i+1)
		a.decideAlone(h, w)
	}
}

// decideAlone decides without the home. Refusing a key within its limit is the worse error, unless
// the limit is strict.
func (a *asker) decideAlone(h *holder, w *Waiter) {
	if w.probe {
		w.Done(h.standing(a.now, w.cost))
		return
	}
	a.stats.Hurried++
	switch {
	case h.rule.Strict:
		w.Done(h.refuse(a.now, wire.Unreachable))
	case a.guess(h).advance(w.cost, 1):
		w.Done(h.admitOwed(a.now))
	default:
		w.Done(h.refuse(a.now, wire.Spent))
	}
}

func (a *asker) correct(r *Request, tag uint32) {
	h := a.holderOf(a.holders[r.ID], r)
	if r.Cost > 0 {
		h.rule.Estimated = true // also for a frontend that learns of costs only afterwards
		var paid int64
		if a.now < h.until {
			paid = min(r.Cost, h.tokens)
		}
		h.tokens, h.owed, h.advanced = h.tokens-paid, min(h.owed+r.Cost-paid, count.MaxLimit), min(h.advanced+r.Cost-paid, count.MaxLimit)
		if h.owed > 0 {
			a.ask(h)
		}
		return
	}
	unowed := min(-r.Cost, h.owed)
	h.owed, h.advanced = h.owed-unowed, max(0, h.advanced-unowed)
	switch n := -r.Cost - unowed; {
	case n == 0:
	case h.tokens > 0 && tag == h.tag && a.now < h.until: // the home knows of this loan
		h.tokens += n
	default:
		h.rest, h.refunded = h.rest+n, h.ask.to != nil
		a.back(nil, &wire.Back{ID: r.ID, Tokens: n, Rule: r.Rule, Tag: tag})
	}
}

func (a *asker) tick(gap int64) {
	a.watchReturns()
	a.report()
	a.asking = slices.DeleteFunc(a.asking, func(h *holder) bool {
		a.watch(h)
		if h.listed = h.busy(); !h.listed && h.passing {
			a.pass(h)
		}
		return !h.listed
	})
	due := (int64(a.kept.len())*min(gap, sweepHolders) + sweepHolders - 1) / sweepHolders
	if a.leaving {
		due = int64(a.kept.len())
	}
	for range due {
		h := a.kept.pop()
		if a.now >= h.until || a.leaving {
			a.giveBack(h)
		}
		if h.listed || h.tokens > 0 || h.reporting || a.worthKeeping(h) {
			a.kept.push(h)
		} else {
			a.forget(h)
		}
	}
}

func (a *asker) forget(h *holder) {
	delete(a.holders, h.id)
	a.atHand.remove(h.purse)
}

// worthKeeping reports whether a holder without tokens still knows something. Without it, a node
// far from the home would advance a key that is nearly spent.
func (a *asker) worthKeeping(h *holder) bool {
	home, _ := a.route(h.id)
	far := a.far(home)
	//mutant:advance-part/remember set false at 3
	return a.now-h.usedAt < keepOf(&h.rule, far) || a.expectsLate(h) ||
		far && a.now < max(h.resetAt, h.retryAt) && h.rule.HalfSpent(h.rest) && a.kept.len() < holdersMost/2
}

// expectsLate reports whether a paused home may still answer an ask that was given up.
func (a *asker) expectsLate(h *holder) bool {
	age := a.now - h.ask.sent
	return h.resentNumber != 0 && (age < askLife || age < pauseMost && a.kept.len() < holdersMost/2)
}

// watch sends an ask anew if its answer will not come, and ends the waits that are too long.
func (a *asker) watch(h *holder) {
	for len(h.waiters) > 0 && a.now-h.waiters[0].since > waitMost {
		a.hurry(h.id, h.waiters[0])
	}
	if ask := &h.ask; ask.to != nil && a.givesUp(h) {
		h.owed, h.resentNumber, h.resentOwed = h.owed+ask.owed, ask.number, ask.owed
		ask.to, ask.owed = nil, 0
	}
	if h.busy() {
		a.ask(h)
	}
}

// givesUp reports whether a holder's open ask is to be repeated now.
func (a *asker) givesUp(h *holder) bool {
	ask := &h.ask
	to, _ := a.route(h.id)
	// Until then its answer is not overdue, and packets that were sent before a cut may still arrive.
	due := ask.sent + busyTick
	if ask.session == ask.to.session && a.now-ask.sent < askLife && (!ask.to.silent || to == ask.to) {
		if owners := a.orderOf(h.id); ask.to == owners[0] && ask.to.link.Overdue(a.now, patience/2) {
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
func (a *asker) confirmPath(p *peer, since int64) bool {
	if p == nil || p == a.self || !p.silent && p.link.HeardSince(since) {
		return true
	}
	if p.link.Backlog() == 0 {
		a.tell(p, new(wire.AllFeatures.Held())) // an item that changes nothing, in any release
	}
	return false
}

func (h *holder) busy() bool { return h.ask.to != nil || len(h.waiters) > 0 || h.owed > 0 }

// settled reports whether this node owes nothing and holds no tokens.
func (a *asker) settled() bool {
	return len(a.asking) == 0 && !slices.ContainsFunc(a.kept.items[a.kept.head:], func(h *holder) bool { return h.tokens > 0 })
}
