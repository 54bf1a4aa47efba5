package envoy

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
)

// followRefusal shows a call that the tree has refused to the budgets and key limits. It books the
// costs afterwards, because that work has been done, and charges nothing else. It reports whether
// one of those limits would refuse the call for longer than the tree does.
func (s *Service) followRefusal(ctx context.Context, c *call) (outlasted bool) {
	books := slices.ContainsFunc(c.descriptors, func(d descriptor) bool {
		_, _, afterwards := s.matcher.find(c.domain, c.pairs[d.from:d.to])
		_, done := c.split(&d, afterwards)
		return done > 0
	})
	if !books && s.cfg.Shadow {
		return false
	}
	c.judged, c.tickets, c.decided = c.judged[:0], c.tickets[:0], false
	for i := range c.descriptors {
		c.judged = append(c.judged, s.classify(c, &c.descriptors[i]))
	}
	if c.tab != nil && !books { // the keys are only probed, and count no refusal
		c.tab.Yields, c.tab.Waits = true, true
	}
	if s.payKeys(ctx, c) {
		c.tab.Finish(false)
	}
	if c.now = s.deps.Now(); books {
		s.book(c)
	}
	if s.cfg.Shadow || slices.ContainsFunc(c.judged, func(j judged) bool { return !j.ok }) { // OnUnknown names no wait
		return false
	}
	longest := c.tree.longestRefusal()
	if key := c.tab.Told(); longest.OutlastedBy(&key.Limit) {
		longest, outlasted = key, true
	}
	return c.probeClasses(&longest) || outlasted
}

// longestRefusal returns how long the tree refuses a call, in the form in which keys say that.
func (t *treeCall) longestRefusal() (longest keyapi.Told) {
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

// refuses reports whether the tree has refused the call for its i-th descriptor.
func (t *treeCall) refuses(i int) bool { return t.speaks && t.Over && t.Statuses[i].Over }
