package frontend

// FileDigest stands for something that each node reads from its own disk, and that must be the same
// at all nodes.
type FileDigest struct {
	// Listener is the name of the listener whose teams these are, or empty for the prices.
	Listener string
	Digest   uint64
}

// FileDigests returns the digests of the prices and the teams' keys in force. It is empty for a
// node that has neither.
func (m *Manager) FileDigests() []FileDigest {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.deps.prices
	p.mu.Lock()
	defer p.mu.Unlock()
	all := []FileDigest{{Digest: p.digest}}
	for _, d := range m.listeners {
		if f := d.kind.keys; f != nil {
			all = append(all, FileDigest{d.kind.cfg.Name, f.keys.Digest()})
		}
	}
	if len(all) == 1 && p.digest == 0 {
		return nil
	}
	return all
}
