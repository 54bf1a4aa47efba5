package loanbook

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// borrowed is a loan that this node uses until end. Config.Guard is already subtracted from end.
type borrowed struct {
	amount allocator.Rate
	end    int64
}

// Lease says until when the loans in a lender's row may be used.
type Lease struct {
	Heard uint64 // sequence number of this incarnation's row that the lender acknowledged, or 0
	Valid bool   // this node still has the send time of the acknowledged row, so End is set
	End   int64
}

// Borrow records that the lender's newest gossip row lends amount to this node. An amount of 0
// means no loan.
func (b *Book) Borrow(lender int, amount allocator.Rate, s Lease) {
	if c := &b.caps[lender]; c.Seq != 0 {
		b.changed = true
		//mutant:release/unrecorded set true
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

// From returns the loan from lender and its end, which may have passed.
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

// Release immediately reduces the capacity borrowed from lender to rest, if the loan is larger.
// This node's next row, with sequence number next, will announce the reduction. It promises to use
// at most rest of any loan that the lender published before receiving that row (rule "release").
func (b *Book) Release(lender int, rest allocator.Rate, next uint64) {
	if x := &b.in[lender]; x.amount > rest {
		b.releasedNow = model.AddSat(b.releasedNow, x.amount-rest)
		x.amount = rest
		b.caps[lender] = model.Release{Seq: next, Amount: rest}
	}
}

// Trim reduces the capacity borrowed from lender by up to over, but not below rest. The remaining
// loan is then rounded down to the loan granularity. Trim returns the part of over that still has
// to be released from other loans.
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

// Releases returns this node's current promises to use less of a loan, sorted by lender. The caller
// must not modify them.
func (b *Book) Releases() []model.Release { return b.caps }

// Released returns how much this node has released since it published its last row.
func (b *Book) Released() allocator.Rate { return b.releasedNow }
