package web

import (
	"container/list"
	"context"
	"net"
	"net/http"
	"sync"
)

// connLimiter bounds the number of connections without ever making a new connection wait. A new
// connection may be a liveness probe, and a probe that times out gets the process restarted. At the
// limit, the least recently used connection is closed instead. A connection is protected from
// eviction only while it serves an authorized request. There is always an unprotected connection to
// close, because requestsMax is below the connection limit.
type connLimiter struct {
	slots   chan struct{} // semaphore for requests on protected connections
	evicted func()

	mu       sync.Mutex // guards the rest
	elements map[net.Conn]*list.Element
	unused   list.List // of net.Conn, least recently used first; excludes protected connections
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
			_ = oldest.Close() // the connection's goroutine ends on the resulting I/O error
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

// serveProtected waits for a request slot, and serves the request while its connection is protected
// from eviction.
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

// withSlot serves a request after acquiring one of the slots, or responds with 503 after
// slotTimeout.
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
