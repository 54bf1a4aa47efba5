// Package lending decides which loans (capacity leases) this node makes, accepts and releases.
//
// settle.go compares the target rates with the peers' rows, and market.go matches the nodes'
// surpluses with their needs. lending.go checks each loan against the restart state, the
// membership, the disk and the takeover votes before it records the loan in package loanbook. A
// Manager is not safe for concurrent use.
package lending

import (
	"sort"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/entitlement"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
	"github.com/subak-io/subak/allocator/ledger/internal/persist"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
)

// Manager makes and accepts the loans of one node.
type Manager struct {
	cfg         model.Config
	peers       *peers.Table
	chain       *epochchain.Chain
	incarnation *restart.Incarnation
	books       *loanbook.Books
	disk        *persist.State
	tenure      *entitlement.Tenure

	// Scratch.
	market  Market
	plan    []loanbook.Planned
	loans   []model.Loan
	lenders []int // roster positions
}

// New returns a Manager that records loans in the given loan books.
func New(cfg model.Config, p *peers.Table, c *epochchain.Chain, l *restart.Incarnation, s *loanbook.Books, d *persist.State, t *entitlement.Tenure) *Manager {
	return &Manager{cfg: cfg, peers: p, chain: c, incarnation: l, books: s, disk: d, tenure: t}
}

// Ceiling returns the rate of b that this node may use or lend at the given time, not counting
// loans in either direction.
func (d *Manager) Ceiling(at int64, b *loanbook.Book) allocator.Rate {
	if !d.incarnation.Usable() {
		return 0
	}
	return b.OwnAt(at)
}

// Offered returns the ceiling (usable capacity) that this node publishes as input for the
// allocation. It is 0 while the operator's kill switch is on, or while the node is handing over its
// base in a planned stop.
func (d *Manager) Offered(now int64, b *loanbook.Book) allocator.Rate {
	if d.books.Frozen() || d.tenure.Leaving() && b.HasTakeover() {
		return 0
	}
	return d.Ceiling(now, b)
}

// Apply processes r, the newest gossip row of node k. It records the entries that concern this
// node: k's loans, acknowledgements, and releases (early returns of a loan).
func (d *Manager) Apply(k int, r *peers.Row) {
	lease, mine := d.peers.Lease(r)
	for section, b := range r.Layout.Books() {
		if _, lends := r.Offer(section); lends && b != nil {
			d.books.Track(b)
		}
	}
	for _, b := range d.books.Tracked() {
		amount, release := r.With(d.cfg.Self, b)
		b.Borrow(k, amount, lease)
		if d.refuses(k) {
			b.Release(k, 0, d.peers.Own().Seq+1)
		}
		if mine {
			b.Acknowledge(k, r.Inc, lease.Heard, release)
		}
	}
}

// Preview returns the amount and the end of the loan of b from k, as they would be after Apply(k,
// r).
func (d *Manager) Preview(b *loanbook.Book, k int, r *peers.Row) (amount allocator.Rate, end int64) {
	lease, _ := d.peers.Lease(r)
	if !lease.Valid || d.refuses(k) {
		return 0, 0
	}
	amount, _ = r.With(d.cfg.Self, b)
	if c := b.Releases()[k]; lease.Heard < c.Seq {
		amount = min(amount, c.Amount)
	}
	return amount, lease.End
}

// refuses reports whether this node must not use loans from k.
func (d *Manager) refuses(k int) bool { return d.books.Frozen() || d.peers.Distrusted(k) }

// mayLend reports whether this node is in a state to make loans.
func (d *Manager) mayLend() bool {
	return d.incarnation.Usable() && !d.books.Frozen() && d.chain.Position() >= 0
}

// mayBorrow reports whether node k may get or keep a loan in a row published at now. k must be a
// member, must not be distrusted, and must have sent a row recently.
func (d *Manager) mayBorrow(now int64, k int) bool {
	return k != d.cfg.Self && d.chain.Epoch().Members.Has(k) && d.peers.Fresh(now, k) && !d.peers.Distrusted(k) &&
		now < d.peers.MergedAt(k)+d.cfg.LeaseWait(d.cfg.Term)
}

