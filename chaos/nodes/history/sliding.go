package history

import "time"

// SlidingPeriod is the period of the limit Sliding.
const SlidingPeriod = 20 * time.Second

// checkSliding requires that no period holds more than the amount of a strict sliding window. Its
// counts are never on a disk, so each node that ends loses them.
func (c *checker) checkSliding() {
	k := &counter{checker: c, limit: Sliding, kind: durability{copies: c.Nodes, spread: copyLag, quorum: true, volatile: true}}
	for _, r := range c.Requests {
		if r.Limit != Sliding || r.Outcome != Admitted {
			continue
		}
		inPeriod := 0
		for _, q := range k.requests {
			if r.Done.Sub(q.Sent) < SlidingPeriod && k.precedes(q.Span, r.Span) && max(c.faults.fate(k.kind, q.Span, r.Done), k.reach(q, r.Span, r.Node)) == kept {
				inPeriod++
			}
		}
		if k.requests = append(k.requests, r); inPeriod >= Sliding.Amount() {
			c.fail(k.violation("no excess", r.Done), "%s admitted a request after %d others within %v", Name(r.Node), inPeriod, SlidingPeriod)
		}
	}
}
