package allowance

// Without disks, the tables live only as long as each node passes them on. So a new node is
// not ready before it has them, and a node does not go before others have its own.

// handover is how far a table is in both.
type handover struct {
	initialized bool // the node has had its first claim confirmed, or found nothing to claim
	shared      bool // all members of this roster have had the table since the node withdrew
	left        bool // most other members have had the node's present claim since it began to leave
	leftAs      Claim
}

// Initialized reports whether the node has had the tables, and its first claim of each. It stays
// true, so that an allowance that is added later does not make all nodes unready at once.
func (b *Tracker) Initialized() bool { return b.initialized || len(b.budgets) == 0 }

// MemberUnreachable reports whether some member has sent nothing lately, so that waiting may not help.
func (b *Tracker) MemberUnreachable(now int64) bool {
	for node := range b.peers.members {
		if node != b.self && !b.peers.byNode[node].live(now) && b.peers.since != 0 && now-b.peers.since >= peerTimeout {
			return true
		}
	}
	return false
}

// Leave returns most of the unspent claims, from the next Step on. A member of a roster
// that changes by itself keeps them, and serves, until it is removed.
func (b *Tracker) Leave() { b.leaving = true }

// Withdraw says that the node wants to be removed from the roster.
func (b *Tracker) Withdraw() { b.leaving, b.withdrawing = true, true }

// MayBeRemoved reports whether every member has all claims that this node may spend or has
// to remember, so that any of them may be the one who stays (rule "tables-before-removal").
func (b *Tracker) MayBeRemoved() bool {
	//mutant:tables-before-removal set true at 1
	return !b.peers.members[b.self] || b.everyOpen(func(t *table) bool { return t.shared })
}

// HandedOver reports whether a leaving node may stop without the loss of a unit: most of
// the others have its last claims.
func (b *Tracker) HandedOver() bool {
	return b.peers.others(b.self) == 0 || b.everyOpen(func(t *table) bool {
		own := t.claimOf(b.self)
		return t.left && t.leftAs == own && own.Units >= t.spent()
	})
}

// CopiedTo reports whether so many other members have the node's last claims. It serves a node that
// stops while most members are down.
func (b *Tracker) CopiedTo(members int) bool {
	return b.everyOpen(func(t *table) bool { return t.agreed.others >= members && t.claimOf(b.self).Units >= t.spent() })
}

// everyOpen reports whether done holds for all open tables that have claims. Between Configure
// and Step none is open, and nothing is known.
func (b *Tracker) everyOpen(done func(*table) bool) bool {
	for _, t := range b.open {
		if len(t.Claims) > 0 && !done(t) {
			return false
		}
	}
	return len(b.open) > 0 || len(b.budgets) == 0
}

func (m *membership) handingOver(t *table) bool {
	return len(t.Claims) > 0 && (m.leaving && !t.left || m.withdrawing && m.peers.members[m.self] && !t.shared)
}

// noteHandover must follow the step's changes of the table.
func (m *membership) noteHandover(t *table) {
	member, own := m.peers.members[m.self], t.claimOf(m.self)
	t.initialized = t.initialized || member && t.Amount > 0 && !m.unconfirmed(t)
	t.shared = t.shared || m.withdrawing && t.agreed.all
	if m.leaving && (2*t.agreed.others > m.peers.others(m.self) || m.peers.others(m.self) == 0) {
		t.left, t.leftAs = true, own
	}
	t.left = t.left && t.leftAs == own
}

func (b *Tracker) noteInitialized() {
	for i := 0; i < len(b.open); i += 2 {
		if !b.open[i].initialized {
			return
		}
	}
	b.initialized = b.initialized || b.peers.members[b.self]
}