// RecordBorrowers adds to the persisted state the nodes to which a gossip row published at now
// would lend. It reports whether any of them is not yet on disk.
func (d *Manager) RecordBorrowers(now int64) (save bool) {
	if !d.mayLend() {
		return false
	}
	for _, b := range d.books.Tracked() {
		for _, w := range b.Requested() {
			if d.mayBorrow(now, w.To) {
				d.disk.AddBorrower(w.To)
				save = save || !d.disk.HasSavedBorrower(w.To)
			}
		}
	}
	return save
}

// Lend decides the loans of the next row and records them in b; b.Published then returns them. A
// loan's expiry is counted from the arrival of the borrower's last row, so repeating the loan to an
// unresponsive borrower does not prolong it (rule "term-from-receipt").
func (d *Manager) Lend(now int64, b *loanbook.Book, term time.Duration) {
	plan := d.feasible(now, b)
	for _, x := range plan {
		d.books.Track(b)
		b.Lend(x, d.peers.Own().Seq, d.peers.Row(x.To).Seq, d.peers.MergedAt(x.To)+d.cfg.LeaseWait(term))
		if !d.disk.Borrowers().Has(x.To) {
			d.disk.AddBorrower(x.To)
			if !d.disk.HasSavedBorrower(x.To) {
				d.disk.Changed()
			}
		}
	}
	b.Publish(d.Offered(now, b), plan)
}

// feasible reduces the loans that this node intends to make in budget b to those that its next
// gossip row may really grant. The result is valid until the next call.
func (d *Manager) feasible(now int64, b *loanbook.Book) []loanbook.Planned {
	// A tracked book needs Plan even without requests, because Plan also prunes its expired loans.
	if !b.Tracked() && len(b.Requested()) == 0 || !d.mayLend() {
		return nil
	}
	d.plan = b.Plan(now, d.lendable(now, b), func(k int) (inc uint64) {
		if !d.mayBorrow(now, k) || d.disk.SavesFailing() && !d.disk.HasSavedBorrower(k) {
			return 0
		}
		return d.peers.Row(k).Inc
	}, d.plan)
	if d.termFor(now, b, d.plan) == 0 {
		return nil
	}
	return d.plan
}

// lendable returns the total rate of b that the next row may lend.
func (d *Manager) lendable(now int64, b *loanbook.Book) allocator.Rate {
	switch {
	case !b.HasTakeover():
		return b.Ceiling()
	case d.tenure.Leaving():
		return 0
	case !d.keepsTakeover(b):
		// Takeover is being turned off. No loan term is shortened from now on, so
		// lend only capacity that does not depend on expiring votes.
		return b.OwnAt(model.Forever)
	}
	return b.OwnAt(now + d.tenure.Horizon())
}

func (d *Manager) keepsTakeover(b *loanbook.Book) bool {
	return b.Index() >= 0 && d.chain.Epoch().Budgets[b.Index()].Takeover
}

// termFor returns the longest loan term, in 256ths of the full term, with which the planned loans
// expire before the votes that back their capacity (rule "loan-within-tenure"). 0 means that the
// loans must not be made.
func (d *Manager) termFor(now int64, b *loanbook.Book, plan []loanbook.Planned) int {
	if len(plan) == 0 || !b.HasTakeover() {
		return ballot.FullTerm
	}
	//mutant:loan-within-tenure set 1<<62
	until := b.CoveredUntil(now, plan)
	n := sort.Search(ballot.FullTerm, func(n int) bool { return now+d.cfg.LeaseWait(ballot.PartOfTerm(d.cfg.Term, n+1)) > until })
	if n < ballot.FullTerm && !d.keepsTakeover(b) {
		return 0 // takeover is being turned off, so no term is shortened
	}
	return n
}

// LoanTerm returns the term of all loans in a row published at now, in 256ths of the full term.
func (d *Manager) LoanTerm(now int64) int {
	n := ballot.FullTerm
	for _, b := range d.books.Tracked() {
		if b.HasTakeover() {
			n = min(n, d.termFor(now, b, d.feasible(now, b)))
		}
	}
	return n
}
