package bucket

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
)

// A bucket stores its rate x burst. Where that is only a request or two, it stores a number of
// requests of the largest cost instead.
const (
	// pairRequests lets a lender keep half and still pay for a request, in its own bucket and
	// in the budget's. This stays within the bound: if the budget's burst is below two
	// requests, some class's is below one. A tenant's bucket has as many, so that it does not
	// overflow while its tenant is a little late.
	pairRequests = 2
	// DeepRequests loses less than a thousandth of the rate to random arrivals at twice that
	// rate, and leaves room to sort requests by what they must leave.
	DeepRequests = 8
)

// shape is what turns a rate into a bucket.
type shape struct {
	burst   time.Duration
	largest int64 // units of the largest request
	cores   int   // stripes of each class
	coarse  bool  // leases may pay without a reading
}

// role is what a bucket does besides storing its burst.
type role struct {
	lends  bool // it lends to other classes, or is the budget of classes that do
	tenant bool // it bounds one tenant, which keeps its tokens while the rate is 0
	sorts  bool // it orders the keys of a fair tenant, and no burst was configured for it
	deep   bool // the cluster allows deep buckets; see [Group.SetLeeway]
}

// depth returns the most micro-units that a bucket of rate r stores. It sizes the buckets of
// budgets, classes and tenants alike.
func (sh shape) depth(r allocator.Rate, as role) uint64 {
	requests := uint64(1)
	switch {
	case r <= 0 && !as.tenant:
		return 0
	case as.deep || as.sorts:
		requests = DeepRequests
	case as.lends || as.tenant:
		requests = pairRequests
	}
	//mutant:scaled-burst set 5 * # at 1
	hi, lo := bits.Mul64(uint64(r), uint64(sh.burst))
	burst := uint64(capMax)
	if hi < uint64(time.Second) {
		burst, _ = bits.Div64(hi, lo, uint64(time.Second))
	}
	return min(max(burst, requests*uint64(sh.largest*Unit)), capMax)
}

// line returns the line of a bucket of rate r, which begins with some credit.
func (sh shape) line(r allocator.Rate, from point, as role) line {
	// A lender keeps half. Being deep does not raise that: an idle class would hoard what the
	// busy one is short of.
	shallow := sh.depth(r, role{lends: as.lends})
	return line{c0: from.credit, frac: from.frac, mult: slope(r), cap: sh.depth(r, as), kept: shallow - shallow/2, rate: r}
}
