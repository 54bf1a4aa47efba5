package membership

// A member that keeps losing its peers and regaining them is never silent for a whole lease, yet every roster change
// needs its acknowledgement. So it announces that it lapses, and the others treat it like a member that cannot save:
// once a change waits, they ignore it until it is removed (rule "ignore-lapsing"; see ignore.go).
//
// The node judges itself by its own lease. All members thus see the same verdict, and ignoring it ends by itself: if
// too few members ignore the node to remove it, the others renew its lease, and it no longer lapses.

// lapses records when this node's lease was overdue, because half of the roster had acknowledged none of its recent rows.
type lapses struct {
	renewed bool // the lease has been renewed in time at least once, so the process is past its start
	overdue bool
	// recentUntil is one lease after the last lapse. A further lapse before then is a repeated one.
	recentUntil int64
	repeated    bool
}

// observe records the state of a lease of the given length.
func (l *lapses) observe(now, lease int64, overdue bool) {
	if !l.renewed {
		l.renewed, l.recentUntil = !overdue, now
		return
	}
	if !l.overdue {
		l.repeated = now < l.recentUntil && (overdue || l.repeated)
	}
	if l.overdue = overdue; overdue {
		l.recentUntil = now + lease
	}
}

// lapsing reports whether the lease is overdue, or has repeatedly been so. A single lapse is forgiven when it ends.
func (l *lapses) lapsing() bool { return l.overdue || l.repeated }

func (m *Manager) watchLease(now int64) {
	overdue := m.leaseEnd(m.grantedBy) < m.leaseFrom(now-int64(m.node.Live))
	before := m.lapses.lapsing()
	m.lapses.observe(now, int64(m.longestRemoveAfter()), overdue)
	m.node.Urgent = m.node.Urgent || m.lapses.lapsing() != before
}
