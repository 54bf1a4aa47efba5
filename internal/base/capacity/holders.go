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

// Add gives a holder n slots, or releases some if n is negative.
func (h *Holders) Add(id uint64, n int64) {
	s := &h.shards[id%holderShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = map[uint64]int64{}
	}
	if held := s.held[id] + n; held != 0 {
		s.held[id] = held
	} else {
		delete(s.held, id)
	}
}
