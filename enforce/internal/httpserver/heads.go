package httpserver

import (
	"container/list"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// Whatever a connection receives while it has no request is part of an unfinished head: of
// HTTP/1, of HTTP/2, or a TLS handshake. Its weight is the number of those bytes. Each takes up
// to four bytes of memory, because buffers grow in steps and two parsers have a copy.
const (
	headsCapacity = 12 << 20 // the weight of all heads of a server
	minLargeHeads = 4        // heads of the largest size have room in any case
	headFree      = 4 << 10  // usual heads weigh less, and take no lock
	fieldWeight   = 32       // a field of HTTP/1 also takes an entry in a map
)

// openHeads bounds the memory of a server's unfinished heads. When they weigh too much, the
// connection that has waited longest is closed. Clients that finish their heads are gone from
// the line before they reach its front, however large the heads are.
type openHeads struct {
	capacity int64
	evicted  atomic.Int64

	mu     sync.Mutex
	queue  list.List // of *head, the oldest first
	weight int64
}

// head is what one connection has sent towards its next request. A nil head counts nothing.
type head struct {
	of      *openHeads
	conn    io.Closer
	serving atomic.Bool // or closed
	weight  atomic.Int64

	// Guarded by openHeads.mu.
	element *list.Element
	counted int64
}

// headOf finds the head below the wrappers of a connection.
func headOf(c net.Conn) *head {
	switch c := c.(type) {
	case *conn:
		return &c.head
	case *guarded:
		return c.head
	case *guardedTLS:
		return c.head
	case *tls.Conn:
		return headOf(c.NetConn())
	}
	return nil
}

// await says whether the connection waits for a request.
func (h *head) await(waiting bool) {
	if h == nil {
		return
	}
	if h.serving.Store(!waiting); !waiting {
		h.reset()
	}
}

// reset ends a head.
func (h *head) reset() {
	if h != nil && h.weight.Swap(0) > headFree {
		h.of.mu.Lock()
		defer h.of.mu.Unlock()
		h.of.removeLocked(h)
	}
}

// grow adds to the weight, and closes connections until all heads have room.
func (h *head) grow(weight int) {
	if h == nil || h.serving.Load() || h.weight.Add(int64(weight)) <= headFree {
		return
	}
	for _, old := range h.of.count(h) {
		h.of.evicted.Add(1)
		_ = old.conn.Close() // fails on one that has just been closed
	}
}

// count takes note of a head's weight, and returns those that must go.
func (s *openHeads) count(h *head) (evicted []*head) {
	s.mu.Lock()
	defer s.mu.Unlock()
	weight := h.weight.Load()
	if h.serving.Load() || weight <= headFree { // it has ended meanwhile
		return nil
	}
	if h.element == nil {
		h.element = s.queue.PushBack(h)
	}
	s.weight, h.counted = s.weight+weight-h.counted, weight
	for s.weight > s.capacity {
		old := s.queue.Front().Value.(*head)
		s.removeLocked(old)
		evicted = append(evicted, old)
	}
	return evicted
}

func (s *openHeads) removeLocked(h *head) {
	if h.element != nil {
		s.queue.Remove(h.element)
		s.weight, h.element, h.counted = s.weight-h.counted, nil, 0
	}
}
