package httpserver

import (
	"container/list"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// All bytes that a connection receives while it has no active request count as an unfinished head:
// HTTP/1 or HTTP/2 headers, or a TLS handshake. The head's weight is the number of those bytes.
// Each byte takes up to four bytes of memory, because buffers grow in steps and two parsers hold a
// copy.
const (
	headsCapacity = 12 << 20 // the maximum total weight of a server's unfinished heads
	minLargeHeads = 4        // the capacity is raised to fit this many heads of the maximum size
	headFree      = 4 << 10  // a head up to this weight, as most are, is not tracked and takes no lock
	fieldWeight   = 32       // extra weight per HTTP/1 header, for its map entry
)

// openHeads bounds the memory of a server's partially received request heads. When their total size
// exceeds the capacity, the connection that has waited longest is closed. Clients that finish their
// heads promptly leave the queue before they reach its front, however large the heads are.
type openHeads struct {
	capacity int64
	evicted  atomic.Int64

	mu     sync.Mutex
	queue  list.List // of *head, the oldest first
	weight int64
}

// head tracks how much of its next request head a connection has sent. The methods of a nil head do
// nothing.
type head struct {
	of      *openHeads
	conn    io.Closer
	serving atomic.Bool // the connection has an active request, or is closed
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
	case *batched:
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

// await records whether the connection is waiting for a request.
func (h *head) await(waiting bool) {
	if h == nil {
		return
	}
	h.serving.Store(!waiting)
	if !waiting {
		h.reset()
	}
}

// reset removes this request head's bytes from the server's total, because the head is complete or
// its connection is closed.
func (h *head) reset() {
	if h != nil && h.weight.Swap(0) > headFree {
		h.of.mu.Lock()
		defer h.of.mu.Unlock()
		h.of.removeLocked(h)
	}
}

// grow counts weight more bytes for this unfinished request head, and closes the oldest connections
// until all unfinished heads fit the memory limit.
func (h *head) grow(weight int) {
	if h == nil || h.serving.Load() || h.weight.Add(int64(weight)) <= headFree {
		return
	}
	for _, old := range h.of.count(h) {
		h.of.evicted.Add(1)
		_ = old.conn.Close() // fails only on a connection that has just been closed
	}
}

// count adds the bytes of the unfinished request head h to the total, and returns the heads whose
// connections must be closed to stay within the limit.
func (s *openHeads) count(h *head) (evicted []*head) {
	s.mu.Lock()
	defer s.mu.Unlock()
	weight := h.weight.Load()
	if h.serving.Load() || weight <= headFree { // the head was completed in the meantime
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
		s.weight = s.weight - h.counted
		h.element = nil
		h.counted = 0
	}
}
