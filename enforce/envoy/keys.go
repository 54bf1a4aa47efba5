package envoy

import (
	"context"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/keylimit"
)

// payKeys charges the key limits of a classified call, and reports whether they admit it.
func (s *Service) payKeys(ctx context.Context, c *call, attempt keycheck.Attempt) bool {
	if c.keyCheck == nil {
		return true
	}
	c.keyCheck.Shadow = s.cfg.Shadow
	c.entries, c.keyed = c.entries[:0], c.keyed[:0]
	for _, p := range c.pairs {
		c.entries = append(c.entries, keycheck.Entry(p))
	}
	for i := range c.results {
		j, d := &c.results[i], &c.descriptors[i]
		if j.exempt || d.negative {
			continue
		}
		hits, done := c.split(d, j.afterwards)
		c.keyed = append(c.keyed, keycheck.Descriptor{
			Number: i, Entries: c.entries[d.from:d.to], Hits: int64(min(hits, enforce.MaxCost+1)), Done: int64(done), Tenant: j.tenant,
		})
		if j.ticket >= 0 {
			c.keyCheck.AddCost(keycheck.Cost{Budget: j.class.budget, Units: c.tickets[j.ticket].Request.Cost * int64(min(hits, 1)), Done: j.done})
		}
	}
	c.keyCheck.AddDescriptors(c.keyed)
	// The deadline is the timeout in Envoy's configuration. An Envoy that gives up usually admits the request,
	// which must then be charged.
	c.keyCheck.Until = keylimit.BeforeResponse(ctx)
	return c.keyCheck.Pay(context.Background(), attempt)
}

// probeClasses checks, without charging, the budget classes of a call that a key limit or the
// envoyproxy/ratelimit descriptor tree has refused. If a class requires a longer wait than that
// refusal does, its descriptor is marked as refused. The result reports whether any descriptor was
// marked.
func (c *call) probeClasses(refusal *keyapi.Result) (longer bool) {
	for i := range c.results {
		j := &c.results[i]
		if j.ticket < 0 {
			continue
		}
		t := &c.tickets[j.ticket]
		t.Probe(c.now, c.tickets[:j.ticket])
		if t.OK() {
			continue
		}
		if limit := t.Binding(c.now); refusal.OutlastedBy(&limit) {
			j.ok = false
			j.reason = enforce.Reason(t.Cause().Reason())
			longer = true
		}
	}
	return longer
}

// applyKeyLimits makes each descriptor's result report a key limit instead of its class, if the key
// limit is more restrictive.
func (c *call) applyKeyLimits(ok bool) {
	for i := 0; !c.keyCheck.Empty() && i < len(c.results); i++ {
		j, binding := &c.results[i], c.keyCheck.Outcome().ResultFor(i)
		if ok {
			binding.Limit.Cause = cause.None // the call passes, so any refusal was overridden by shadow mode
		}
		if binding.Answers == nil || j.denied {
			continue
		}
		binding.Or(keyapi.Result{Answers: j.answers, Limit: j.limit, Cost: j.cost})
		if binding.Name != "" {
			j.answers = binding.Answers
			j.label = binding.Name
			j.limit = binding.Limit
			j.cost = binding.Cost
			j.ofKey = true
			j.ok = binding.Limit.Cause == cause.None
		}
	}
}
