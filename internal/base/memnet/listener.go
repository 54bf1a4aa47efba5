package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// Listener is a TCP listener. It has no backlog, so a dial waits for Accept.
type Listener struct {
	owner  *Endpoint
	addr   net.Addr
	window int
	conns  chan net.Conn
	ctx    context.Context // Accept returns the cause of its cancellation
	end    context.CancelCauseFunc

	expired chan struct{} // closed while a deadline is set; guarded by the network's lock
}

// NewListener returns a listener on a network of its own. Its connections have the given window, as
// in [Pipe].
func NewListener(window int) *Listener {
	return newListener(New(0).outside, netip.MustParseAddrPort("127.0.0.1:80"), window)
}

// Listen opens a listener that is paused and killed with the process. Clients reach it with
// [Network.Dial]. Only loopback addresses are available.
func (e *Endpoint) Listen(address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, listenError(err)
	}
	if !at.Addr().IsLoopback() {
		return nil, listenError(syscall.EADDRNOTAVAIL)
	}
	n := e.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if e.killed { // its goroutines still run, and must not take the address from its successor
		return nil, listenError(ErrKilled)
	}
	at = n.assignPortLocked(at)
	if earlier := n.listeners[at.String()]; earlier != nil && earlier.ctx.Err() == nil {
		return nil, listenError(syscall.EADDRINUSE)
	}
	l := newListener(e, at, Unlimited)
	n.listeners[at.String()] = l
	return l, nil
}

func newListener(owner *Endpoint, at netip.AddrPort, window int) *Listener {
	l := &Listener{owner: owner, addr: net.TCPAddrFromAddrPort(at), window: window, conns: make(chan net.Conn), expired: make(chan struct{})}
	l.ctx, l.end = context.WithCancelCause(context.Background())
	return l
}

// Dial connects to this listener, whatever network and address are given.
func (l *Listener) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	near, far := connect(l.owner.net.outside, l.owner, l.window)
	if err := l.Offer(ctx, far); err != nil {
		return nil, err
	}
	return near, nil
}

// Offer makes Accept return a connection that the test has prepared. It closes c if it fails.
func (l *Listener) Offer(ctx context.Context, c net.Conn) error {
	var err error = syscall.ECONNREFUSED
	if l.ctx.Err() == nil {
		select {
		case l.conns <- c:
			return nil
		case <-l.ctx.Done():
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	_ = c.Close()
	return dialError(err)
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	l.owner.net.mu.Lock()
	expired := l.expired
	l.owner.net.mu.Unlock()
	select {
	case c := <-l.conns:
		return c, nil
	case <-expired:
		return nil, os.ErrDeadlineExceeded
	case <-l.ctx.Done():
		return nil, context.Cause(l.ctx)
	}
}

// SetDeadline supports only the two deadlines that a node sets: the current time, and none.
func (l *Listener) SetDeadline(t time.Time) error {
	l.owner.net.mu.Lock()
	defer l.owner.net.mu.Unlock()
	select {
	case <-l.expired:
		if t.IsZero() {
			l.expired = make(chan struct{})
		}
	default:
		if !t.IsZero() {
			close(l.expired)
		}
	}
	return nil
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.end(net.ErrClosed)
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }

func listenError(err error) error { return &net.OpError{Op: "listen", Net: "tcp", Err: err} }
