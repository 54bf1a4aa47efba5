package bucket

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
)

// A bucket's size is normally rate x burst. If that is too small, the size is raised to a minimum,
// which the following constants give as a number of maximum-cost requests.
const (
	// pairRequests is the minimum size of a lending class's bucket, and of the budget's bucket.
	// With space for two requests, the half that is never lent can still pay for one. The larger
	// budget bucket does not break the admission bound: if the budget's burst is below two
	// requests, some class's burst is below one, and the bound allows an extra request for that
	// case. A tenant's bucket has the same minimum, so that it does not overflow when the tenant's
	// next request is slightly late.
	pairRequests = 2
	// DeepRequests is the minimum size, in requests, of a deep bucket (see enforce.Leeway). If
	// requests arrive at random at twice the refill rate, such a bucket loses less than a
	// thousandth of its tokens to overflow. It is also large enough to prioritise requests, by
	// making low-priority requests leave more tokens in it.
	DeepRequests = 8
)

// shape holds the settings that determine a bucket's size from its rate.
type shape struct {
	burst   time.Duration
	largest int64 // units of the largest request
	cores   int   // number of per-core stripes of each class
	coarse  bool  // per-core token leases may be spent without reading the clock
}

// role lists the purposes of a bucket that affect its minimum size.
type role struct {
	lends  bool // the bucket lends to other classes, or is the budget's bucket of such classes
	tenant bool // the bucket limits one tenant, and keeps its tokens while the rate is 0
	// sorts is set if the bucket must be large enough to prioritise among one tenant's keys. That
	// applies to a per-tenant bucket in a fair class, unless a burst is configured.
	sorts bool
	deep  bool // the cluster allows deep buckets; see [Group.SetLeeway]
}

// depth returns the size, in micro-units, of a bucket with rate r. It applies to the buckets of
// budgets, classes and tenants.
func (sh shape) depth(r allocator.Rate, as role) uint64 {
	if r <= 0 && !as.tenant {
		return 0
	}
	//mutant:scaled-burst set 5 * # at 1
	hi, lo := bits.Mul64(uint64(r), uint64(sh.burst))
	burst := uint64(capMax)
	if hi < uint64(time.Second) {
		burst, _ = bits.Div64(hi, lo, uint64(time.Second))
	}
	return sh.atLeastMinimum(burst, as)
}

// atLeastMinimum raises a bucket's size to the minimum for its role.
func (sh shape) atLeastMinimum(size uint64, as role) uint64 {
	requests := uint64(1)
	switch {
	case as.deep || as.sorts:
		requests = DeepRequests
	case as.lends || as.tenant:
		requests = pairRequests
	}
	return min(max(size, requests*uint64(sh.largest*Unit)), capMax)
}

// line returns the function that gives a bucket's total earned tokens (its credit) over time, for
// the rate r and the starting point from.
func (sh shape) line(r allocator.Rate, from point, as role) line {
	shallow := sh.depth(r, role{lends: as.lends})
	return line{c0: from.credit, frac: from.frac, mult: slope(r), cap: sh.depth(r, as), kept: keptOf(shallow), rate: r}
}

// resize sets the size of a bucket, or the minimum for its role if that is more.
func (ln *line) resize(size int64, sh shape, as role) {
	ln.cap, ln.kept = sh.atLeastMinimum(uint64(size), as), keptOf(sh.atLeastMinimum(uint64(size), role{lends: as.lends}))
}

// keptOf returns the tokens that a class keeps for itself when it lends to other classes: half of
// its normal bucket size. That amount does not grow when the bucket is enlarged (deep), because an
// idle class would then withhold tokens that a busy class needs.
func keptOf(shallow uint64) uint64 { return shallow - shallow/2 }
