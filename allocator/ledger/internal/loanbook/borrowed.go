package loanbook

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// borrowed is a loan in use: it counts while the clock is before end, which is
// already Guard early.
type borrowed struct {
	amount allocator.Rate
	end    int64
}

// Lease is what a lender's row says about the time its loans may be used.
type Lease struct {
	Heard uint64 // own seq that the lender had heard, 0 if none of this life
	Valid bool   // and this node still knows when it sent that row
	End   int64
}

// Borrow applies a lender's row that lists amount for this node (0 for no loan).
func (b *Book) Borrow(lender int, amount allocator.Rate, s Lease) {
	if c := &b.caps[lender]; c.Seq != 0 {
		b.changed = true
		//mutant:release/forgotten set true
		if s.Heard >= c.Seq {
			*c = model.Release{}
		} else {
			amount = min(amount, c.Amount)
		}
	}
	if !s.Valid || amount == 0 {
		b.changed = b.changed || b.in[lender].amount != 0
		b.in[lender] = borrowed{}
		return
	}
	b.changed = b.changed || b.in[lender].amount != amount
	b.in[lender] = borrowed{amount, s.End}
}

// From returns the loan from lender and when it ends, which may be past.
func (b *Book) From(lender int) (amount allocator.Rate, end int64) {
	return b.in[lender].amount, b.in[lender].end
}

// Borrowed is the borrowed total in use at now.
func (b *Book) Borrowed(now int64) (total allocator.Rate) {
	for i := range b.in {
		if x := &b.in[i]; x.amount > 0 && now < x.end {
			total = model.AddSat(total, x.amount)
		}
	}
	return total
}

// Release lowers the loan from lender to rest at once, if it is more. Row next will promise
// to use no more of any row that the lender published before hearing it (rule "release").
func (b *Book) Release(lender int, rest allocator.Rate, next uint64) {
	if x := &b.in[lender]; x.amount > rest {
		b.releasedNow = model.AddSat(b.releasedNow, x.amount-rest)
		x.amount = rest
		b.caps[lender] = model.Release{Seq: next, Amount: rest}
	}
}

// Trim gives back up to about over of the loan from lender, but leaves it about rest, in
// whole grains. It returns what remains of over.
func (b *Book) Trim(now int64, lender int, over, rest allocator.Rate, next uint64) allocator.Rate {
	x := b.in[lender]
	if over <= 0 || x.amount <= rest || now >= x.end {
		return over
	}
	rest = max(rest, x.amount-over)
	rest -= rest % b.granularity
	b.Release(lender, rest, next)
	return over - (x.amount - rest)
}

// Releases returns the releases in force, by lender. They must not be changed.
func (b *Book) Releases() []model.Release { return b.caps }

// Released returns how much was given back since the newest own row.
func (b *Book) Released() allocator.Rate { return b.releasedNow }
