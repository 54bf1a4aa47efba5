package demand

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// decision is a class's demand, with the reason of the last rule that changed it.
type decision struct {
	rate   allocator.Rate
	reason Reason
}

// raise applies a rule that demands at least the given rate. In a tie, the earlier reason stays.
func (d *decision) raise(rate allocator.Rate, reason Reason) {
	if rate > d.rate {
		*d = decision{rate, reason}
	}
}

// decide applies the rules to each class of the node at roster position pos, which is negative for a
// node that is not in the roster. It sets class.demand and m.excessRetries.
func (m *Meter) decide(alloc *allocator.Allocator, pos int) {
	var unused allocator.Rate // the node's base, less the demand of all classes
	for k, c := range m.classes {
		var base, configured allocator.Rate
		if pos >= 0 {
			base = alloc.BaseInForce(k, pos)
			configured = alloc.Base(k, pos)
		}
		c.demand = decision{c.freshRate, ReasonTraffic}
		c.addBursts()
		c.addRetries(base)
		c.addRefusal(base)
		c.addQueue(base, configured, m.cfg.Limit)
		unused += base - c.demand.rate
	}
	m.assignUnusedBase(max(unused, 0))
	if pos < 0 {
		return
	}
	for k, c := range m.classes {
		base := alloc.BaseInForce(k, pos)
		if c.level.decides {
			m.followLevel(k, base)
		}
		if c.bursts.yields && c.bursts.need.Claim > 0 {
			c.demand = decision{0, ReasonBucketFull}
		}
		c.addDebt(base)
		if m.Starved() && c.demand.rate > base { // like early retries, the rest gets only what no other node needs
			m.excessRetries[k] += (c.demand.rate - base) / ledger.DemandGrain * ledger.DemandGrain
			c.demand.rate = base
		}
	}
}

// addBursts adds the rate for requests that wait for tokens from peers, or for the refill after a
// burst. burst.go has chosen the larger of the two.
func (c *class) addBursts() {
	reason := ReasonRefill
	if c.bursts.queued >= c.bursts.extra {
		reason = ReasonWaiting
	}
	c.demand.raise(c.freshRate+c.bursts.extra, reason)
}

// addRetries counts repeats (early retries) up to the class's base, because a node must not lend
// capacity while it refuses requests.
func (c *class) addRetries(base allocator.Rate) {
	c.demand.raise(min(c.freshRate+c.repeatRate, base), ReasonRetries)
}

// addRefusal demands the whole base after a refusal. [Meter.claimSpan] says when and why.
func (c *class) addRefusal(base allocator.Rate) {
	if c.claiming {
		c.demand.raise(base, ReasonRefusal)
	}
}

// addQueue adds the requests that a frontend has queued for the node's own rate. configured is the
// class's base before any takeover.
func (c *class) addQueue(base, configured, limit allocator.Rate) {
	q := &c.queue
	if q.rate > 0 {
		c.demand.raise(min(c.freshRate+q.rate, limit), ReasonQueue)
	}
	// A long queue does not show how much more its senders have, so the node keeps its base.
	if q.rate > c.freshRate && !q.byTenant {
		c.demand.raise(base, ReasonLongQueue)
	}
	// Peers may have taken over the base of a node that has just started.
	if q.starting {
		c.demand.raise(configured, ReasonStarting)
	}
}

// assignUnusedBase extends addRetries and addRefusal to the part of the node's base that no class
// demands, in the order of the classes. The repeats that this does not cover either go into
// m.excessRetries.
func (m *Meter) assignUnusedBase(unused allocator.Rate) {
	for k, c := range m.classes {
		withRetries := min(c.freshRate+c.repeatRate, m.cfg.Limit)
		available := c.demand.rate + unused
		c.demand.raise(min(withRetries, available), ReasonRetries)
		if c.claiming {
			c.demand.raise(available, ReasonRefusal)
		}
		unused = available - c.demand.rate
		m.excessRetries[k] = max(withRetries-c.demand.rate, 0) / ledger.DemandGrain * ledger.DemandGrain
		// Retries are counted only up to the limit, and peers take any excess there to mean "or more". A
		// node that demands the whole limit must report one too, or a flood would look like a full load.
		if c.repeatRate > 0 && c.freshRate+c.repeatRate > m.cfg.Limit {
			m.excessRetries[k] = max(m.excessRetries[k], ledger.DemandGrain)
		}
	}
}

// addDebt raises the demand of a class whose bucket has a negative balance (a debt). A debt arises
// all at once, so the rate estimate does not show it. If the node lent its share while in debt, the
// bucket would not fill, and the node would refuse its next request however late that request
// arrived.
func (c *class) addDebt(base allocator.Rate) {
	if c.debtRate > 0 {
		c.demand.raise(max(c.debtRate, base), ReasonDebt)
	}
}
