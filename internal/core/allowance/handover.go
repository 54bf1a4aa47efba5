package allowance

// Without disks, the tables survive only if the nodes pass them on. So a new node is not ready
// until it has received the tables, and a leaving node does not stop until other nodes have its
// claims.

// handover tracks the transfer of one table to this node when it joins, and from this node when it
// leaves.
type handover struct {
	initialized bool // the node has obtained its first units, or none were available
	shared      bool // since this node requested its removal, all members have at some point had the same table
	left        bool // a majority of the other members has received the leaving node's current claim
	leftAs      Claim
}

// Initialized reports whether the node has received the cluster's count for every allowance, and
// peers have confirmed its first reservation (claim) in each. Once true, the result stays true, so
// that adding an allowance later does not make all nodes unready at once.
func (b *Tracker) Initialized() bool { return b.initialized || len(b.budgets) == 0 }

// MemberUnreachable reports whether some member has sent nothing recently, in which case waiting
// for confirmation may not help.
func (b *Tracker) MemberUnreachable(now int64) bool {
	for node := range b.peers.members {
		if node != b.self && !b.peers.byNode[node].live(now) && b.peers.since != 0 && now-b.peers.since >= peerTimeout {
			return true
		}
	}
	return false
}

// Leave makes the node give back most of the units that it has reserved but not spent, starting
// with the next Step. With automatic membership, the node keeps those units and serves requests
// until it is removed from the cluster.
func (b *Tracker) Leave() { b.leaving = true }

// Withdraw records that the node has requested its removal from the roster.
func (b *Tracker) Withdraw() { b.leaving, b.withdrawing = true, true }

// MayBeRemoved reports whether every member has received all claims in this node's tables, both its
// own and other nodes'. No count is then lost, whichever member remains (rule
// "tables-before-removal").
func (b *Tracker) MayBeRemoved() bool {
	//mutant:tables-before-removal set true at 1
	return !b.peers.members[b.self] || b.everyOpen(func(t *table) bool { return t.shared })
}

// HandedOver reports whether a leaving node can stop without losing any count, because a majority
// of the other members has its final claims.
func (b *Tracker) HandedOver() bool {
	return b.peers.others(b.self) == 0 || b.everyOpen(func(t *table) bool {
		own := t.claimOf(b.self)
		return t.left && t.leftAs == own && own.Units >= t.spent()
	})
}

// CopiedTo reports whether at least the given number of other members has this node's final counts.
// Use it instead of HandedOver for a node that stops while most members are down.
func (b *Tracker) CopiedTo(members int) bool {
	return b.everyOpen(func(t *table) bool { return t.agreed.others >= members && t.claimOf(b.self).Units >= t.spent() })
}

// everyOpen reports whether done is true for all open tables that have claims. Between Configure
// and Step no table is open, and the result is false if there are budgets.
func (b *Tracker) everyOpen(done func(*table) bool) bool {
	for _, t := range b.open {
		if len(t.Claims) > 0 && !done(t) {
			return false
		}
	}
	return len(b.open) > 0 || len(b.budgets) == 0
}

func (m *membership) handingOver(t *table) bool {
	if len(t.Claims) == 0 {
		return false
	}
	// A stopping node needs a majority of the others to have its claim. A member that requests its
	// removal needs all members to have its table (rule "tables-before-removal").
	awaitsMajority := m.leaving && !t.left
	awaitsAll := m.withdrawing && m.peers.members[m.self] && !t.shared
	return awaitsMajority || awaitsAll
}

// noteHandover updates the table's handover progress. Call it after all changes that a step makes
// to the table.
func (m *membership) noteHandover(t *table) {
	member, own := m.peers.members[m.self], t.claimOf(m.self)
	if !t.initialized {
		t.initialized = member && t.Amount > 0 && !m.unconfirmed(t)
	}
	t.shared = t.shared || m.withdrawing && t.agreed.all
	if m.leaving && (2*t.agreed.others > m.peers.others(m.self) || m.peers.others(m.self) == 0) {
		t.left, t.leftAs = true, own
	}
	t.left = t.left && t.leftAs == own
}

func (b *Tracker) noteInitialized() {
	some := false
	for i := 0; i < len(b.open); i += 2 {
		// An allowance that a pending change adds has no units yet, and must not keep the node from
		// serving the other budgets.
		t := b.open[i]
		if !t.initialized && t.Amount > 0 {
			return
		}
		some = some || t.initialized
	}
	b.initialized = b.initialized || some && b.peers.members[b.self]
}
