package bucket

import (
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
)

// Step is one interval of a step-down schedule: the rates that apply until the time Until (lease
// clock, exclusive). Total limits the node and Classes[k] limits class k; the classes normally add
// up to Total.
type Step struct {
	Until   int64
	Total   allocator.Rate
	Classes []allocator.Rate
	// Carvable[k], if set, replaces Classes[k] as the maximum rate of class k that may be delegated
	// to proxies.
	Carvable []allocator.Rate
	// ended marks the step that [Clean] appends to a schedule. The node's right to its part of the
	// budget has then expired, so its buckets store nothing, whatever their capacity.
	ended bool
}

const (
	// MaxRate is the highest rate that a bucket supports, 10^11 units per second. Higher rates are
	// reduced to MaxRate.
	MaxRate allocator.Rate = 100_000_000_000 * allocator.Unit

	// MaxCost is the highest cost that a request can have, in units. No bucket can hold more.
	MaxCost = capMax / 1_000_000

	Unit = int64(allocator.Unit) // micro-units in one unit

	// shift is the number of fraction bits of a bucket's fixed-point refill rate (line.mult).
	// MaxRate x 2^36 / 10^9 just fits in 63 bits; at 1 unit per second the slope is exact to
	// 1.5e-8.
	shift    = 36
	fracMask = 1<<shift - 1

	// gainMax is the maximum credit that a bucket can earn in one segment, and capMax is the
	// maximum bucket size, both in micro-units. So earned minus spent credit is at most
	// gainMax+capMax plus the refunds in flight, which easily fits in an int64.
	gainMax = 1 << 61
	capMax  = 1 << 60

	// spanMax limits how far ahead the rate schedule is precomputed as a chain of segments. When
	// that time has passed, a new chain is built from the current time.
	spanMax = int64(time.Hour)
)

// line gives the total tokens that one bucket has earned (its credit) as a function of time, while
// its rate is constant: C(t) = c0 + (mult*(t-t0) >> shift), in micro-units.
type line struct {
	c0   uint64
	mult uint64 // micro-units per ns, shift fraction bits, rounded down
	cap  uint64 // bucket size, minus the space set aside for leases
	kept uint64 // the tokens that the bucket keeps when it lends to another class
	frac uint64 // fraction of a micro-unit left over at t0; < 2^shift
	rate allocator.Rate
	// possibleLease is the size in units that a per-core lease would have; lease is its current
	// size, or 0.
	possibleLease, lease int64
	clockless            uint64 // clocklessMax if leases may pay without reading the clock, else 0
}

// at returns the credit dt nanoseconds after the segment's start. It ignores ln.frac, so the result
// is at most one micro-unit too low.
func (ln *line) at(dt int64) uint64 {
	hi, lo := bits.Mul64(ln.mult, uint64(dt))
	return ln.c0 + (hi<<(64-shift) | lo>>shift)
}

// point is a line's exact credit at one time.
type point struct{ credit, frac uint64 }

// pointAt returns the exact credit dt nanoseconds after the segment's start. The gain is capped at
// gainMax, which exceeds every bucket size, so the bucket is full either way.
func (ln *line) pointAt(dt int64) point {
	hi, lo := bits.Mul64(ln.mult, uint64(max(dt, 0)))
	lo, carry := bits.Add64(lo, ln.frac, 0)
	hi += carry
	if hi >= gainMax>>(64-shift) {
		return point{credit: ln.c0 + gainMax}
	}
	return point{ln.c0 + (hi<<(64-shift) | lo>>shift), lo & fracMask}
}

// segment is an interval of constant rates, immutable once linked. lines[0] is the budget,
// lines[1+k] class k.
type segment struct {
	t0, until int64
	lines     []line
	next      *segment
	// rest holds the steps of the schedule that have no segment yet. It is set only in the last
	// segment of a chain (next is nil), and its first step begins at this segment's until.
	rest []Step
	// leased is the bit set of the classes that have per-core token leases. If it is not empty,
	// exact is the same segment without leases, and so with the full bucket sizes.
	leased uint64
	exact  *segment
}

// points returns the exact credit of every bucket at time t.
func (s *segment) points(t int64) []point {
	ps := make([]point, len(s.lines))
	for i := range s.lines {
		ps[i] = s.lines[i].pointAt(t - s.t0)
	}
	return ps
}

