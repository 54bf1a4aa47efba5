package membership

import "time"

// A member that keeps losing its peers and regaining them is never silent for a whole lease, yet every roster change
// needs its acknowledgement. So it announces that it lapses, and the others treat it like a member that cannot save:
// once a change makes no progress, they ignore it until it is removed (rule "ignore-lapsing"; see ignore.go).
//
// The node judges itself by its own lease. All members thus see the same verdict, and ignoring it ends by itself: if
// too few members ignore the node to remove it, the others renew its lease, and it no longer lapses.

// lapses records when this node's lease was overdue, because half of the roster had acknowledged none of its recent rows.
type lapses struct {
	renewed bool // the lease has been renewed in time at least once, so the process is past its start
	overdue bool
	// recentUntil is steadyAfter after the last lapse. A further lapse before then is a repeated one.
	recentUntil int64
	repeated    bool
}

// observe records the state of the lease.
func (l *lapses) observe(now, steadyAfter int64, overdue bool) {
	if !l.renewed {
		l.renewed, l.recentUntil = !overdue, now
		return
	}
	if !l.overdue {
		l.repeated = now < l.recentUntil && (overdue || l.repeated)
	}
	l.overdue = overdue
	if overdue {
		l.recentUntil = now + steadyAfter
	}
}

// lapsing reports whether the lease is overdue, or has repeatedly been so.
func (l *lapses) lapsing() bool { return l.overdue || l.repeated }

// steadyAfter returns for how long a lapse is remembered.
func (m *Manager) steadyAfter() time.Duration { return min(m.longestRemoveAfter(), 4*m.node.Term) }

func (m *Manager) watchLease(now int64) {
	overdue := m.leaseEnd(m.grantedBy) < m.leaseFrom(now-int64(m.node.Live))
	before := m.lapses.lapsing()
	m.lapses.observe(now, int64(m.steadyAfter()), overdue)
	m.node.Urgent = m.node.Urgent || m.lapses.lapsing() != before
}

// holdBackRemoved keeps a node that was removed while it lapsed from joining at its next moment of contact. Being ignored has
// joined its lapses into one, so it announces no repetition. One moment of contact hides a lapse for Live, hence twice that.
func (m *Manager) holdBackRemoved(now int64) {
	for id, peer := range m.impaired {
		if peer.ignored && peer.kind == losesPeers && m.node.Epoch.Position(id) < 0 {
			m.heldUntil[id] = now
		}
	}
	for id, until := range m.heldUntil {
		if announces(m.node.Ledger.PeerRow(id), lapsing) {
			m.heldUntil[id] = now + 2*int64(m.node.Live)
		} else if now >= until {
			delete(m.heldUntil, id)
		}
	}
}
