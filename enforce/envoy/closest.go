package envoy

import (
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/internal/ratelimit"
)

// If the envoyproxy/ratelimit descriptor tree, the budgets and the key limits all admit a call, the
// response reports the limit that the client will reach first.

// replaces reports whether the response should show j, an admitted descriptor's budget class or key
// limit, instead of st, the status from the envoyproxy/ratelimit descriptor tree. st may be nil. A
// key limit is shown if it has less remaining. A budget class is shown only if the tree has no
// limit, because a class's remaining tokens are those of one node and refill within moments.
func (j *result) replaces(st *ratelimit.Status) bool {
	if j.answers == nil || !j.limit.Exists() {
		return false
	}
	treeHasLimit := st != nil && st.Limit != nil
	return !treeHasLimit || j.ofKey && j.limit.Remaining < int64(st.Remaining)
}

// writeTreeHeaders writes the quota headers of the limit that is closest to being reached. decided
// is set if the budgets and key limits have also checked the call.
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
	case s.cfg.Headers != answer.Off && !s.cfg.QuietAdmitted:
		s.writeFields(c, j)
	}
}