func slope(r allocator.Rate) uint64 {
	hi, lo := bits.Mul64(uint64(r), 1<<shift)
	q, _ := bits.Div64(hi, lo, uint64(time.Second))
	return q
}

// chain builds the linked list of segments for a schedule returned by [Clean], starting at t0 with
// the given credit. It stops before the credit earned could exceed gainMax, and stores the
// remaining steps in the last segment's rest field.
func (g *Group) chain(from []point, t0 int64, steps []Step) *segment {
	sh := g.shape
	deep := g.deep.Load()
	capacity := g.capacity.Load()
	steps = splitAtExpiries(steps, capacity, t0)
	limit := t0 + span(steps)
	if limit < t0 {
		limit = math.MaxInt64
	}
	var head, tail *segment
	for i, st := range steps {
		s := &segment{t0: t0, until: min(st.Until, limit), lines: make([]line, len(from))}
		for b := range s.lines {
			s.lines[b] = sh.line(st.rateOf(b), from[b], role{lends: g.lends != nil && (b > 0 || st.divided()), deep: deep})
		}
		switch {
		case capacity == nil || st.ended:
		case capacity.Burst == 0:
			s.sizeForPeriod(capacity)
		default:
			s.sizeForBurst(capacity, sh, role{lends: g.lends != nil, deep: deep}, g.lends)
		}
		for k := range len(s.lines) - 1 {
			s.lines[1+k].possibleLease = sh.leaseSize(s.lines, k)
		}
		if sh.coarse {
			s.shrinkForPrepaid(sh.cores)
		}
		if head == nil {
			head = s
		} else {
			tail.next = s
		}
		tail = s
		if s.until == limit {
			s.rest = steps[i:]
			if st.Until == limit && i+1 < len(steps) {
				s.rest = steps[i+1:]
			}
			break
		}
		from, t0 = s.points(s.until), s.until
	}
	return head
}

// rateOf returns the rate of bucket b: 0 is the budget, 1+k class k.
func (st *Step) rateOf(b int) allocator.Rate {
	if b == 0 {
		return st.Total
	}
	return st.Classes[b-1]
}

// divided reports whether several classes have a rate.
func (st *Step) divided() bool {
	first := slices.IndexFunc(st.Classes, positive)
	return slices.ContainsFunc(st.Classes[first+1:], positive)
}

func positive(r allocator.Rate) bool { return r > 0 }

// span returns how many nanoseconds may pass before the fastest bucket of the
// schedule has been granted gainMax.
func span(steps []Step) int64 {
	var fastest allocator.Rate
	for i := range steps {
		fastest = max(fastest, steps[i].Total, slices.Max(steps[i].Classes))
	}
	hi, lo := bits.Mul64(gainMax, uint64(time.Second))
	if hi >= uint64(fastest) { // the quotient would overflow, or there is no rate
		return spanMax
	}
	ns, _ := bits.Div64(hi, lo, uint64(fastest))
	return int64(min(ns, uint64(spanMax)))
}

// Clean copies a schedule into the form that chain requires: end times strictly increasing and
// after now, one rate per class, every rate within [0, MaxRate], and a last step that never ends.
// After the caller's last step, all rates are 0.
func Clean(now int64, steps []Step, classes int) []Step {
	out := make([]Step, 0, len(steps)+1)
	rates := make([]allocator.Rate, (len(steps)+1)*classes)
	last := now
	for _, st := range steps {
		if st.Until <= last {
			continue
		}
		cs := rates[:classes:classes]
		rates = rates[classes:]
		if st.Carvable != nil {
			st.Carvable = copyRates(make([]allocator.Rate, classes), st.Carvable)
		}
		st.Total, st.Classes = min(max(st.Total, 0), MaxRate), copyRates(cs, st.Classes)
		out = append(out, st)
		last = st.Until
	}
	if last != math.MaxInt64 || len(out) == 0 {
		out = append(out, Step{Until: math.MaxInt64, Classes: rates[:classes:classes], ended: true})
	}
	return out
}

func copyRates(dst, src []allocator.Rate) []allocator.Rate {
	for k := range min(len(dst), len(src)) {
		dst[k] = min(max(src[k], 0), MaxRate)
	}
	return dst
}
