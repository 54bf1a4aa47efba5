package capacity

import "sync"

const holderShards = 16

// Holders counts the slots of any number of holders, which are identified by uniform hashes. A holder
// without slots takes no memory. The zero value is ready for use.
type Holders struct {
	shards [holderShards]struct {
		mu   sync.Mutex
		held map[uint64]int64 // guarded by mu
	}
}

// Held returns the number of slots that a holder has.
func (h *Holders) Held(id uint64) int64 {
	s := &h.shards[id%holderShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[id]
}

// Update replaces the number of a holder's slots with the result of change, which runs under a lock.
func (h *Holders) Update(id uint64, change func(held int64) int64) {
	s := &h.shards[id%holderShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = map[uint64]int64{}
	}
	held := change(s.held[id])
	if held != 0 {
		s.held[id] = held
	} else {
		delete(s.held, id)
	}
}
