// Package loanbook keeps one loan book for each budget of this node: the ceiling, and the capacity
// that the node has lent, borrowed and released.
//
// A book errs on the safe side. It counts a loan as lent for as long as the borrower may be using
// it, and as borrowed only for as long as the lender certainly counts it. Package lending decides
// whether the base is usable and which nodes may borrow.
//
// lent.go is the lender's side and borrowed.go the borrower's. plan.go limits the loans of the next
// row, books.go holds the books of all budgets, and layout.go maps a row's sections to them.
// tracked.go lists the books that have loans, and fraction.go lets a ceiling follow a new limit. The
// types are not safe for concurrent use.
package loanbook

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Book tracks this node's ceiling and loans for one budget.
type Book struct {
	// The load that this node's rows report for the budget. It only guides the allocation.
	Demand   []allocator.Rate
	Pressure Pressure

	name        string
	granularity allocator.Rate // loans are multiples of it
	index       int            // position in the current epoch; -1 if that epoch removed the budget
	base        allocator.Rate // this node's base in the current epoch
	ceiling     allocator.Rate // the part of base that may be used or lent, once the node has recovered from any restart
	withheld    allocator.Rate // the ceiling before Books.Withhold, limited to base
	limit       allocator.Rate // the sum of all bases in the current epoch
	fraction    Fraction       // see fraction.go; never above base/limit

	// own is this node's usable capacity over time while takeover is in force, and then replaces
	// ceiling. It consists of the part of the base that needs no votes, plus the capacity that
	// depends on takeover votes, until those votes expire. Without takeover it is empty.
	own         []Step
	ownReported Step // the value of own[0] when SetOwnSteps last reported a change

	in   []borrowed      // by lender
	caps []model.Release // by lender
	out  [][]lentRow     // by borrower

	// outTotal caches the sum of the outstanding loans. It is valid if outKnown is set and the time
	// is before outUntil.
	outTotal allocator.Rate
	outUntil int64
	outKnown bool

	loans       []model.Loan   // listed in this node's newest row, sorted by To
	pubCeiling  allocator.Rate // the ceiling in this node's newest row
	want        []model.Loan   // the loans that Settle requested, in roster order
	keep        allocator.Rate // this node's own target rate; new loans must leave at least this much unlent
	releasedNow allocator.Rate // released since this node's newest row
	changed     bool           // see TakeChanged
	tracked     bool           // see Books.Track
}

// Pressure is additional information about one budget's load that a node reports with its demand.
// It only guides the allocation and has no effect on safety.
type Pressure struct {
	// Section is the budget's index in the sections of a row.
	Section int
	// Repeats is the demand of early retries per class, which has lower priority, in multiples of
	// ledger.DemandGrain. It is nil if there is none.
	Repeats []allocator.Rate
	// Tenants has bit k set while a tenant of class k demands more than its fair share.
	Tenants uint64
	// Refusing is set if the budget has a low rate and the node has just refused one of its
	// requests.
	Refusing bool
}

// None reports whether p is empty.
func (p Pressure) None() bool { return p.Repeats == nil && p.Tenants == 0 && !p.Refusing }

// Equal reports whether p and o have the same content.
func (p Pressure) Equal(o Pressure) bool {
	return p.Section == o.Section && p.Tenants == o.Tenants && p.Refusing == o.Refusing && slices.Equal(p.Repeats, o.Repeats)
}

// Step is a rate that applies while the lease clock is before Until.
type Step struct {
	Until int64
	Rate  allocator.Rate
}

// granularityOf returns the unit to which loans of a budget with this limit are rounded: the
// greatest power of two within a millionth of the limit, at least 1. Rounded amounts take fewer
// bytes on the wire.
func granularityOf(limit allocator.Rate) allocator.Rate {
	grain := allocator.Rate(1)
	for grain <= limit>>21 {
		grain <<= 1
	}
	return grain
}

func (b *Book) grow(n int) {
	if d := n - len(b.in); d > 0 {
		b.in = append(b.in, make([]borrowed, d)...)
		b.caps = append(b.caps, make([]model.Release, d)...)
		b.out = append(b.out, make([][]lentRow, d)...)
	}
}

// Name returns the budget's name.
func (b *Book) Name() string { return b.name }

// Index returns the budget's position in the current epoch, or -1 if that epoch removed the budget.
func (b *Book) Index() int { return b.index }

