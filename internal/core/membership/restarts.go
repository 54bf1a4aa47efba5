package membership

import "github.com/subak-io/subak/allocator/ledger"

// A member whose process keeps crashing is never declared dead, because each incarnation begins with a lease. Nor can it
// announce that it lapses, because each process knows only of itself. So its peers watch its incarnations, and treat it like
// a member that lapses (rule "ignore-lapsing").

// restarts records the incarnations of one peer, including those whose rows this node ignores.
type restarts struct {
	incarnation uint64
	// recentUntil is half of steadyAfter after the last restart. Lease expiries also begin incarnations, but are further apart.
	recentUntil int64
	repeated    bool // the last restart came while the one before it was recent
}

// Observe must be called for each row that arrives, before Ignores.
func (m *Manager) Observe(now int64, row *ledger.Row) {
	last, known := m.restarts[row.Node]
	if !m.node.Epoch.Auto || row.Inc <= last.incarnation {
		return
	}
	next := restarts{incarnation: row.Inc, recentUntil: now}
	if known {
		next.recentUntil, next.repeated = now+int64(m.steadyAfter()/2), now < last.recentUntil
	}
	m.restarts[row.Node] = next
}

func (m *Manager) keepsRestarting(now int64, id ledger.NodeID) bool {
	r := m.restarts[id]
	//mutant:ignore-lapsing/restarts set false
	return r.repeated && now < r.recentUntil
}
