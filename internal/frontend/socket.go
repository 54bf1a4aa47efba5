package frontend

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/fdlimit"
)

// server accepts connections at a socket. It is an HTTP or a gRPC server.
type server interface {
	// Serve accepts connections until Shutdown or Close is called.
	Serve(net.Listener) error
	// Shutdown stops accepting, and waits for requests in flight until ctx ends.
	Shutdown(ctx context.Context) error
	// Close closes all connections immediately.
	Close() error
	// ReloadTLS reloads the server's certificates, if it has any.
	ReloadTLS() error
}

// socket is the listening socket of a frontend. Its server can be replaced without refusing
// connections, which wait in the kernel's accept queue meanwhile.
type socket struct {
	name     string // the frontend's name
	address  string // as configured; the socket is kept while this is unchanged
	listener net.Listener
	lease    *serverLease // guarded by Manager.mu
}

// serverLease is the net.Listener through which one server uses a socket. Closing it leaves the
// socket open for the next server.
type serverLease struct {
	net.Listener
	server    server
	closed    atomic.Bool
	accepting sync.Mutex // held during Accept
}

func newServerLease(l net.Listener, s server) *serverLease {
	return &serverLease{Listener: l, server: s}
}

// Accept implements net.Listener.
func (t *serverLease) Accept() (net.Conn, error) {
	t.accepting.Lock()
	defer t.accepting.Unlock()
	if t.closed.Load() {
		return nil, net.ErrClosed
	}
	c, err := fdlimit.Accept(t.Listener)
	if err != nil && t.closed.Load() {
		return nil, net.ErrClosed
	}
	return c, err
}

// Close ends this server's use of the socket, which stays open. When it returns, no Accept is in
// progress, and later calls of Accept fail.
func (t *serverLease) Close() error {
	if t.closed.Swap(true) {
		return nil
	}
	if l, ok := t.Listener.(interface{ SetDeadline(time.Time) error }); ok { // true for TCP and Unix sockets
		_ = l.SetDeadline(time.Now()) // interrupts Accept; fails if the socket is already closed
	}
	t.accepting.Lock()
	defer t.accepting.Unlock()
	return nil
}

// run serves until ctx ends or the lease is closed. The end of ctx cuts off open connections, so
// drain the server first.
func (t *serverLease) run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = t.server.Close() })
	defer stop()
	err := t.server.Serve(t)
	if err == nil || errors.Is(err, http.ErrServerClosed) || t.closed.Load() {
		return nil
	}
	return fmt.Errorf("node: listener at %s: %w", t.Addr(), err)
}

// handoverGrace is how long a replaced server keeps running before it is shut down. The delay lets
// it serve the connections that it has just accepted: after Shutdown, net/http drops even their
// first request.
const handoverGrace = 200 * time.Millisecond

// replaceServer makes the server next accept the socket's connections, using start to launch its
// goroutine. It returns a function that waits for the duration grace and then drains the old
// server.
func (s *socket) replaceServer(next server, grace time.Duration, start func(func(context.Context) error)) (drain func(context.Context) (cut bool)) {
	before := s.lease
	_ = before.Close() // never fails
	if l, ok := s.listener.(interface{ SetDeadline(time.Time) error }); ok {
		_ = l.SetDeadline(time.Time{}) // fails if the socket is closed, which the new server then reports
	}
	s.lease = newServerLease(s.listener, next)
	start(s.lease.run)
	return func(ctx context.Context) bool {
		select {
		case <-time.After(grace):
		case <-ctx.Done():
		}
		return before.drain(ctx)
	}
}

// backlogPolls limits how many times stopAccepting polls for an empty accept queue. The queue never
// empties under a flood, or if the server is not accepting.
const backlogPolls = 100

// stopAccepting closes the socket, but leaves accepted connections open. It first waits briefly for
// the accept queue to empty, because closing a socket resets the queued connections, whose clients
// may have sent a POST that they cannot retry.
func (s *socket) stopAccepting() {
	for i := 0; i < backlogPolls && hasBacklog(s.listener); i++ {
		time.Sleep(time.Millisecond)
	}
	_ = s.lease.Close()
	_ = s.listener.Close() // an error means that the socket is already closed
}

// drain stops accepting, and waits for requests in flight until ctx ends. It reports whether any
// were cut off.
func (t *serverLease) drain(ctx context.Context) (cut bool) {
	if err := t.server.Shutdown(ctx); err != nil {
		_ = t.server.Close()
		return true
	}
	return false
}

func (s *socket) close() error {
	if err := s.listener.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}
