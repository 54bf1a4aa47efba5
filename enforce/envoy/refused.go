package envoy

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
)

// afterTreeRefusal checks the budgets and key limits for a call that the envoyproxy/ratelimit
// descriptor tree has refused. It reports whether one of them requires a longer wait than the tree
// does. It charges nothing except costs reported for completed work (CostsAfterwards).
func (s *Service) afterTreeRefusal(ctx context.Context, c *call) (waitsLonger bool) {
	sent := len(c.descriptors)
	defer func() { c.descriptors = c.descriptors[:sent] }()
	for i := range sent {
		s.resolve(c, i)
	}
	hasCosts := slices.ContainsFunc(c.descriptors, func(d descriptor) bool {
		_, done := c.split(&d, d.found.afterwards)
		return done > 0
	})
	if !hasCosts && s.cfg.Shadow {
		return false
	}
	c.results = c.results[:0]
	c.tickets = c.tickets[:0]
	c.decided = false
	for i := range c.descriptors {
		c.results = append(c.results, s.classify(c, &c.descriptors[i]))
	}
	var attempt keycheck.Attempt
	if !hasCosts { // neither charge the key limits, nor count a refusal
		attempt.Kind = keycheck.Probe
	}
	if s.payKeys(ctx, c, attempt) {
		c.keyCheck.Finish(false)
	}
	c.now = s.deps.Now()
	if hasCosts {
		s.chargeReported(c)
	}
	if s.cfg.Shadow || slices.ContainsFunc(c.results, func(j result) bool { return !j.ok }) { // a refusal by OnUnknown has no retry time
		return false
	}
	longest := c.tree.longestRefusal()
	if key := c.keyCheck.Outcome().Result(); longest.OutlastedBy(&key.Limit) {
		longest, waitsLonger = key, true
	}
	return c.probeClasses(&longest) || waitsLonger
}

// longestRefusal returns the refusal with the longest wait among the descriptor tree's statuses.
// The result is a keyapi.Result, so that it can be compared with refusals by key limits.
func (t *treeCall) longestRefusal() (longest keyapi.Result) {
	for i := range t.Statuses {
		switch st := &t.Statuses[i]; {
		case !st.Over:
		case st.Limit.Requests == 0:
			longest.Limit.Cause = cause.Blocked
		default:
			longest.Limit.Reset = max(longest.Limit.Reset, time.Duration(st.Reset)*time.Second)
		}
	}
	return longest
}

// refuses reports whether the limits in the envoyproxy/ratelimit configuration have refused the
// call because of its i-th descriptor.
func (t *treeCall) refuses(i int) bool { return t.decisive && t.Over && t.Statuses[i].Over }
