package envoy

import (
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/ratelimit"
)

// A call that both the tree and the budgets and key limits have admitted gets the figures of the limit
// that it will meet first.

// replaces reports whether the figures of an admitted descriptor take the place of the tree's status, which
// may be nil. A class does so only where the tree has no limit: its remainder is of one node, and returns in moments.
func (j *result) replaces(st *ratelimit.Status) bool {
	return j.answers != nil && j.limit.Exists() && (st == nil || st.Limit == nil || j.ofKey && j.limit.Remaining < int64(st.Remaining))
}

// writeTreeHeaders writes the quota fields of the closest limit. judged says that the budgets and key
// limits have seen the call too.
func (s *Service) writeTreeHeaders(c *call, decided bool) {
	o, t := &c.out, &c.tree
	if !decided || !c.decisive().replaces(t.Closest()) {
		o.closestHeaders(responseHeaders, t.Settings.Headers, &t.Call)
		return
	}
	j := c.decisive()
	switch names := t.Settings.Headers; {
	case names != ratelimit.Headers{}:
		o.numberHeader(responseHeaders, names.Limit, j.limit.Quota)
		o.numberHeader(responseHeaders, names.Remaining, j.limit.Remaining)
		o.numberHeader(responseHeaders, names.Reset, answer.Seconds(j.limit.Reset))
	case s.cfg.Headers != gate.HeadersOff && !s.cfg.QuietAdmitted:
		s.writeFields(c, j)
	}
}
