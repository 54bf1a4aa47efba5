package envoy

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
)

// call is the state of one RPC. It is pooled, so nothing may keep a reference into it.
type call struct {
	request
	pool     *Door    // the frontend whose pool this call returns to
	results  []result // by descriptor
	tickets  []enforce.Ticket
	reported []enforce.Ticket // tickets for the costs of completed work that the call reports
	// decided is set once the budgets have decided this call's charges (tickets). Until then, the
	// tickets' outcomes are left over from the pooled object's previous use.
	decided bool
	now     int64
	waited  time.Duration // for tokens from peers
	out     out

	prediction *tokenwait.Prediction // nil unless tickets wait without the call, in shadow mode

	keyCheck *keycheck.Check // nil without key limits
	entries  []keycheck.Entry
	keyed    []keycheck.Descriptor

	found []finding
	paths pathMatch

	tree treeCall
}

// result is the outcome for one descriptor.
type result struct {
	class  *class // nil if the descriptor has no class to charge
	ticket int    // index into call.tickets, or -1
	ok     bool   // this descriptor is within its own limits, even if another descriptor fails the call
	denied bool   // refused by OnUnknown, or for a malformed host or path
	exempt bool   // matched a rule with Allow
	tenant string // the descriptor key whose value names the tenant
	reason enforce.Reason
	// predicted is set if call.prediction counts the ticket.
	predicted bool
	// afterwards is set if CostsAfterwards applies to the descriptor. done is the cost that the
	// descriptor reports for completed work, in units of its budget.
	afterwards bool
	done       int64
	// The following fields describe the descriptor's most restrictive limit, a class or a key
	// limit, for the response. answers is nil if no limit applies.
	answers *answer.Class
	label   string
	ofKey   bool
	limit   enforce.Binding
	cost    int64
}

// serve decides a decoded call, encodes the response, and writes the access log entry.
func (s *Service) serve(ctx context.Context, c *call) {
	c.keyCheck = s.keys.Open()
	s.evaluate(ctx, c)
	s.logAccess(ctx, c)
	c.keyCheck.Close()
}

// evaluate decides a decoded call and writes the response to c.out. It reports whether the call
// would pass without shadow mode.
func (s *Service) evaluate(ctx context.Context, c *call) bool {
	c.out = c.out[:0]
	c.results, c.tickets = c.results[:0], c.tickets[:0]
	if c.count > len(c.descriptors) {
		s.counters.oversized.Add(1)
		s.count(false)
		s.writeUnread(c)
		return false
	}
	if c.count == 0 { // the protocol requires a descriptor, so treat the call as having an unknown one
		s.counters.bare.Add(1)
		c.descriptors = append(c.descriptors, descriptor{})
	}
	for i := range len(c.descriptors) {
		s.resolve(c, i)
	}
	allowed, afterwards := true, false
	for i := range c.descriptors {
		j := s.classify(c, &c.descriptors[i])
		allowed = allowed && j.ok
		j.denied = !j.ok
		c.results = append(c.results, j)
		afterwards = afterwards || j.afterwards
	}
	// Skip the budgets if OnUnknown or a key limit refuses the call. Such a call must not count as
	// demand, because giving this node a larger share of the budget would not admit it.
	c.decided = (allowed || s.cfg.Shadow) && s.payKeys(ctx, c, keycheck.Attempt{})
	c.now = s.deps.Now()
	ok := c.decided && s.decide(ctx, c) && allowed
	if c.decided {
		c.keyCheck.Finish(ok)
	} else if allowed && !s.cfg.Shadow {
		key := c.keyCheck.Outcome().Result()
		c.probeClasses(&key)
	}
	if afterwards && (allowed || s.cfg.Shadow) {
		s.chargeReported(c)
	}
	s.detectLateCosts(c, ok)
	s.countCall(c, ok)
	s.write(c, ok || s.cfg.Shadow)
	c.descriptors = c.descriptors[:max(c.count, 1)] // drop the descriptors that resolve appended
	return ok
}

func (s *Service) count(ok bool) {
	switch {
	case ok:
		s.counters.admitted.Add(1)
	case s.cfg.Shadow:
		s.counters.shadowed.Add(1)
	default:
		s.counters.refused.Add(1)
	}
}

