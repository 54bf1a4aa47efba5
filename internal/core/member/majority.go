package member

import "github.com/subak-io/subak/allocator/ledger"

// Majority reports whether the nodes that this one hears can keep the cluster going by
// themselves: they are more than half of each roster, and have their memory.
func (m *Manager) Majority(now int64) bool {
	led := m.node.Ledger
	return m.undeclared == nil && m.majority(func(id ledger.NodeID) bool {
		// A canary and the other nodes cannot prove each other.
		if row := led.PeerRow(id); id != m.node.ID && row != nil && row.Epoch != m.node.Epoch.ID && !led.Standing().Proved {
			return false
		}
		return led.Live(now, id) && m.Remembers(id)
	})
}

// Remembers reports whether a node has its memory or is proved, as far as this one has heard.
func (m *Manager) Remembers(id ledger.NodeID) bool {
	if id == m.node.ID {
		return !m.node.Ledger.Standing().Recovering
	}
	row := m.node.Ledger.PeerRow(id)
	return row != nil && !row.Recovering
}
