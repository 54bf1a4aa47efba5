package restart

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// BeginQuarantine starts the wait for the previous incarnation's loans to expire (rule
// "quarantine").
func (l *Incarnation) BeginQuarantine(now int64) {
	//mutant:quarantine set false
	l.quarantine = true
	l.startedAt = now
	l.quarantineTerm = max(l.quarantineTerm, l.cfg.Term)
}

// Quarantined reports whether the node is still waiting for the previous incarnation's loans to
// end.
func (l *Incarnation) Quarantined() bool { return l.quarantine }

// FormerTerm returns the longest loan term that an earlier incarnation may have used, or 0 if this
// is certainly the first incarnation.
func (l *Incarnation) FormerTerm() time.Duration { return l.quarantineTerm }

// QuarantineEnd returns when the previous incarnation's loans have expired.
func (l *Incarnation) QuarantineEnd() int64 { return l.startedAt + l.cfg.LeaseWait(l.quarantineTerm) }

// LengthenQuarantine extends the restart quarantine to a peer's loan term, in case the previous
// incarnation made loans of that length. That is long enough, because no borrower uses a loan for
// longer than the borrower's own term, which its rows carry.
func (l *Incarnation) LengthenQuarantine(term time.Duration) {
	if l.quarantine {
		//mutant:quarantine/own-term drop
		l.quarantineTerm = max(l.quarantineTerm, term)
	}
}

// Confirm takes inc, this node's incarnation as a peer last recorded it. If inc is not newer than
// the incarnation in the state file, the file is evidently up to date and lists all borrowers. The
// restart quarantine may then end as soon as those borrowers have dropped their loans.
func (l *Incarnation) Confirm(inc uint64) {
	if l.Unconfirmed() && inc != 0 && inc <= l.former.Incarnation {
		l.shortQuarantine = true
	}
}

// Unconfirmed reports whether the restart quarantine could still be shortened by a peer's
// confirmation that the state file is up to date (see Confirm).
func (l *Incarnation) Unconfirmed() bool {
	m := l.former
	return l.quarantine && !l.shortQuarantine && m != nil && l.durable && !m.LentUnknown && l.chain.Epoch().ID == m.Epoch
}

// Unconfirm undoes Confirm, so that the restart quarantine runs its full length. It is called when
// a new config epoch is adopted. If the state file is an outdated copy, the previous incarnation
// may already have run that epoch, and lent to members that the file does not list.
func (l *Incarnation) Unconfirm() { l.shortQuarantine = false }

// LentUnknown reports whether nodes that the persisted state does not list may be using loans from
// this node.
func (l *Incarnation) LentUnknown() bool { return l.quarantine && !l.shortQuarantine }

// TryEndQuarantine ends the quarantine when the previous incarnation's loans have expired, or when
// every borrower in the state file has dropped them (rule "short-quarantine"). It reports whether
// this call ended it.
func (l *Incarnation) TryEndQuarantine(now int64) bool {
	if !l.quarantine {
		return false
	}
	loansEnded := now >= l.QuarantineEnd() || l.shortQuarantine && l.formerLoansDropped()
	if !loansEnded {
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

// mayUseFormerLoan reports whether node k may still be using a loan from this node's previous
// incarnation. That is possible until k acknowledges a row of the current incarnation.
func (l *Incarnation) mayUseFormerLoan(k int) bool {
	var h peers.Heard
	if r := l.peers.Row(k); r != nil && r.Inc >= l.peers.Floor(k) {
		h = r.Echo
	}
	//mutant:short-quarantine set # && $0.chain.Epoch().Members.Has($1)
	return h.Inc != l.peers.Own().Inc || h.Seq == 0
}
