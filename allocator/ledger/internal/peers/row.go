package peers

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Heard identifies one row by its publisher's incarnation and sequence number.
type Heard struct{ Inc, Seq uint64 }

// Before orders the rows of one node.
func (h Heard) Before(o Heard) bool { return h.Inc < o.Inc || h.Inc == o.Inc && h.Seq < o.Seq }

// Row holds the fields of a well-formed ledger.Row that the protocol rules read. ledger.Row
// explains them.
type Row struct {
	Inc, Seq          uint64
	Term              time.Duration
	Epoch             model.EpochID
	Acked, Recovering bool
	Echo              Heard // this node's newest row that the publisher had merged
	Ballot            ballot.Ballot
	Support           Support
	Layout            *loanbook.Layout // nil in a row from [Table.FullRow]
	Lists
}

// Lists lets the components read the lists of a ledger.Row in place, so that a received gossip row
// need not be copied.
type Lists interface {
	HeardOf(k int) Heard
	AppendWait(dst []int) []int
	// Offer returns the publisher's ceiling (usable capacity) for the budget in the given section,
	// and whether the publisher lends any of it.
	Offer(section int) (ceiling allocator.Rate, lends bool)
	AppendLoans(section int, dst []model.Loan) []model.Loan
	// Between returns the publisher's loan to k, and the publisher's release of a loan from k.
	Between(section, k int) (allocator.Rate, model.Release)
}

// OfferOf returns the ceiling that r reports for b, and whether it lends any of it.
func (r *Row) OfferOf(b *loanbook.Book) (ceiling allocator.Rate, lends bool) {
	if i := r.Layout.Section(b); i >= 0 {
		return r.Offer(i)
	}
	return 0, false
}

// With returns, for budget b, how much the row's publisher lends to node k, and the publisher's
// release (early return) of a loan from k.
func (r *Row) With(k int, b *loanbook.Book) (loan allocator.Rate, release model.Release) {
	if i := r.Layout.Section(b); i >= 0 {
		return r.Between(i, k)
	}
	return loan, release
}
