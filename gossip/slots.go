package gossip

import "sync"

// peerSlots bounds the operations in flight for each peer separately. An operation on a peer that has
// vanished blocks until its timeout, so a bound that all peers share would soon be used up by that one.
// The zero value is ready, and is safe for concurrent use.
type peerSlots struct {
	mu   sync.Mutex
	used map[string]int // has no zeros
}

// tryTake takes one of the peer's slots, unless limit of them are in use.
func (s *peerSlots) tryTake(peer string, limit int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used[peer] >= limit {
		return false
	}
	if s.used == nil {
		s.used = map[string]int{}
	}
	s.used[peer]++
	return true
}

func (s *peerSlots) release(peer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used[peer]--; s.used[peer] == 0 {
		delete(s.used, peer)
	}
}
