// Package count implements the arithmetic of a key's limit: fixed windows, sliding windows and
// token buckets.
//
// A key's usage is stored as counter shards in a table.Table, and forms a grow-only counter
// (G-counter): two copies of a shard merge to the higher amount, and different shards add up.
// Shards can therefore be replicated in any order and any number of times. A node that may not be
// the only one counting a key creates its own shard, so no increment is lost when the nodes
// reconnect.
//
// rule.go defines limits, key.go reads a key's state, take.go charges it, refund.go refunds it, and counts.go
// merges copies. rights.go decides which node may increment a shard, and side.go divides a
// window among the sides of a partition, as conserved.go does a bucket. spent.go marks counts that have passed half, and evicted.go allows for evictions.
// class.go divides a bucket among classes. holds.go stores holds and bans, reset.go deletes counts,
// lowering.go keeps snapshots from undoing that for token buckets, and receipts.go makes a correction
// count once. Package replication decides what is sent where.
//
// Times are nanoseconds of the node's own clock, and amounts are whole units. Nothing here is safe
// for concurrent use.
package count

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Kind is the algorithm by which a limit renews.
type Kind uint8

// The kinds.
const (
	Window  Kind = iota // renews all at once, one period after the first request or at a calendar boundary
	Sliding             // each unit renews one period after it was used
	Bucket              // refills at a constant rate, up to the burst
	Kinds               // the number of kinds
)

// Rule describes how one count is limited. It is sent with every token request, so an owner needs
// no configuration. A count ID must always be used with the same Kind, Strict and Period, except
// that a calendar's period varies. Limit and Burst may change.
type Rule struct {
	Kind   Kind
	Strict bool // never exceed the limit, even if that means refusing keys that are below it
	Sum    bool // a Window that keeps counting beyond its limit, up to MaxLimit
	// Estimated is set if costs are corrected afterwards. Only the requesting node uses it, so it
	// is not sent.
	Estimated bool
	// Unconserved lets each side of a partition use all that the key has left; see [Rule.Conserved].
	Unconserved bool

	Limit      int64         // units in a period, 1 to MaxLimit
	Burst      int64         // of a Bucket, 1 to MaxLimit; a Window uses the field for Total
	Period     time.Duration // up to MaxPeriod; for a calendar window, the length of the next window
	WindowLeft time.Duration // for a calendar window, the time until it ends; otherwise 0

	division // zero unless the rule is a result of Divided
}

const (
	// MaxLimit is the largest limit. It is half of a counter shard's maximum amount, which leaves
	// space to count usage beyond the limit (debts).
	MaxLimit = table.MaxUsed / 2
	// MaxPeriod is a leap year.
	MaxPeriod = 366 * 24 * time.Hour
	// RecoveryTime is how long a cluster takes to serve again after a crash of all its nodes; see [Persists].
	RecoveryTime = time.Minute

	// maxSpan bounds every duration, so that sums of durations do not overflow.
	maxSpan = int64(20 * MaxPeriod)
)

// Persists reports whether state with the given lifetime is persistent: saved periodically, included in
// snapshots, and reported if it is lost. Other state would end before a crashed cluster could use it, so a
// node saves it only when it stops.
func Persists(lifetime time.Duration) bool { return lifetime > RecoveryTime }

// Persistent reports whether the rule's counts are persistent; see [Persists].
func (r *Rule) Persistent() bool {
	return Persists(r.Period) || r.Kind == Bucket && Persists(r.RefillTime(r.Burst))
}

// Valid reports whether the fields are within their bounds.
func (r *Rule) Valid() bool {
	switch {
	case r.Kind >= Kinds:
		return false
	case r.Limit < 1 || r.Limit > MaxLimit || r.Burst < 0 || r.Burst > MaxLimit:
		return false
	case r.Period <= 0 || r.Period > MaxPeriod || r.WindowLeft < 0 || r.WindowLeft > MaxPeriod:
		return false
	case r.Kind == Bucket && (r.Burst < 1 || r.Strict): // a bucket needs a burst, and cannot be strict
		return false
	case r.Sum && (r.Kind != Window || r.Strict): // a sum is a fixed window, and cannot be strict
		return false
	}
	return true
}

// Conserved reports whether the sides of a partition divide what the key has left. A strict limit needs a
// majority instead, and a sum refuses nothing.
func (r *Rule) Conserved() bool { return !r.Unconserved && !r.Strict && !r.Sum }

