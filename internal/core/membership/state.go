package membership

import (
	"encoding/binary"

	"github.com/subak-io/subak/allocator/ledger"
)

// nodeState is the membership extension field of a gossip row. On the wire it is one byte of flags,
// and the weight as a varint. Further bytes are reserved for later versions.
type nodeState struct {
	flags  byte
	weight int64
}

const (
	activated = 1 << iota // the node has activated the row's epoch
	usable                // the node is confirmed by its peers and out of quarantine
	mayForce
	leaving
	fenced
	unsaved  // the node cannot save its state
	lapsing  // see lapses.lapsing
	relapsed // the lapse is a repeated one
)

const weightMax = 1_000_000_000

func (n nodeState) has(flags byte) bool { return n.flags&flags == flags }

func (n nodeState) append(dst []byte) []byte {
	return binary.AppendUvarint(append(dst, n.flags), uint64(n.weight))
}

func parseState(b []byte) (nodeState, bool) {
	if len(b) == 0 {
		return nodeState{}, false
	}
	weight, size := binary.Uvarint(b[1:])
	if size <= 0 || weight > weightMax {
		return nodeState{}, false
	}
	return nodeState{b[0], int64(weight)}, true
}

func (m *Manager) ownState() nodeState {
	n, led := nodeState{weight: m.cfg.Weight}, m.node.Ledger
	if led.Active() == m.node.Epoch.ID {
		n.flags |= activated
	}
	if led.Usable() {
		n.flags |= usable
	}
	if m.mayDeclare() {
		n.flags |= mayForce
	}
	if m.fenced || m.outliving() {
		n.flags |= fenced
	}
	if m.leaving && m.cfg.MayLeave() {
		n.flags |= leaving
	}
	if m.cfg.SavesFail() {
		n.flags |= unsaved
	}
	if m.lapses.lapsing() {
		n.flags |= lapsing
	}
	if m.lapses.repeated {
		n.flags |= relapsed
	}
	return n
}

func (m *Manager) appendState(_ int64, dst []byte) []byte {
	if !m.node.Epoch.Auto && !m.cfg.SavesFail() {
		return dst
	}
	return m.ownState().append(dst)
}

// stateOf returns the membership state of a node that has recently sent a row. If that row belongs
// to another epoch, all flags except leaving, unsaved and lapsing are cleared.
func (m *Manager) stateOf(now int64, id ledger.NodeID) (nodeState, bool) {
	if id == m.node.ID {
		return m.ownState(), true
	}
	row := m.node.Ledger.PeerRow(id)
	if row == nil || m.node.Ledger.Age(now, id) > int64(m.node.Live) {
		return nodeState{}, false
	}
	n, ok := parseState(row.Tagged.Part(ledger.TagMembership))
	if row.Epoch != m.node.Epoch.ID {
		n.flags &= leaving | unsaved | lapsing
	}
	return n, ok
}

// someMember reports whether any member's state has all the given flags.
func (m *Manager) someMember(now int64, flags byte) bool {
	for _, x := range m.node.Epoch.Roster {
		if n, _ := m.stateOf(now, x.ID); n.has(flags) {
			return true
		}
	}
	return false
}
