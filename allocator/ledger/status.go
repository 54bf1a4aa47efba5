package ledger

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
)

// Standing is the protocol state of this node's incarnation, for simulators and operators.
type Standing struct {
	Proved     bool
	Recovering bool
	Acked      bool
	Frozen     bool
	Superseded bool
	// Quarantine is set while the node waits for its previous incarnation's loans to expire. The
	// wait ends at QuarantineEnd at the latest.
	Quarantine    bool
	QuarantineEnd int64
}

// Standing returns the protocol state of this incarnation.
func (l *Ledger) Standing() Standing {
	s := Standing{
		Proved: l.incarnation.Proved(), Recovering: l.incarnation.Recovering(), Acked: l.chain.Acked(),
		Frozen: l.books.Frozen(), Superseded: l.incarnation.Superseded(), Quarantine: l.incarnation.Quarantined(),
	}
	if s.Quarantine {
		s.QuarantineEnd = l.incarnation.QuarantineEnd()
	}
	return s
}

// Status is a snapshot for operators, filled by [Ledger.Status], which reuses its slices. No
// decision depends on it.
type Status struct {
	Incarnation, Seq uint64
	Epoch, Active    EpochID
	Acked            bool
	Proved           bool
	Recovering       bool
	Frozen           bool
	Superseded       bool
	// MemoryOld is set if the state file turned out to be an outdated copy, and peers have not
	// confirmed (proved) this node since.
	MemoryOld bool
	// Quarantine is the maximum remaining time of the restart quarantine; 0 when it is over.
	Quarantine time.Duration
	Members    []MemberStatus // by roster position of the current epoch
	Budgets    []BudgetStatus
	Loans      []LoanStatus // from the newest rows of live members, this node's first
}

// MemberStatus is one member of the current roster.
type MemberStatus struct {
	Node     NodeID
	Self     bool
	Live     bool
	Inc, Seq uint64        // of the member's newest row, 0 if none
	Age      time.Duration // time since that row was merged; -1 if none
	Epoch    EpochID
	Acked    bool
	Digest   uint32
	Leaving  bool // the peer has announced a planned stop
}

// BudgetStatus is one budget on this node.
type BudgetStatus struct {
	Name     string
	Base     allocator.Rate // in the current epoch
	Ceiling  allocator.Rate // usable now; 0 after a restart, until peers have confirmed it and the quarantine is over
	Lent     allocator.Rate // maximum that borrowers may be using
	Borrowed allocator.Rate // in use now
}

// LoanStatus describes one loan of capacity between two nodes, as reported by gossip.
type LoanStatus struct {
	Budget   int
	From, To NodeID
	Amount   allocator.Rate
}

// Status fills s with the state at now.
func (l *Ledger) Status(now int64, s *Status) {
	own, is := l.peers.Own(), l.Standing()
	*s = Status{
		Incarnation: own.Inc, Seq: own.Seq, Epoch: l.epoch.ID, Active: l.Active(), Acked: is.Acked,
		Proved: is.Proved, Recovering: is.Recovering, Frozen: is.Frozen, Superseded: is.Superseded, MemoryOld: l.MemoryOld(),
		Members: s.Members[:0], Budgets: s.Budgets[:0], Loans: s.Loans[:0],
	}
	if is.Quarantine {
		s.Quarantine = time.Duration(max(0, is.QuarantineEnd-now))
	}
	for i, b := range l.books.Listed() {
		s.Budgets = append(s.Budgets, BudgetStatus{b.Name(), b.Base(), l.lending.Ceiling(now, b), b.Outstanding(now), b.Borrowed(now)})
		for _, x := range b.Published() {
			s.Loans = append(s.Loans, LoanStatus{i, l.cfg.Self, NodeID(x.To), x.Amount})
		}
	}
	for _, m := range l.epoch.Roster {
		x := MemberStatus{Node: m.ID, Self: m.ID == l.cfg.Self, Live: l.Live(now, m.ID), Age: time.Duration(l.Age(now, m.ID))}
		r := l.PeerRow(m.ID)
		if x.Self {
			x.Inc = own.Inc
			x.Seq = own.Seq
			x.Age = 0
			x.Epoch = l.epoch.ID
			x.Acked = is.Acked
			x.Digest = l.digest
		} else if r != nil {
			x.Inc = r.Inc
			x.Seq = r.Seq
			x.Epoch = r.Epoch
			x.Acked = r.Acked
			x.Digest = r.Digest
			x.Leaving = ballot.Ballot(r.Tagged.Part(TagTakeover)).Has(ballot.Leaving)
		}
		s.Members = append(s.Members, x)
		if x.Self || !x.Live {
			continue
		}
		for i, b := range l.books.Listed() {
			if section := l.peers.Row(int(m.ID)).Layout.Section(b); section >= 0 {
				for _, loan := range r.Sections[section].Loans {
					s.Loans = append(s.Loans, LoanStatus{i, m.ID, loan.To, loan.Amount})
				}
			}
		}
	}
}
