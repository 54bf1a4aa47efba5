package httpserver

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// conns is what the connections of one server share. It also keeps those that net/http does
// not: the hijacked, the lingering and the fast ones.
type conns struct {
	begin           time.Time
	log             *slog.Logger
	open, misframed atomic.Int64
	draining        chan struct{} // closed when Shutdown begins

	mu       sync.Mutex // guards what follows
	detached map[net.Conn]struct{}
	none     chan struct{} // closed when detached gets empty, if not nil
	closed   bool
}

func newConns(log *slog.Logger) *conns {
	return &conns{begin: time.Now(), log: log, draining: make(chan struct{}), detached: map[net.Conn]struct{}{}}
}

// drain begins the shutdown, and closes the fast connections that wait for a request.
func (s *conns) drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.shuttingDown() {
		close(s.draining)
	}
	for c := range s.detached {
		if f, ok := c.(*fastConn); ok {
			f.closeIfIdle()
		}
	}
}

func (s *conns) close() {
	s.mu.Lock()
	s.closed = true
	left := slices.Collect(maps.Keys(s.detached))
	s.mu.Unlock()
	for _, c := range left {
		_ = c.Close() // fails on one that has just been closed
	}
}

// shuttingDown reports whether Shutdown has begun.
func (s *conns) shuttingDown() bool {
	select {
	case <-s.draining:
		return true
	default:
		return false
	}
}

// adopt takes note of a connection that net/http has let go, unless the server is closed.
func (s *conns) adopt(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.detached[c] = struct{}{}
	}
	return !s.closed
}

// keep takes note of a fast connection, unless it comes too late.
func (s *conns) keep(c *fastConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.shuttingDown() {
		return false
	}
	s.detached[c] = struct{}{}
	return true
}

func (s *conns) forget(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.detached, c)
	if len(s.detached) == 0 && s.none != nil {
		close(s.none)
		s.none = nil
	}
}

// wait waits for the connections that net/http does not keep.
func (s *conns) wait(ctx context.Context) error {
	s.mu.Lock()
	if len(s.detached) == 0 {
		s.mu.Unlock()
		return nil
	}
	if s.none == nil {
		s.none = make(chan struct{})
	}
	none := s.none
	s.mu.Unlock()
	select {
	case <-none:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stallConn bounds how long a write waits for the client. It ignores net/http's clearing of
// the write deadline after each response, so that a busy connection rarely sets a timer.
type stallConn struct {
	net.Conn
	conns   *conns
	stall   time.Duration // 0 means no limit
	renewal atomic.Int64  // nanoseconds after conns.begin
	closed  atomic.Bool
}

// Write fails if the client has not taken all of p after 1 to 1.5 times the stall limit.
func (c *stallConn) Write(p []byte) (int, error) {
	if c.stall > 0 {
		now := time.Since(c.conns.begin)
		if int64(now) >= c.renewal.Load() {
			c.renewal.Store(int64(now + c.stall/2))
			if err := c.Conn.SetWriteDeadline(c.conns.begin.Add(now + c.stall + c.stall/2)); err != nil {
				return 0, err
			}
		}
	}
	return c.Conn.Write(p)
}

// SetWriteDeadline ignores the zero time while there is a stall limit.
func (c *stallConn) SetWriteDeadline(t time.Time) error {
	if t.IsZero() && c.stall > 0 {
		return nil
	}
	c.renewal.Store(0)
	return c.Conn.SetWriteDeadline(t)
}

func (c *stallConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// CloseWrite lets net/http half-close the connection.
func (c *stallConn) CloseWrite() error { return CloseWrite(c.Conn) }

func (c *stallConn) Close() error {
	if !c.closed.Swap(true) {
		c.conns.open.Add(-1)
	}
	return c.Conn.Close()
}

// CloseWrite half-closes c, if it can do that.
func CloseWrite(c io.Writer) error {
	if cw, ok := c.(interface{ CloseWrite() error }); ok {
		return cw.CloseWrite()
	}
	return nil
}
