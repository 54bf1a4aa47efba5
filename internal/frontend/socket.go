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

// server is what accepts at a socket: HTTP of package gate, gRPC of package envoy.
type server interface {
	// Serve accepts until Shutdown or Close.
	Serve(net.Listener) error
	// Shutdown accepts nothing more and waits for what is under way until ctx
	// ends.
	Shutdown(ctx context.Context) error
	// Close cuts everything off.
	Close() error
	// ReloadTLS reads the certificates now, if there are any.
	ReloadTLS() error
}

// socket is an address that a door listens on. The server there may be replaced:
// meanwhile connections wait in the kernel's queue, and none is refused.
type socket struct {
	name     string // of the door
	address  string // as configured; the socket is kept while that stays the same
	listener net.Listener
	lease    *serverLease // guarded by Doors.mu
}

// serverLease is one server's time at a socket, and the listener that the server gets. Closing
// it leaves the socket open for the next server.
type serverLease struct {
	net.Listener
	server    server
	closed    atomic.Bool
	accepting sync.Mutex // held by an Accept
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

// Close ends the tenure: when it returns no Accept is under way, and none will be.
func (t *serverLease) Close() error {
	if t.closed.Swap(true) {
		return nil
	}
	if l, ok := t.Listener.(interface{ SetDeadline(time.Time) error }); ok { // TCP and unix sockets have one
		_ = l.SetDeadline(time.Now()) // fails where the socket is closed already
	}
	t.accepting.Lock()
	defer t.accepting.Unlock()
	return nil
}

// run accepts until ctx or the tenure ends; drain should have come first.
func (t *serverLease) run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = t.server.Close() })
	defer stop()
	err := t.server.Serve(t)
	if err == nil || errors.Is(err, http.ErrServerClosed) || t.closed.Load() {
		return nil
	}
	return fmt.Errorf("node: listener at %s: %w", t.Addr(), err)
}

// handoverGrace is how long a replaced server runs before it is shut down. After shutdown,
// net/http drops even the first request of a connection that it has accepted.
const handoverGrace = 200 * time.Millisecond

// replaceServer replaces the socket's server, runs the new one through start, and returns a
// function that drains the old one after grace.
func (s *socket) replaceServer(next server, grace time.Duration, start func(func(context.Context) error)) (drain func(context.Context) (cut bool)) {
	before := s.lease
	_ = before.Close() // it has no error
	if l, ok := s.listener.(interface{ SetDeadline(time.Time) error }); ok {
		_ = l.SetDeadline(time.Time{}) // fails where it is closed, as the server will find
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

// backlogPolls bounds the wait for an empty queue, which a flood or a server that does not accept
// would never bring.
const backlogPolls = 100

// stopAccepting refuses new connections from its return on; drain waits for the others. Closing a socket
// resets the connections in its queue, whose clients may have sent a POST that they cannot repeat.
func (s *socket) stopAccepting() {
	for i := 0; i < backlogPolls && hasBacklog(s.listener); i++ {
		time.Sleep(time.Millisecond)
	}
	_ = s.lease.Close()
	_ = s.listener.Close() // an error means that it is closed already
}

// drain stops accepting and waits for requests under way until ctx ends. It
// reports whether some were cut off.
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
