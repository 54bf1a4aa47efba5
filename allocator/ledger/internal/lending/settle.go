package lending

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Settle compares the target rates of budget b, by roster position, with the current loans. It
// releases borrowed capacity that this node does not need, and records in b the loans that this
// node should make. last is this node's newest row. Settle returns the rate by which the next row
// would differ from last, and the rate released.
func (d *Manager) Settle(now int64, b *loanbook.Book, targets []allocator.Rate, last peers.Lists) (change, released allocator.Rate) {
	before, self := b.Released(), d.chain.Position()
	b.ResetRequests(0)
	if d.incarnation.Superseded() {
		return 0, 0
	}
	d.loadMarket(now, b, targets, last)
	d.market.CancelUnneeded()
	//mutant:own-base-only drop
	d.release(now, b)
	if self >= 0 {
		d.market.Match(self)
		b.ResetRequests(targets[self])
		for _, x := range d.market.Loans(self) {
			b.RequestLoan(d.chain.Epoch().Roster[x.To], x.Amount)
			d.books.Track(b)
		}
	}
	return b.PendingChange(d.Offered(now, b), d.feasible(now, b)), b.Released() - before
}

// loadMarket fills d.market from the newest gossip rows: the live members, their ceilings and
// targets, and the loans between them. It reduces each loan by the amount that its borrower has
// announced it is returning.
func (d *Manager) loadMarket(now int64, b *loanbook.Book, targets []allocator.Rate, last peers.Lists) {
	e, m := d.chain.Epoch(), &d.market
	m.Reset(len(e.Roster))
	d.lenders = d.lenders[:0]
	for i, k := range e.Roster {
		if k == d.cfg.Self {
			//mutant:own-base-only add $2.Borrowed($1) at 2
			m.Join(i, d.Offered(now, b), targets[i])
			d.lenders = append(d.lenders, i)
		} else if d.peers.Live(now, k) {
			ceiling, lends := d.peers.Row(k).OfferOf(b)
			m.Join(i, ceiling, targets[i])
			if lends {
				d.lenders = append(d.lenders, i)
			}
		}
	}
	for _, i := range d.lenders {
		lender := e.Roster[i]
		row := last
		loans := b.Published()
		if lender != d.cfg.Self {
			r := d.peers.Row(lender)
			d.loans = r.AppendLoans(r.Layout.Section(b), d.loans[:0])
			row, loans = r.Lists, d.loans
		}
		for _, x := range loans {
			if j := e.Position(x.To); j >= 0 && m.Live(j) {
				if amount := d.unreleased(b, lender, row, x); amount > 0 {
					m.Add(i, j, amount)
				}
			}
		}
	}
}

// unreleased returns how much of loan x is still in use, given that the borrower may have announced
// that it returns (releases) a part. x comes from row, the lender's newest row. The borrower must
// be live.
func (d *Manager) unreleased(b *loanbook.Book, lender int, row peers.Lists, x model.Loan) allocator.Rate {
	c, inc := b.Releases()[lender], d.peers.Own().Inc
	if x.To != d.cfg.Self {
		r := d.peers.Row(x.To)
		_, c = r.With(lender, b)
		inc = r.Inc
	}
	if c.Seq != 0 && row.HeardOf(x.To).Before(peers.Heard{Inc: inc, Seq: c.Seq}) {
		return min(x.Amount, c.Amount)
	}
	return x.Amount
}

// release returns to the lenders the capacity that this node has borrowed beyond its target. It
// starts with the loans that d.market has cancelled. Lenders run the same computation, so both
// sides usually reduce the same loans.
func (d *Manager) release(now int64, b *loanbook.Book) {
	e := d.chain.Epoch()
	self := d.chain.Position()
	m := &d.market
	over, next := b.Borrowed(now), d.peers.Own().Seq+1
	if self >= 0 {
		over -= min(over, m.Need(self))
		for i, k := range e.Roster {
			if over > 0 && m.Live(i) && i != self {
				over = b.Trim(now, k, over, loanbook.LoanTo(m.Loans(i), self), next)
			}
		}
	}
	if over <= 0 {
		return
	}
	for k := range d.peers.Len() {
		if !e.Members.Has(k) { // lenders that left the roster
			over = b.Trim(now, k, over, 0, next)
		}
	}
	for _, k := range e.Roster {
		over = b.Trim(now, k, over, 0, next)
	}
}
