package web

import (
	"container/list"
	"context"
	"net"
	"net/http"
	"sync"
)

// connLimiter bounds the connections without ever making a new one wait: that one may be a probe, and
// a probe without an answer gets the process restarted. When the room is full, the connection
// that has been unused for longest is closed. Only a request that has passed the guard protects
// its connection, and too few of those run at once to fill the room.
type connLimiter struct {
	slots   chan struct{} // a slot for each protected request
	evicted func()

	mu       sync.Mutex // guards the rest
	elements map[net.Conn]*list.Element
	unused   list.List // of net.Conn, the oldest first; protected ones are not in it
}

func newConnLimiter(evicted func()) *connLimiter {
	return &connLimiter{slots: make(chan struct{}, requestsMax), evicted: evicted, elements: map[net.Conn]*list.Element{}}
}

type connKey struct{}

// withConn is [http.Server.ConnContext].
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// track is [http.Server.ConnState].
func (m *connLimiter) track(c net.Conn, state http.ConnState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	place, known := m.elements[c]
	switch {
	case state == http.StateNew:
		if len(m.elements) >= connectionsMax {
			oldest := m.unused.Remove(m.unused.Front()).(net.Conn)
			delete(m.elements, oldest)
			_ = oldest.Close() // its goroutine ends on the error
			m.evicted()
		}
		m.elements[c] = m.unused.PushBack(c)
	case !known:
	case state == http.StateClosed || state == http.StateHijacked:
		m.unused.Remove(place)
		delete(m.elements, c)
	default:
		m.unused.MoveToBack(place)
	}
}

// serveProtected waits for a slot, and serves a request on a protected connection.
func (m *connLimiter) serveProtected(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
	withSlot(m.slots, w, r, func(w http.ResponseWriter, r *http.Request) {
		c, _ := r.Context().Value(connKey{}).(net.Conn)
		m.protect(c, true)
		defer m.protect(c, false)
		serve(w, r)
	})
}

func (m *connLimiter) protect(c net.Conn, on bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if place, known := m.elements[c]; known && on {
		m.unused.Remove(place)
	} else if known {
		m.elements[c] = m.unused.PushBack(c)
	}
}

// withSlot serves a request once it has one of the slots, or answers 503 if that takes too long.
func withSlot(slots chan struct{}, w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
	ctx, cancel := context.WithTimeout(r.Context(), slotTimeout)
	defer cancel()
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		serve(w, r)
	case <-ctx.Done():
		w.Header().Set("Retry-After", "1")
		fail(w, http.StatusServiceUnavailable, "too many admin requests are under way; nothing was done, try again")
	}
}