// IsConservedBucket reports whether the rule is a token bucket whose rate holds in a partition.
func (r *Rule) IsConservedBucket() bool { return r.Kind == Bucket && !r.Unconserved }

// briefSpan is the time to renew the whole amount below which a limit is brief.
const briefSpan = 10 * time.Second

// IsBrief reports whether the whole amount renews within seconds. Such a limit is about a rate, which a
// debt keeps, and keys pass half of it too often for all nodes to be told.
func (r *Rule) IsBrief() bool {
	if r.Kind == Bucket {
		return r.Lifetime() < briefSpan
	}
	return r.Period < briefSpan
}

// OldestUse returns an upper bound on the age of a unit that still counts against the limit, ignoring debts.
func (r *Rule) OldestUse() time.Duration {
	const longestDay, longestMonth = 25 * time.Hour, (31*24 + 1) * time.Hour
	switch {
	case r.isMonth():
		return longestMonth - r.WindowLeft
	case r.WindowLeft > 0:
		return max(r.Period, longestDay) - r.WindowLeft
	}
	return r.Lifetime()
}

// Counted returns the rule that is actually used to count r. A strict token bucket becomes a
// sliding window whose limit is the burst. That has the same rate, never admits more, and needs no
// common clock for the voters to agree. A window frees capacity slightly late, so a small burst
// lowers the effective rate.
func (r Rule) Counted() Rule {
	if r.Kind == Bucket && r.Strict {
		return Rule{Kind: Sliding, Strict: true, Limit: r.Burst, Period: min(time.Duration(r.timeFor(r.Burst)+1), MaxPeriod)}
	}
	return r
}

// Monthly reports whether the rule is a limit for each calendar month. Invoices are written from
// such counts.
func (r *Rule) Monthly() bool { return r.isMonth() && !r.Sum }

func (r *Rule) isMonth() bool {
	const shortestMonth = 27 * 24 * time.Hour
	return r.WindowLeft > 0 && r.Period >= shortestMonth && r.Kind == Window
}

// Capacity returns the maximum number of units that can be taken at once.
func (r *Rule) Capacity() int64 {
	if r.Kind == Bucket {
		return r.Burst
	}
	if r.Sum {
		return MaxLimit
	}
	return r.Limit
}

// Total identifies the monthly total to which the rule's units are added, or is 0. It is stored in
// Burst, which messages and the IDs of holds carry, and which a Window does not use otherwise.
func (r *Rule) Total() int64 {
	if r.Kind != Window {
		return 0
	}
	return r.Burst
}

// Lifetime returns how long a unit that is taken now can count against the limit, ignoring debts.
func (r *Rule) Lifetime() time.Duration {
	switch {
	case r.WindowLeft > 0:
		return r.WindowLeft
	case r.Kind == Bucket:
		return time.Duration(r.timeFor(r.Burst))
	case r.Kind == Sliding:
		return r.Period + r.Period/8 // a sliding window rounds the expiry times of its units up
	}
	return r.Period
}

// Headroom converts a Key.Remaining value to the distance below the limit. The two differ only for
// a Sum, which can be above its limit.
func (r *Rule) Headroom(rest int64) int64 {
	if r.Sum {
		return rest - (MaxLimit - r.Limit)
	}
	return rest
}

// HalfSpent reports whether a key with the given remaining units has used more than half of its
// limit.
func (r *Rule) HalfSpent(rest int64) bool { return r.Headroom(rest) < r.Headroom(r.Capacity())/2 }

// Fraction returns the rule with its limit and burst scaled by some/all, but to at least one unit.
func (r Rule) Fraction(some, all int) Rule {
	r.Limit = max(1, r.Limit*int64(some)/int64(all))
	r.Burst = max(min(1, r.Burst), r.Burst*int64(some)/int64(all))
	return r
}

// timeFor returns the time in which a bucket refills n units. It rounds down, or a burst that is
// taken one unit at a time would be one unit short.
func (r *Rule) timeFor(n int64) int64 { return wide.MulDiv(n, int64(r.Period), r.Limit, maxSpan) }

// RefillTime returns the time in which a bucket refills n units.
func (r *Rule) RefillTime(n int64) time.Duration { return time.Duration(r.timeFor(n)) }

// earned returns the number of whole units that a bucket refills in ns nanoseconds.
func (r *Rule) earned(ns int64) int64 {
	return wide.MulDiv(ns, r.Limit, int64(r.Period), table.MaxUsed)
}
