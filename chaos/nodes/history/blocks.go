package history

import (
	"slices"
	"time"
)

// checkBlocks checks that a request is refused as blocked if and only if its key is blocked. The
// latest block or unblock of a key wins, so a node may act on the latest change that it is
// guaranteed to have received, or on any later change.
func (c *checker) checkBlocks() {
	for _, r := range c.Requests {
		blocked := r.Outcome == Refused && r.Cause == "blocked"
		if r.Limit != Large || !blocked && r.Outcome != Admitted {
			continue
		}
		v := Violation{At: r.Done, Limit: Large, Key: r.Key}
		switch {
		case !c.explains(r, blocked, kept) && blocked:
			v.Rule = "no wrongful block"
			c.fail(v, "%s refused %q as blocked, which it is not", Name(r.Node), r.Key)
		case !c.explains(r, blocked, kept):
			v.Rule = "blocks hold"
			c.fail(v, "%s admitted %q, although it can reach a copy of its block", Name(r.Node), r.Key)
		case !c.explains(r, blocked, lostLoudly):
			v.Rule = "loss is reported (overrides)"
			c.fail(v, "%s does not know the last override of %q, and no node raised the alarm", Name(r.Node), r.Key)
		}
	}
}

// explains reports whether the node that decided r may legitimately have treated the key as blocked
// (or as unblocked, if blocked is false). If known is kept, the node must have the overrides of which
// it can reach a copy. If known is lostLoudly, it must also have those whose loss was not reported.
func (c *checker) explains(r Request, blocked bool, known fate) bool {
	for _, o := range slices.Backward(c.Overrides) {
		switch {
		case o.Key != r.Key || o.Sent.After(r.Done):
		case o.Block == blocked:
			return true
		case o.Confirmed != 0 && o.Done.Before(r.Sent) && c.overrideFate(o, r) <= known && !c.overtaken(o, r.Done):
			return false
		}
	}
	return !blocked
}

// overtaken reports whether an opposite override of the same key was concurrent with o, and may
// therefore have been applied after o.
func (c *checker) overtaken(o Override, until time.Time) bool {
	return slices.ContainsFunc(c.Overrides, func(other Override) bool {
		if e := c.faults.during(other.Span); other.Unanswered && e != nil {
			other.Done = e.end
		}
		return other.Key == o.Key && other.Block != o.Block && other.Sent.Before(until) && other.Sent.Before(o.Done) && !other.Done.Before(o.Sent)
	})
}

// overrideFate returns kept if the node that decided r must have had the override o, and lostLoudly
// if only an alarm, which no node raised, would excuse its absence.
func (c *checker) overrideFate(o Override, r Request) fate {
	k := durability{copies: everyNode, spread: 2 * time.Second}
	if e := c.faults.during(r.Span); e != nil {
		d := e.until(r.Done)
		replicated := e.replicated(k, o.Span)
		keptOnDisk := replicated && !d.emptied.Has(r.Node)
		keptInMemory := o.Confirmed.Has(r.Node) && !d.ended.Has(r.Node)
		// A node also gets the override from its peers, if no other node had a fault, or if all had the
		// override and only stopped gracefully, one at a time.
		fetched := replicated && d.touched.Len() == 1 && d.separated == 0 && d.members.Len() > 1
		handedOver := d.orderly() && (replicated || d.members&^o.Confirmed == 0)
		mustHaveIt := keptOnDisk || keptInMemory || fetched || handedOver
		if d.unready.Has(r.Node) || !mustHaveIt {
			return lostSilently
		}
	} else if !o.Confirmed.Has(r.Node) && r.Sent.Sub(o.Done) < k.spread {
		return lostSilently
	}
	result := c.faults.fate(k, o.Span, r.Done)
	if result == lostLoudly && c.reported(overridesKind, o.Span) {
		return lostSilently
	}
	return result
}
