package ledger

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
)

// GuestsMax is the maximum number of non-members (nodes that ask to join) that one gossip row
// acknowledges. The limit exists because the row must spell out their names. Further non-members
// wait until the acknowledged ones have joined.
const GuestsMax = 16

// guestBytes bounds the total length of the non-members' names in a row, so that the row still fits
// in a datagram.
const guestBytes = 448

// Publish returns this node's next gossip row, or nil after [OwnNameHigher]. now must be read from
// the lease clock before the row is sent (rule "term-from-send"). The row gets the next sequence
// number, or seqHint if that is higher and within MaxSeq; hints from a shared clock keep the
// sequence numbers of all nodes close.
//
// After Publish, Steps excludes the capacity that the row lends. The caller must lower its rate
// limiters to Steps, save Stored if its version changed, and only then send the row. A row that is
// never sent is harmless.
func (l *Ledger) Publish(now int64, seqHint uint64) *Row {
	if l.incarnation.Superseded() {
		return nil
	}
	l.grow()
	if seqHint > MaxSeq {
		seqHint = 0
	}
	l.peers.Publish(now, seqHint)
	own, listed := l.peers.Own(), l.books.Listed()
	r := &Row{
		Node: l.cfg.Self, Inc: own.Inc, Seq: own.Seq, Term: l.cfg.Term,
		Epoch: l.epoch.ID, Acked: l.chain.Acked(), Recovering: l.incarnation.Recovering(),
		Digest: l.digest, Clock: rowClock(now), Pressures: l.pressures(),
		Heard: l.heardVector(now), Extra: epochchain.Announced[NodeID](l.chain),
	}
	term := l.cfg.Term
	if l.voter.Voting() {
		flags, votes := l.voter.Cast(now)
		n := l.lending.LoanTerm(now)
		term = ballot.PartOfTerm(term, n)
		r.Tagged = r.Tagged.With(TagTakeover, ballot.New(flags, n, votes))
	}
	r.Tagged = r.Tagged.With(tagSupport, l.support())
	for _, b := range listed {
		l.lending.Lend(now, b, term)
	}
	r.Sections = l.sections(now, r)
	for _, b := range l.books.All()[len(listed):] {
		b.Unlist()
	}
	l.books.Untrack()
	l.last = r
	return r
}

// SetDigest sets Row.Digest for this node's next gossip rows. Operators compare that hash to see
// whether the nodes agree.
func (l *Ledger) SetDigest(d uint32) { l.digest = d }

// rowClock converts a lease-clock time to the value of Row.Clock, in milliseconds modulo 2^32. The
// value 0 is reserved for "absent", so it is replaced by the preceding millisecond, 2^32-1. Readers
// allow for an error of 2 ms.
func rowClock(now int64) uint32 {
	if c := uint32(now / 1_000_000); c != 0 {
		return c
	}
	return 1<<32 - 1
}

// sections returns the sections of r. Rows never change, so r shares with the previous row whatever is
// the same in both. A budget that has not changed then allocates nothing.
func (l *Ledger) sections(now int64, r *Row) (sections []Section) {
	listed := l.books.Listed()
	shared := l.last != nil && len(l.last.Sections) == len(listed)
	if shared {
		sections = l.last.Sections
	} else {
		sections = make([]Section, len(listed))
	}
	for i, b := range listed {
		was := &sections[i]
		s := Section{Ceiling: l.lending.Offered(now, b), Demand: was.Demand}
		sameDemand := !l.books.Frozen() && slices.Equal(was.Demand, b.Demand)
		if !sameDemand {
			s.Demand = make([]allocator.Rate, len(b.Demand))
			if !l.books.Frozen() {
				copy(s.Demand, b.Demand)
			}
		}
		if b.Tracked() {
			l.fillLoans(b, r, &s)
		}
		if sameDemand && s.Ceiling == was.Ceiling && slices.Equal(s.Loans, was.Loans) && slices.Equal(s.Caps, was.Caps) {
			continue
		}
		if shared {
			sections, shared = slices.Clone(sections), false
		}
		sections[i] = s
	}
	return sections
}

// fillLoans writes the loans and releases of b into s, a section of r.
func (l *Ledger) fillLoans(b *loanbook.Book, r *Row, s *Section) {
	if n := len(b.Published()); n > 0 {
		s.Loans = make([]Loan, n)
	}
	for i, x := range b.Published() {
		s.Loans[i] = Loan{NodeID(x.To), x.Amount}
	}
	n := 0
	for _, c := range b.Releases() {
		if c.Seq != 0 {
			n++
		}
	}
	if n == 0 {
		return
	}
	s.Caps = make([]Cap, 0, n)
	for k, c := range b.Releases() {
		if dropped := l.epoch.Auto && r.Heard[k].Inc == 0; c.Seq != 0 && !dropped {
			s.Caps = append(s.Caps, Cap{NodeID(k), c.Seq, c.Amount})
		}
	}
}

// heardVector builds Row.Heard: the ID of the newest merged row of every node. It omits nodes that
// have left, and non-members beyond GuestsMax. To an omitted node, it looks as if its rows had been
// lost.
func (l *Ledger) heardVector(now int64) []Heard {
	heard := make([]Heard, l.peers.Len())
	for k := range heard {
		heard[k] = l.peers.HeardOf(k)
	}
	guests, gone := l.chain.Outsiders(now, l.incarnation.StartedAt())
	for _, k := range gone {
		heard[k] = Heard{}
	}
	names, size := l.cfg.Directory.names, 0
	slices.SortFunc(guests, func(a, b int) int { return cmp.Compare(names[a], names[b]) })
	for i, k := range guests {
		if size += len(names[k]); i >= GuestsMax || size > guestBytes {
			heard[k] = Heard{}
		}
	}
	return heard
}
