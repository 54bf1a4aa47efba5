package ledger

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// rowLists adapts a Row to [peers.Lists].
type rowLists Row

// toPeerRow converts r to the form that the internal components read. y is the layout of r's epoch.
func (r *Row) toPeerRow(self NodeID, y *loanbook.Layout) peers.Row {
	return peers.Row{
		Inc: r.Inc, Seq: r.Seq, Term: r.Term, Epoch: r.Epoch, Acked: r.Acked, Recovering: r.Recovering,
		Echo: r.heardOf(self), Ballot: r.Tagged.Part(TagTakeover), Support: r.Tagged.Part(tagSupport),
		Layout: y, Lists: (*rowLists)(r),
	}
}

// unwrapRow is the inverse of toPeerRow.
func unwrapRow(r *peers.Row) *Row {
	if r == nil {
		return nil
	}
	return (*Row)(r.Lists.(*rowLists))
}

func (r *rowLists) HeardOf(k int) peers.Heard { return (*Row)(r).heardOf(NodeID(k)) }

func (r *rowLists) AppendWait(dst []int) []int { return appendInts(dst, r.Extra) }

func (r *rowLists) Offer(section int) (ceiling allocator.Rate, lends bool) {
	s := &r.Sections[section]
	return s.Ceiling, len(s.Loans) > 0
}

func (r *rowLists) AppendLoans(section int, dst []model.Loan) []model.Loan {
	for _, x := range r.Sections[section].Loans {
		dst = append(dst, model.Loan{To: int(x.To), Amount: x.Amount})
	}
	return dst
}

func (r *rowLists) Between(section, k int) (allocator.Rate, model.Release) {
	s := &r.Sections[section]
	return loanTo(s.Loans, NodeID(k)), capOn(s.Caps, NodeID(k))
}

func appendInts(dst []int, ids []NodeID) []int {
	dst = slices.Grow(dst, len(ids))
	for _, k := range ids {
		dst = append(dst, int(k))
	}
	return dst
}

// loanTo finds the amount lent to id in a list sorted by borrower.
func loanTo(loans []Loan, id NodeID) allocator.Rate {
	for i := range loans {
		if loans[i].To >= id {
			if loans[i].To == id {
				return loans[i].Amount
			}
			break
		}
	}
	return 0
}

// capOn finds the release announced to a lender in a list sorted by lender.
func capOn(caps []Cap, lender NodeID) model.Release {
	for i := range caps {
		if caps[i].Lender >= lender {
			if caps[i].Lender == lender {
				return model.Release{Seq: caps[i].Seq, Amount: caps[i].Amount}
			}
			break
		}
	}
	return model.Release{}
}

// wellFormed runs the checks that do not need the row's config epoch. n is the number of known node
// names. An entry of Heard may have an incarnation without a sequence number, but not a sequence
// number without an incarnation.
func (r *Row) wellFormed(n int) bool {
	if r.Node < 0 || int(r.Node) >= n || r.Inc == 0 || r.Inc > MaxIncarnation || r.Seq == 0 || r.Seq > MaxSeq {
		return false
	}
	if r.Term <= 0 || r.Term > MaxTerm || len(r.Heard) > n || len(r.Extra) > n {
		return false
	}
	for i := range r.Heard {
		if !validHeard(r.Heard[i]) {
			return false
		}
	}
	return !slices.ContainsFunc(r.Extra, func(id NodeID) bool { return id < 0 || int(id) >= n })
}

func validHeard(h Heard) bool {
	if h.Inc == 0 {
		return h.Seq == 0 // a sequence number needs an incarnation
	}
	return h.Inc <= MaxIncarnation && h.Seq <= MaxSeq
}

// isFor returns false if r is a per-peer copy of a row that was made for a node other than self.
// Such a copy must not be merged: it acknowledges none of this node's rows, so it would end every
// loan from its publisher. The correct copy, which has the same sequence number, would then be
// rejected as stale.
func (r *Row) isFor(self NodeID) bool {
	if r.Only == nil {
		return true // not a per-peer copy
	}
	return r.Heard == nil && r.Only.Of == self && validHeard(r.Only.Heard)
}

// fits checks the row's sections against its epoch. n is the number of known node names.
func (r *Row) fits(e *model.Epoch, n int) bool {
	if len(r.Sections) != len(e.Budgets) {
		return false
	}
	for i := range r.Sections {
		s := &r.Sections[i]
		if len(s.Demand) != e.Budgets[i].Classes || s.Ceiling < 0 || s.Ceiling > MaxRate {
			return false
		}
		left := MaxRate
		for _, d := range s.Demand {
			if d < 0 || d > left {
				return false
			}
			left -= d
		}
		if !goodLoans(s.Loans, r.Node, n) || !goodCaps(s.Caps, r, n) {
			return false
		}
	}
	return true
}

func goodLoans(loans []Loan, lender NodeID, n int) bool {
	last, left := NodeID(-1), MaxRate
	for _, x := range loans {
		if x.To <= last || int(x.To) >= n || x.To == lender || x.Amount <= 0 || x.Amount > left {
			return false
		}
		last = x.To
		left -= x.Amount
	}
	return true
}

// goodCaps validates the releases in r. It also rejects a release whose sequence number is higher
// than r's own.
func goodCaps(caps []Cap, r *Row, n int) bool {
	last := NodeID(-1)
	for _, c := range caps {
		if c.Lender <= last || int(c.Lender) >= n || c.Seq == 0 || c.Seq > r.Seq || c.Amount < 0 || c.Amount > MaxRate {
			return false
		}
		last = c.Lender
	}
	return true
}