// Base returns this node's base in the current epoch.
func (b *Book) Base() allocator.Rate { return b.base }

// Ceiling returns the part of the base that the config epochs currently allow, regardless of
// takeover votes.
func (b *Book) Ceiling() allocator.Rate { return b.ceiling }

// Kept returns the ceiling, including a withheld one. It is the value to persist.
func (b *Book) Kept() allocator.Rate { return max(b.ceiling, b.withheld) }

// Open raises the ceiling of an added budget to the base, before the epoch is activated.
func (b *Book) Open() { b.ceiling, b.changed = b.base, true }

// TakeChanged reports whether the book has changed since the last call in a way that may affect
// Steps or Settle. It resets that flag.
func (b *Book) TakeChanged() bool {
	changed := b.changed
	b.changed = false
	return changed
}

// HasTakeover reports whether takeover is in force for this budget.
func (b *Book) HasTakeover() bool { return len(b.own) > 0 }

// SetOwnSteps replaces the fixed ceiling with a copy of own, the schedule of rates that the
// takeover votes allow. An empty schedule restores the fixed ceiling.
//
// Every received row renews votes and so extends the schedule slightly. To avoid needless work,
// such an extension is reported by TakeChanged only a few times per horizon, a duration in
// nanoseconds.
func (b *Book) SetOwnSteps(now int64, own []Step, horizon int64) {
	b.own = append(b.own[:0], own...)
	if len(own) == 0 {
		return
	}
	first, reported := own[0], b.ownReported
	if first == reported {
		return
	}
	onlyExtended := first.Rate == reported.Rate && first.Until >= reported.Until
	extendedFar := first.Until-reported.Until > horizon/4
	reportedEndsSoon := reported.Until < now+horizon
	if !onlyExtended || extendedFar || reportedEndsSoon {
		b.ownReported, b.changed = first, true
	}
}

// OwnAt returns the rate of b that the node may use or lend at the given time, not counting loans.
// The caller checks that the base is usable.
func (b *Book) OwnAt(at int64) allocator.Rate {
	for _, s := range b.own {
		if at < s.Until || s.Until == model.Forever {
			return s.Rate
		}
	}
	return b.ceiling
}

// Steps appends to dst[:0] the schedule of rates to enforce: the unlent base if usable is set, plus
// each borrowed loan until it ends (rule "self-expiry").
func (b *Book) Steps(now int64, usable bool, dst []Step) []Step {
	dst = dst[:0]
	for i := range b.in {
		if x := &b.in[i]; x.amount > 0 && now < x.end {
			//mutant:self-expiry/on-ticks set 1<<62 at 2.1
			dst = insertStep(dst, Step{x.end, x.amount})
		}
	}
	var hard allocator.Rate
	if usable {
		dst, hard = b.appendOwn(now, dst), b.OwnAt(model.Forever)
	}
	//mutant:own-base-only set #2
	total := max(0, hard-b.Outstanding(now))
	dst = append(dst, Step{model.Forever, total})
	for i := len(dst) - 2; i >= 0; i-- { // convert each step's own amount into the total rate that applies until that step ends
		total = model.AddSat(total, dst[i].Rate)
		dst[i].Rate = total
	}
	return dst
}

// appendOwn adds to dst a step for each unlent amount that depends on takeover votes. Each step
// ends when the majority behind that amount expires (rule "soft-part-expires").
func (b *Book) appendOwn(now int64, dst []Step) []Step {
	for i := 1; i < len(b.own); i++ {
		s, out := b.own[i-1], b.Outstanding(now)
		if amount := s.Rate - max(b.own[i].Rate, out); amount > 0 && now < s.Until {
			//mutant:soft-part-expires set 1<<62 at 2.1
			dst = insertStep(dst, Step{s.Until, amount})
		}
	}
	return dst
}

// insertStep keeps dst sorted by Until, adding amounts that end together.
func insertStep(dst []Step, s Step) []Step {
	i := len(dst)
	for i > 0 && dst[i-1].Until > s.Until {
		i--
	}
	if i > 0 && dst[i-1].Until == s.Until {
		dst[i-1].Rate = model.AddSat(dst[i-1].Rate, s.Rate)
		return dst
	}
	return slices.Insert(dst, i, s)
}
