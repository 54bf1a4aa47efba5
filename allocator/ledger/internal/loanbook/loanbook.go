// Package loanbook keeps this node's books of loans, one for each budget: its ceiling, what it
// has lent, what it has borrowed and what it has given back.
//
// A book counts a loan out for as long as the borrower may be using it, and a loan in only
// for as long as the lender surely counts it. It is told whether the base is usable and
// who may borrow. A Shelf and its books have one owner.
package loanbook

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Book is the account of one budget.
type Book struct {
	// What the rows report of the budget. It only advises the allocation.
	Demand   []allocator.Rate
	Pressure Pressure

	name        string
	granularity allocator.Rate // loans are multiples of it
	index       int            // position in the current epoch; -1 when dropped by it
	base        allocator.Rate // this node's in the current epoch
	ceiling     allocator.Rate // base that may be used or lent once proved and out of quarantine

	// own replaces ceiling while takeover is in force: the hard part, plus the soft part
	// and portions until their votes end. Otherwise it is empty.
	own         []Step
	ownReported Step // its first step when moved was last set for it

	in   []borrowed      // by lender
	caps []model.Release // by lender
	out  [][]lentRow     // by borrower

	// The outstanding total, valid before outUntil while outKnown.
	outTotal allocator.Rate
	outUntil int64
	outKnown bool

	loans       []model.Loan   // of the newest own row, sorted by To
	pubCeiling  allocator.Rate // of the newest own row
	want        []model.Loan   // what the settlement asks for, in roster order
	keep        allocator.Rate // own target: new loans leave this much
	releasedNow allocator.Rate // given back since the newest own row
	changed     bool           // see News
}

// Pressure has the fields of ledger.Pressure.
type Pressure struct {
	Section  int
	Repeats  []allocator.Rate
	Tenants  uint64
	Refusing bool
}

// Step is a rate that holds while the lease clock reads less than Until.
type Step struct {
	Until int64
	Rate  allocator.Rate
}

// granularityOf is the grain of loans of a budget with these bases: the greatest power of two
// within a millionth of the budget, at least 1. Coarse amounts are short on the wire.
func granularityOf(bases []allocator.Rate) allocator.Rate {
	var total allocator.Rate
	for _, r := range bases {
		total += r // within MaxRate, see Epoch.Validate
	}
	grain := allocator.Rate(1)
	for grain <= total>>21 {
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

// Index returns the budget's position in the current epoch, or -1 if that has dropped it.
func (b *Book) Index() int { return b.index }

// Base returns this node's base in the current epoch.
func (b *Book) Base() allocator.Rate { return b.base }

// Ceiling returns the part of the base that the epochs allow so far, votes aside.
func (b *Book) Ceiling() allocator.Rate { return b.ceiling }

// TakeChanged reports whether Steps or the settlement may have changed since the last call.
func (b *Book) TakeChanged() bool {
	changed := b.changed
	b.changed = false
	return changed
}

// HasTakeover reports whether takeover is in force for this budget.
func (b *Book) HasTakeover() bool { return len(b.own) > 0 }

// SetOwnSteps replaces the ceiling by a copy of the steps that the votes allow; none end that.
// Every row renews votes. That is news only a few times within the horizon.
func (b *Book) SetOwnSteps(now int64, own []Step, horizon int64) {
	if b.own = append(b.own[:0], own...); len(own) == 0 {
		return
	}
	first, reported := own[0], b.ownReported
	if first != reported && (first.Rate != reported.Rate || first.Until < reported.Until || first.Until-reported.Until > horizon/4 || reported.Until < now+horizon) {
		b.ownReported, b.changed = first, true
	}
}

// OwnAt is what a usable node may use or lend of b at the given time, loans aside.
func (b *Book) OwnAt(at int64) allocator.Rate {
	for _, s := range b.own {
		if at < s.Until || s.Until == model.Forever {
			return s.Rate
		}
	}
	return b.ceiling
}

// Steps appends to dst[:0] the unlent base, if that is usable, plus each borrowed loan
// until it ends (rule "self-expiry").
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
	for i := len(dst) - 2; i >= 0; i-- { // amounts become running totals
		total = model.AddSat(total, dst[i].Rate)
		dst[i].Rate = total
	}
	return dst
}

// appendOwn adds to dst the unlent amounts that end with a majority
// (rule "soft-part-expires").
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
