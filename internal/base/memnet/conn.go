package memnet

import (
	"bytes"
	"io"
	"math"
	"net"
	"os"
	"syscall"
	"time"
)

// Unlimited is a window with which a write never waits. Prefer it unless the test is about a slow
// reader: HTTP/2 and TLS write under a mutex, and virtual time stops while a goroutine waits for one.
const Unlimited = math.MaxInt

// conn is one end of a TCP connection.
type conn struct {
	net    *Network
	owner  *Endpoint
	other  *conn
	window int

	// Guarded by the network's lock.
	in                          bytes.Buffer // written by the other end, and not yet read
	inTransit                   []segment    // describes the last bytes of in
	closed                      bool
	readDeadline, writeDeadline time.Time
	wake                        chan struct{} // nil unless a call waits
}

// segment is a write over a link that has a delay.
type segment struct {
	size    int
	arrival time.Time
}

// Pipe returns both ends of a connection. Unlike with net.Pipe, a write waits only while window
// bytes are unread. The window must be positive.
func Pipe(window int) (near, far net.Conn) {
	n := New(0)
	return connect(n.outside, n.outside, window)
}

func connect(from, to *Endpoint, window int) (near, far *conn) {
	near = &conn{net: from.net, owner: from, window: window}
	far = &conn{net: from.net, owner: to, window: window, other: near}
	near.other = far
	return near, far
}

func (c *conn) Read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		peer := c.other.owner
		open := !c.owner.paused && !peer.paused && !c.linkLocked().Cut
		arrived, nextArrival := c.arrivedLocked()
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case c.owner.killed:
			return 0, syscall.ECONNRESET
		case expired(c.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case open && arrived > 0:
			if c.in.Len() == c.window {
				c.other.wakeLocked()
			}
			return c.in.Read(b[:min(len(b), arrived)])
		case peer.killed, open && c.other.closed && c.in.Len() == 0:
			return 0, io.EOF
		}
		c.waitLocked(c.readDeadline, nextArrival)
	}
}

func (c *conn) Write(b []byte) (written int, _ error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		switch {
		case c.closed || c.owner.killed:
			return written, net.ErrClosed
		case expired(c.writeDeadline):
			return written, os.ErrDeadlineExceeded
		case c.other.closed && len(b) > 0:
			return written, syscall.EPIPE
		}
		if size := min(len(b)-written, c.window-c.other.in.Len()); size > 0 {
			c.other.receiveLocked(b[written:written+size], c.linkLocked().Delay)
			written += size
		}
		if written == len(b) {
			return written, nil
		}
		c.waitLocked(c.writeDeadline, time.Time{})
	}
}

// HungUp reports whether the other end is closed, which a node asks the kernel about a real socket.
func (c *conn) HungUp() bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.other.closed
}

func (c *conn) Close() error {
	return c.update(func() {
		c.closed = true
		c.other.wakeLocked()
	})
}

func (c *conn) SetDeadline(t time.Time) error {
	return c.update(func() { c.readDeadline, c.writeDeadline = t, t })
}

func (c *conn) SetReadDeadline(t time.Time) error  { return c.update(func() { c.readDeadline = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.update(func() { c.writeDeadline = t }) }
func (c *conn) LocalAddr() net.Addr                { return (*net.TCPAddr)(c.owner.currentAddr()) }
func (c *conn) RemoteAddr() net.Addr               { return c.other.LocalAddr() }

// update applies a change that may end a waiting read or write.
func (c *conn) update(edit func()) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	edit()
	c.wakeLocked()
	return nil
}

// linkLocked returns the link to the other end.
func (c *conn) linkLocked() Link {
	if c.owner == c.net.outside || c.other.owner == c.net.outside {
		return Link{}
	}
	return c.net.streamLinkLocked(c.owner.address, c.other.owner.address)
}

func (c *conn) receiveLocked(b []byte, delay time.Duration) {
	c.in.Write(b)
	if delay > 0 || len(c.inTransit) > 0 {
		c.inTransit = append(c.inTransit, segment{len(b), time.Now().Add(delay)})
	}
	c.wakeLocked()
}

// arrivedLocked returns how many bytes can be read, and when more arrive, if any are in transit.
func (c *conn) arrivedLocked() (size int, next time.Time) {
	for len(c.inTransit) > 0 && expired(c.inTransit[0].arrival) {
		c.inTransit = c.inTransit[1:]
	}
	size = c.in.Len()
	for _, s := range c.inTransit {
		size -= s.size
	}
	if len(c.inTransit) > 0 {
		next = c.inTransit[0].arrival
	}
	return size, next
}

// waitLocked releases the lock until the connection or the network changes, or until one of the two
// times, each of which may be zero.
func (c *conn) waitLocked(deadline, arrival time.Time) {
	if c.wake == nil {
		c.wake = make(chan struct{})
	}
	wake, changed := c.wake, c.net.changed
	c.net.mu.Unlock()
	defer c.net.mu.Lock()
	select {
	case <-wake:
	case <-changed:
	case <-timerAt(deadline):
	case <-timerAt(arrival):
	}
}

func (c *conn) wakeLocked() {
	if c.wake != nil {
		close(c.wake)
		c.wake = nil
	}
}

func expired(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

func timerAt(t time.Time) <-chan time.Time {
	if t.IsZero() {
		return nil
	}
	return time.After(time.Until(t))
}
