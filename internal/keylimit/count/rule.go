// Package count is the arithmetic of a key's limit: windows, sliding windows and token buckets,
// all kept as lots in a table.
//
// Lots are made to be copied between nodes in any order and any number of times. Two copies of a
// lot merge to the higher one, and different lots add up. A node that may not be the only one to
// count a key therefore opens a lot of its own, and nothing is lost when the nodes meet again
// (rights.go). Nodes that are cut off use only a part of what a key has left (minority.go).
//
// Times are ns of the node's own clock, and amounts are whole units. Nothing here is safe for
// concurrent use.
package count

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Kind is how a limit renews.
type Kind uint8

// The kinds.
const (
	Window  Kind = iota // all at once, a period after the first request or by the calendar
	Sliding             // each unit a period after it was used
	Bucket              // evenly, up to the burst
	Kinds               // their number
)

// Rule is a limit. It travels with every ask, so a home needs no configuration. An ID must always
// come with the same Kind, Strict and Period, the calendar's aside. The amounts may change.
type Rule struct {
	Kind   Kind
	Strict bool // never exceed the limit, even if that refuses keys below it
	Sum    bool // a Window that counts on beyond its limit, up to MaxLimit
	// Estimated says that costs are corrected afterwards. Only the node that asks uses it, so it is not sent.
	Estimated bool

	Limit      int64         // units in a period, 1 to MaxLimit
	Burst      int64         // of a Bucket, 1 to MaxLimit
	Period     time.Duration // up to MaxPeriod; under a calendar, the length of the next window
	WindowLeft time.Duration // under a calendar, the rest of the present window; else 0
}

const (
	// MaxLimit leaves room in a lot for a debt.
	MaxLimit = table.MaxUsed / 2
	// MaxPeriod is a leap year.
	MaxPeriod = 366 * 24 * time.Hour
	// PersistentPeriod is the shortest period whose counts are saved to disk.
	PersistentPeriod = time.Hour

	// maxSpan bounds every span of time, so that sums of them fit.
	maxSpan = int64(20 * MaxPeriod)
)

// Valid reports whether the fields are within their bounds.
func (r *Rule) Valid() bool {
	return r.Kind < Kinds && r.Limit >= 1 && r.Limit <= MaxLimit && r.Period > 0 && r.Period <= MaxPeriod &&
		r.WindowLeft >= 0 && r.WindowLeft <= MaxPeriod && r.Burst >= 0 && r.Burst <= MaxLimit &&
		(r.Kind != Bucket || r.Burst >= 1 && !r.Strict) && (!r.Sum || r.Kind == Window && !r.Strict)
}

// Counted returns the rule by which r is counted. A strict bucket becomes a sliding window of its
// burst: that has the same rate, never admits more, and can be agreed on without a common clock.
func (r Rule) Counted() Rule {
	if r.Kind == Bucket && r.Strict {
		return Rule{Kind: Sliding, Strict: true, Limit: r.Burst, Period: min(time.Duration(r.timeFor(r.Burst)+1), MaxPeriod)}
	}
	return r
}

// Capacity returns the largest amount that can be taken at once.
func (r *Rule) Capacity() int64 {
	if r.Kind == Bucket {
		return r.Burst
	}
	if r.Sum {
		return MaxLimit
	}
	return r.Limit
}

// Lifetime returns for how long a unit that is taken now can count, debts aside.
func (r *Rule) Lifetime() time.Duration {
	switch {
	case r.WindowLeft > 0:
		return r.WindowLeft
	case r.Kind == Bucket:
		return time.Duration(r.timeFor(r.Burst))
	case r.Kind == Sliding:
		return r.Period + r.Period/8 // its shards end a little late
	}
	return r.Period
}

// Headroom returns how far a key with that rest is below its limit. A Sum may be above it.
func (r *Rule) Headroom(rest int64) int64 {
	if r.Sum {
		return rest - (MaxLimit - r.Limit)
	}
	return rest
}

// HalfSpent reports whether a key with that rest has used more than half of its limit.
func (r *Rule) HalfSpent(rest int64) bool { return r.Headroom(rest) < r.Headroom(r.Capacity())/2 }

// Fraction returns the rule with a fraction of its amounts, and at least one unit.
func (r Rule) Fraction(some, all int) Rule {
	r.Limit = max(1, r.Limit*int64(some)/int64(all))
	r.Burst = max(min(1, r.Burst), r.Burst*int64(some)/int64(all))
	return r
}

// timeFor returns the time in which a bucket earns n units. It rounds down, or a burst taken one by
// one would come out a unit short.
func (r *Rule) timeFor(n int64) int64 { return wide.MulDiv(n, int64(r.Period), r.Limit, maxSpan) }

// earned returns the whole units that a bucket earns in ns.
func (r *Rule) earned(ns int64) int64 {
	return wide.MulDiv(ns, r.Limit, int64(r.Period), table.MaxUsed)
}