// classify finds the class that a descriptor is charged to, and adds that charge to the call's list
// of tickets. The result's ok is false if there is no such class and OnUnknown does not let the
// descriptor pass, or if its host or path is malformed.
func (s *Service) classify(c *call, d *descriptor) result {
	pairs := c.pairs[d.from:d.to]
	if d.found.malformed || s.matcher.hasMalformedHost(c.domain, pairs) {
		return result{ticket: -1}
	}
	found := d.found
	s.countMatch(c, d, &found)
	to, known, afterwards := found.to, found.known, found.afterwards
	if to != nil && to.Allow {
		return result{ticket: -1, ok: true, exempt: true}
	}
	var p boundTarget
	if to != nil {
		p = s.targets[to.at]
	}
	if known && to != nil && p.class == nil { // the target's budget does not exist on this node
		known = false
		if f := s.matcher.fallback; f != nil {
			p = s.targets[f.at]
		}
	}
	if !known && c.count > 0 && s.expectsRule(c) && !s.leavesUnknownToTree() {
		s.reportUnknown(c.domain, pairs)
	}
	if d.limit && s.deps.RateLimit == nil {
		s.counters.limits.Add(1) // count and ignore the descriptor's limit override: one Envoy cannot change the cluster's budget
	}
	j := result{class: p.class, ticket: -1, ok: true, afterwards: afterwards}
	if p.class != nil {
		j.answers = p.class.answers
		j.label = p.class.label
		j.tenant = p.tenant.name
	}
	switch {
	case p.class == nil:
		j.ok = s.cfg.OnUnknown == gate.UnknownAllow
	case d.negative:
		// Count and ignore negative hits (a refund). Nothing proves that the hits were ever
		// charged, so refunding them could create tokens.
		s.counters.negative.Add(1)
	default:
		j.ticket = len(c.tickets)
		c.tickets = slices.Grow(c.tickets, 1)[:j.ticket+1] // fill overwrites a reused ticket, so it need not be cleared
		asked, done := c.split(d, afterwards)
		j.done = min(int64(done), enforce.MaxCost/p.cost) * p.cost
		s.fill(&c.tickets[j.ticket], c, d, p, asked)
	}
	return j
}

func (s *Service) fill(t *enforce.Ticket, c *call, d *descriptor, p boundTarget, asked uint64) {
	pairs := c.pairs[d.from:d.to]
	hits, peek := max(asked, 1), asked == 0
	cost := int64(enforce.MaxCost + 1) // a cost that every bucket refuses
	if hits <= enforce.MaxCost/uint64(p.cost) {
		cost = int64(hits) * p.cost
	}
	t.Limiter, t.Peek = p.class.limiter, peek
	t.Request = enforce.Request{Class: p.class.index, Cost: cost, Client: s.client(c.domain, pairs)}
	s.identifyTenant(pairs, p.tenant, &t.Request)
	if t.Limiter.Fair(p.class.index) {
		s.identifyAddress(pairs, &t.Request)
	}
}

// decide makes either all of the call's budget charges (tickets) or none, and reports whether it
// made them.
func (s *Service) decide(ctx context.Context, c *call) bool {
	ok := s.pay(ctx, c)
	for i := range c.results {
		j := &c.results[i]
		if j.ticket < 0 {
			continue
		}
		t := &c.tickets[j.ticket]
		j.reason, j.ok = enforce.Reason(t.Cause().Reason()), t.OK() || t.Cause() == cause.Sibling
		if t.Peek && j.done == 0 {
			s.counters.peeks.Add(1)
		}
		// Do not count a peek (0 hits) as a decision, except with CostsAfterwards, where the peek
		// is the only admission decision that its request gets.
		isDecision := !t.Peek || j.afterwards && j.done == 0
		if isDecision && !j.predicted {
			j.class.counts[t.Cause()].Add(1)
		}
	}
	return ok
}

// client returns the hash by which early retries of a refused descriptor are recognised, or 0 if
// the descriptor lacks the key Config.Client.
func (s *Service) client(domain string, pairs []Pair) uint64 {
	if _, ok := firstValue(pairs, s.cfg.Client); !ok {
		return 0
	}
	return s.hash(domain, pairs)
}
