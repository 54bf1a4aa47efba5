package quota

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// A proxy that asks sends its node each request for which it has no token. Its quota therefore only saves
// questions. Too small a quota refuses nothing, whereas rate that a proxy does not use is lost to the
// requests that wait at the node. So such a proxy gets:
//
//   - the rate that it has needed in every recent poll, which leaves pages and batches to the node,
//     or its latest rate during a flood;
//   - room to grow, while the node's own bucket needs no refill. Bursts get it only if it covers them
//     entirely, because their other requests would wait at the node for the rate that the proxy holds;
//   - nothing for a class whose requests the node must see;
//   - nothing instead of a quota that would waste its tokens (worthwhile);
//   - other classes' reserves only as far as questions would cost too much (leftToLenders).

// trafficPolls is the number of polls in which a rate must have been needed. They last about as long as a
// class needs to become flooded, and until then its requests wait at the node.
const trafficPolls = 8

// cheapQuestions is the number of questions a second that a node and its proxies barely notice. HAProxy, the
// slower of the two proxies, can ask a few thousand.
const cheapQuestions = 100

// traffic holds the rates of a bucket's requests in the latest intervals between polls.
type traffic struct {
	rates   [trafficPolls]allocator.Rate // the newest first
	units   int64                        // reported since at
	at      int64
	refused bool // the proxy has refused requests by itself before its latest poll
}

func (t *traffic) record(now int64, b *bucketUse) {
	if t.at == 0 {
		t.at = now - int64(pollInterval)
	}
	t.refused = b.Refused > 0
	t.units = min(t.units+units(b.Admitted, 1)+units(b.Refused, 1)+units(b.Asked, 1), countMax)
	gap := now - t.at
	if gap < steadyCheckGap { // the intervals of fast polls are too short for a rate
		return
	}
	copy(t.rates[1:], t.rates[:])
	t.rates[0] = min(perSecond(t.units*unit, gap), demandMax)
	t.units, t.at = 0, now
}

// sustained returns the rate that the proxy is almost certain to use.
func (t *traffic) sustained() allocator.Rate { return slices.Min(t.rates[:]) }

// ceiling returns the highest rate that the proxy could be expected to use before its next poll.
func (t *traffic) ceiling() allocator.Rate { return 2 * slices.Max(t.rates[:]) }

// continues reports whether the latest requests are more than a single burst.
func (t *traffic) continues() bool { return min(t.rates[0], t.rates[1]) > 0 }

// asks reports whether the subscription belongs to a proxy that asks.
func (s *sub) asks() bool { return s.poll != nil && s.stream.asks }

// decidesAlone reports whether the subscription belongs to a polling proxy that cannot ask.
func (s *sub) decidesAlone() bool { return s.poll != nil && !s.stream.asks }

// askingDemand returns the demand of a proxy that asks.
func (p *pool) askingDemand(now int64, s *sub) allocator.Rate {
	l, t := p.limiter, &s.poll.traffic
	switch {
	case l.NeedsNode(now, p.class):
		return 0
	case t.refused && !l.MayFetch(p.class): // a flood, and no request waits at the node for this rate
		return t.rates[0]
	}
	return t.sustained()
}

// ownDemand returns the demand at the node's other frontends. It leaves out the questions that a quota is
// about to replace, or they would keep rate from that quota forever.
func (p *pool) ownDemand(live []*sub, demand []allocator.Rate) allocator.Rate {
	var replaced allocator.Rate
	for i, s := range live {
		if s.asks() {
			replaced = min(replaced+demand[i], p.asked.smooth)
		}
	}
	if replaced == 0 {
		return p.local.used
	}
	return max(p.local.smooth-replaced, 0)
}

// leftToLenders returns the part of the class's rate that stays at the node, although its proxies could use it.
//
// At the node, a class that borrows takes only tokens that the lending class has left over. A quota takes
// the rate itself, and leaves the lender no more than its estimated traffic: any rise or unevenness then
// drains a bucket that nothing refills. So proxies ask for borrowed tokens as far as that is cheap. At low
// limits the lender keeps its whole reserve, and at high ones a margin. No rate is lost either way.
func (p *pool) leftToLenders(now int64, live []*sub) allocator.Rate {
	left := p.limiter.Schedule().Revocable(now, p.class)
	for _, s := range live {
		if !s.asks() {
			return 0
		}
		left = min(left, allocator.Rate(mulDiv(s.cost*unit, cheapQuestions, 1)))
	}
	return left
}

// worthwhile reports whether the bucket of a quota would hold two requests. A bucket for one is full as soon
// as it can admit a request, so it loses what it earns until the next one arrives, however even the traffic.
//
// A proxy that has a quota keeps it down to a bucket of one and a half. Rate is unused while it moves, so it
// must not move with the noise of an estimate.
func (p *pool) worthwhile(s *sub, rate allocator.Rate) bool {
	least := 2 * s.cost * unit
	if s.reserved > 0 {
		least -= least / 4
	}
	return earned(rate, int64(sharedbucket.RateDepth(p.burst))) >= least
}

// dropWasteful takes away the shares of the proxies that ask, unless they are worthwhile.
func (p *pool) dropWasteful(live []*sub, share []allocator.Rate) {
	for i, s := range live {
		if s.asks() && !p.worthwhile(s, share[i]) {
			share[i] = 0
		}
	}
}

// fitAskers reduces the shares of the proxies that ask to their demand, and then adds room to grow. They get
// at most half of the spare rate, so that a burst at the node need not wait for a poll.
func (p *pool) fitAskers(now int64, live []*sub, demand, share []allocator.Rate, total allocator.Rate) {
	if !slices.ContainsFunc(live, (*sub).asks) {
		return
	}
	own := len(live)
	share[own] = min(share[own], demand[own])
	spare := total - share[own]
	wanted := make([]allocator.Rate, len(live))
	for i, s := range live {
		if s.asks() {
			share[i] = min(share[i], demand[i])
			wanted[i] = max(s.poll.traffic.ceiling()-share[i], 0)
		}
		spare -= share[i]
	}
	if l := p.limiter; l.NeedsNode(now, p.class) || !l.Stocked(now, p.class) {
		return
	}
	gains := make([]allocator.Rate, len(live))
	fillMaxMin(gains, wanted, max(spare, 0)/2)
	for i, gain := range gains {
		if gain == wanted[i] || live[i].poll.traffic.continues() {
			share[i] += gain
		}
	}
}
