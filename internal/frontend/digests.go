package frontend

// FileDigest is the hash of data that each node reads from its own disk, and that must be equal at
// all nodes: the prices, a listener's team keys, or a key limit's keys_file.
type FileDigest struct {
	// Listener names the listener whose team keys were hashed. It is empty for the prices. For a
	// keys_file, it is the limit's name after a prefix that no listener can have.
	Listener string
	Digest   uint64
}

// FileDigests returns the digests of the current prices and team keys. The result is empty if the
// node has neither.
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
