package keycheck

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

const (
	// pageWait is how long a request may wait for a token while its class is not flooded. A page of
	// 128 requests needs 26 s at 5/s.
	pageWait = 30 * time.Second
	// clearedWait is how long a cleared request may wait in a flooded class.
	clearedWait = 2 * time.Second
)

// classifier finds the class of a request in a limit with classes. A class can be more generous than
// the next, so its conditions are matched like a listener's rules, and not like those of a limit.
type classifier struct {
	rules   *match.Rules
	classes []int    // the class of each rule
	last    int      // the class of all other requests
	headers []string // the headers that the rules read, in canonical form
}

func compileClasses(classes []policy.Class) *classifier {
	if len(classes) == 0 {
		return nil
	}
	c := &classifier{last: len(classes) - 1}
	var rules []match.Rule
	for index, class := range classes {
		for i := range class.Matches {
			m := &class.Matches[i]
			rules = append(rules, match.Compile(*m))
			c.classes = append(c.classes, index)
			for _, name := range m.HeaderNames() {
				c.headers = append(c.headers, http.CanonicalHeaderKey(name))
			}
		}
	}
	c.rules = match.NewRules(rules)
	c.headers = slices.Compact(slices.Sorted(slices.Values(c.headers)))
	return c
}

// ofRequest returns the class of a request. If backends can interpret its path or method in several
// ways, it returns the class with the lowest priority.
func (c *classifier) ofRequest(f *match.Request) (class int) {
	found, unmatched := c.rules.MatchEveryMethod(f, make([]int, 0, 4))
	if unmatched {
		return c.last
	}
	return c.classes[slices.Max(found)]
}

func (c *classifier) ofDescriptor(d *Descriptor, all []Descriptor) int {
	if d.request.Problem != "" {
		return c.last
	}
	return c.ofRequest(new(d.withHeaders(c.headers, all)))
}

// classify sets the class of an HTTP request's key, and whether a clearance would help it.
func (ks *keySet) classify(it *item, f *match.Request) {
	if it.classes != nil {
		it.class = it.classes.ofRequest(f)
		ks.cleared = f.Clearance != 0
	}
	if ks.MayChallenge && f.Clearance == 0 {
		f.Clearance = 1
		it.avoidable = !it.matchesRequest(f)
		it.clearable = it.avoidable || it.classes != nil && it.classes.ofRequest(f) < it.class
		f.Clearance = 0
	}
}

func (w *Waiter) intentOf(it *item) replication.Intent {
	a := &w.attempt
	return replication.Intent{
		Yields: it.clearable, MayQueue: a.ForClass, Queued: a.ForClass && a.Kind == Queued, Behind: uint16(min(a.Behind, math.MaxUint16)),
	}
}

// ClassWait returns how long a request may wait in all, if Pay has refused it only because its class
// has no token. Otherwise it returns 0. It requires [Attempt].ForClass.
func (w *Waiter) ClassWait() (wait time.Duration) {
	if w == nil || !w.attempt.ForClass || !w.inClass {
		return 0
	}
	if w.unclearedWait > 0 {
		return w.unclearedWait
	}
	for i := range w.charges {
		switch c := &w.charges[i]; {
		case !c.Refuses():
		case !c.InClass() || causeOf(c) != cause.KeyLimit:
			return 0
		case c.Queues:
			wait = cmp.Or(wait, pageWait)
		case w.cleared:
			wait = clearedWait
		default:
			return 0
		}
	}
	return wait
}

// queuesFor returns the IDs of the classes that have refused the request, and let it queue.
func (w *Waiter) queuesFor() []uint64 {
	ids := slices.Clone(w.unclearedQueues)
	for i := range w.charges {
		if c := &w.charges[i]; c.Refuses() && c.Queues {
			ids = append(ids, c.ClassID())
		}
	}
	return ids
}

// JoinClassQueues counts a request with a positive [Waiter.ClassWait] as waiting for its classes until leave is
// called. joined is false if those are flooded. It is also false if a page has lost its place to others, and must not wait.
func (w *Waiter) JoinClassQueues() (leave func(), joined, mayWait bool) {
	ids := w.queuesFor()
	if len(ids) == 0 {
		return func() {}, false, true
	}
	var leaves []func()
	counter := w.Counter // w is closed before leave is called
	counter.With(func(core *replication.Core, now int64) {
		if w.hasLostItsPlace(core, now) {
			return
		}
		for _, id := range ids {
			leaves = append(leaves, core.JoinQueue(now, id))
		}
	})
	joined = len(leaves) > 0
	return func() {
		counter.With(func(*replication.Core, int64) {
			for _, leave := range leaves {
				leave()
			}
		})
	}, joined, joined
}

// hasLostItsPlace reports whether the short queue has filled since a request that can be challenged was refused.
// Counting that request beyond the short queue could flood its class (rule "class-challenge-is-free").
func (w *Waiter) hasLostItsPlace(core *replication.Core, now int64) bool {
	for i := range w.items {
		it := &w.items[i]
		for k := it.chargeSpan.from; it.clearable && k < it.chargeSpan.to; k++ {
			if c := &w.charges[k]; c.Refuses() && c.Queues && !c.RecordRefusal(core, now) {
				return true
			}
		}
	}
	return false
}

// Clearable reports whether some limit treats a cleared request better. It requires MayChallenge.
func (ks *keySet) Clearable() bool {
	return slices.ContainsFunc(ks.items, func(it item) bool { return it.clearable && !it.Shadow })
}

// ClearanceHelps reports whether Pay has refused the request only because of limits that treat a
// cleared request better. It requires MayChallenge.
func (o Outcome) ClearanceHelps() (helps bool) {
	for i := 0; o.ledger != nil && i < len(o.items); i++ {
		it := &o.items[i]
		if why := o.refusalOf(it); why != cause.None && !it.Shadow {
			if !it.clearable || why != cause.KeyLimit {
				return false
			}
			if !it.avoidable && o.refusedOutsideClass(it) { // a clearance would only raise the class, and all classes share this amount
				return false
			}
			helps = true
		}
	}
	return helps
}

// refusedOutsideClass reports whether an amount that all classes share, such as a month's, has refused.
func (o Outcome) refusedOutsideClass(it *item) bool {
	return slices.ContainsFunc(o.charges[it.chargeSpan.from:it.chargeSpan.to], func(c keylimit.Charge) bool { return !c.OK && !c.InClass() })
}
