package nodes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a TCP connection in memory. Unlike with net.Pipe, a write does not wait for the reader.
type conn struct {
	net         *network
	owner, peer *endpoint
	// open reports whether the network currently delivers this connection's bytes. It is called
	// under the network's lock.
	open  func() bool
	other *conn
	wake  chan struct{} // capacity 1

	// Guarded by the network's lock.
	in       bytes.Buffer
	closed   bool
	deadline time.Time
}

func connect(a, b *endpoint, open func() bool) (near, far *conn) {
	near = &conn{net: a.net, owner: a, peer: b, open: open, wake: make(chan struct{}, 1)}
	far = &conn{net: a.net, owner: b, peer: a, open: open, wake: make(chan struct{}, 1), other: near}
	near.other = far
	return near, far
}

func (c *conn) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

var errWait = errors.New("nothing to read yet")

func (c *conn) Read(b []byte) (int, error) {
	for {
		c.net.mu.Lock()
		n, err := c.readLocked(b)
		change, deadline := c.net.change, c.deadline
		c.net.mu.Unlock()
		if !errors.Is(err, errWait) {
			return n, err
		}
		var timeout <-chan time.Time
		if !deadline.IsZero() {
			timeout = time.After(time.Until(deadline))
		}
		select {
		case <-c.wake:
		case <-change:
		case <-timeout:
		}
	}
}

func (c *conn) readLocked(b []byte) (int, error) {
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case c.owner.dead:
		return 0, syscall.ECONNRESET
	case !c.deadline.IsZero() && !time.Now().Before(c.deadline):
		return 0, os.ErrDeadlineExceeded
	case !c.open() && !c.peer.dead:
		return 0, errWait
	case c.in.Len() > 0 && c.open():
		return c.in.Read(b)
	case c.other.closed || c.peer.dead:
		return 0, io.EOF
	}
	return 0, errWait
}

func (c *conn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed || c.owner.dead {
		return 0, net.ErrClosed
	}
	if c.other.closed && len(b) > 0 {
		return 0, syscall.EPIPE
	}
	c.other.signal()
	return c.other.in.Write(b)
}

// HungUp reports whether the other end is closed, which a node asks the kernel about a real socket.
func (c *conn) HungUp() bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.other.closed
}

func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.closed = true
	c.signal()
	c.other.signal()
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.deadline = t
	c.signal()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }
func (*conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr            { return (*net.TCPAddr)(c.owner.addr) }
func (c *conn) RemoteAddr() net.Addr           { return (*net.TCPAddr)(c.peer.addr) }

// listener is a TCP listener in memory.
type listener struct {
	addr  net.Addr
	conns chan net.Conn
	ctx   context.Context // Accept returns the cause of its cancellation
	end   context.CancelCauseFunc

	mu      sync.Mutex
	expired chan struct{}
}

func newListener(addr net.Addr) *listener {
	l := &listener{addr: addr, conns: make(chan net.Conn), expired: make(chan struct{})}
	l.ctx, l.end = context.WithCancelCause(context.Background())
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	expired := l.expired
	l.mu.Unlock()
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
func (l *listener) SetDeadline(t time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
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

func (l *listener) Close() error   { l.end(net.ErrClosed); return nil }
func (l *listener) Addr() net.Addr { return l.addr }
