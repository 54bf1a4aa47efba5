package proxy

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// drainTimeout bounds how long a failed write to a backend waits for the backend's response to be
// read. The reading goroutine may be blocked by a slow client.
const drainTimeout = time.Second

// backendConn is the socket of an HTTP/2 connection or a probe. It delays a write error until all data
// from the backend has been read. A backend that refuses an upload responds and disconnects, and
// net/http discards that response if it sees the write error first.
type backendConn struct {
	net.Conn
	once    sync.Once
	drained chan struct{} // closed when nothing more will be read

	replyDue atomic.Int64 // by the lease clock; 0 unless an HTTP/2 request was sent since the last read
}

func newBackendConn(c net.Conn) *backendConn {
	return &backendConn{Conn: c, drained: make(chan struct{})}
}

// backendConnOf returns the socket below a connection of an HTTP/2 transport.
func backendConnOf(c net.Conn) *backendConn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	own, _ := c.(*backendConn)
	return own
}

func (c *backendConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.replyDue.Store(0)
	}
	if err != nil {
		c.endReading()
	}
	return n, err
}

func (c *backendConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		select {
		case <-c.drained:
		case <-time.After(drainTimeout):
		}
	}
	return n, err
}

func (c *backendConn) Close() error {
	c.endReading()
	return c.Conn.Close()
}

func (c *backendConn) endReading() { c.once.Do(func() { close(c.drained) }) }
