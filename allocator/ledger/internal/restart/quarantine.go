package restart

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// BeginQuarantine starts the wait for a former life's loans (rule "quarantine").
func (l *Incarnation) BeginQuarantine(now int64) {
	//mutant:quarantine set false
	l.quarantine = true
	l.startedAt = now
	l.quarantineTerm = max(l.quarantineTerm, l.cfg.Term)
}

// Quarantined reports whether that wait still lasts.
func (l *Incarnation) Quarantined() bool { return l.quarantine }

// FormerTerm returns the longest term that a former life may have had: 0 if this is the
// first life for certain.
func (l *Incarnation) FormerTerm() time.Duration { return l.quarantineTerm }

// QuarantineEnd returns when the former life's loans have expired.
func (l *Incarnation) QuarantineEnd() int64 { return l.startedAt + l.cfg.LeaseWait(l.quarantineTerm) }

// LengthenQuarantine allows for a former life that lent for a longer term: no
// borrower uses a loan for longer than its own term, which its rows carry.
func (l *Incarnation) LengthenQuarantine(term time.Duration) {
	if l.quarantine {
		//mutant:quarantine/own-term drop
		l.quarantineTerm = max(l.quarantineTerm, term)
	}
}

// Confirm allows the short quarantine once a peer reports a life of this node that the
// state file knows. That is evidence that the file's list of borrowers is complete.
func (l *Incarnation) Confirm(inc uint64) {
	if l.Unconfirmed() && inc != 0 && inc <= l.former.Incarnation {
		l.shortQuarantine = true
	}
}

// Unconfirmed reports whether Confirm could still allow the short quarantine.
func (l *Incarnation) Unconfirmed() bool {
	m := l.former
	return l.quarantine && !l.shortQuarantine && m != nil && l.durable && !m.LentUnknown && l.chain.Epoch().ID == m.Epoch
}

// Unconfirm rules the short quarantine out, for a new epoch. If the state file is an old
// copy, the former life may have known that epoch and lent to members that the file does
// not name.
func (l *Incarnation) Unconfirm() { l.shortQuarantine = false }

// LentUnknown reports whether nodes that the memory does not name may be using loans.
func (l *Incarnation) LentUnknown() bool { return l.quarantine && !l.shortQuarantine }

// TryEndQuarantine ends it when the former life's loans have expired, or when every
// borrower named on disk has dropped them (rule "short-quarantine"). It reports whether it
// has just done so.
func (l *Incarnation) TryEndQuarantine(now int64) bool {
	if !l.quarantine || now < l.QuarantineEnd() && (!l.shortQuarantine || !l.formerLoansDropped()) {
		return false
	}
	l.quarantine, l.shortQuarantine = false, false
	return true
}

func (l *Incarnation) formerLoansDropped() bool {
	for k, in := range l.former.LentTo {
		if in && l.mayUseFormerLoan(k) {
			return false
		}
	}
	return true
}

// mayUseFormerLoan reports whether k has yet to show that it merged a row of this life.
func (l *Incarnation) mayUseFormerLoan(k int) bool {
	var h peers.Heard
	if r := l.peers.Row(k); r != nil && r.Inc >= l.peers.Floor(k) {
		h = r.Echo
	}
	//mutant:short-quarantine set # && $0.chain.Epoch().Members.Has($1)
	return h.Inc != l.peers.Own().Inc || h.Seq == 0
}
