package history

import "time"

// SlidingPeriod is the window length of the key limit [Sliding].
const SlidingPeriod = 20 * time.Second

// checkSliding checks that a strict sliding-window limit admits at most its amount in any
// SlidingPeriod. Such counts are never written to disk, so a node loses its copy whenever it stops
// or crashes.
func (c *checker) checkSliding() {
	k := &counter{checker: c, limit: Sliding, kind: durability{copies: everyNode, spread: copyLag, quorum: true, volatile: true}}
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
		k.requests = append(k.requests, r)
		if inPeriod >= Sliding.Amount() {
			c.fail(k.violation("no excess", r.Done), "%s admitted a request after %d others within %v", Name(r.Node), inPeriod, SlidingPeriod)
		}
	}
}
