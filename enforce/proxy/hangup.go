package proxy

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
)

// drainTimeout bounds how long a failed write to a backend waits for the backend's response to be
// read. The reading goroutine may be blocked by a slow client.
const drainTimeout = time.Second

// backendConn delays a write error until all data from the backend has been read. A backend that
// refuses an upload responds and disconnects, and net/http discards that response if it sees the
// write error first.
type backendConn struct {
	net.Conn
	once    sync.Once
	drained chan struct{} // closed when nothing more will be read

	progress atomic.Int32 // of the current exchange, for surplusGuard
	replyDue atomic.Int64 // by the lease clock; 0 unless an HTTP/2 request was sent since the last read
}

// The values of backendConn.progress.
const (
	beforeRequest  int32 = iota
	requestWritten       // at least in part
	responseRead         // at least in part
)

func newBackendConn(c net.Conn) *backendConn {
	return &backendConn{Conn: c, drained: make(chan struct{})}
}

// backendConnOf returns the socket below a connection of a transport, or nil if the fast path or a custom
// transport has opened it.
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
		c.progress.CompareAndSwap(requestWritten, responseRead)
		c.replyDue.Store(0)
	}
	if err != nil {
		c.endReading()
	}
	return n, err
}

func (c *backendConn) Write(p []byte) (int, error) {
	c.progress.CompareAndSwap(beforeRequest, requestWritten)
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

// CloseWrite passes on the half-close of a tunnel.
func (c *backendConn) CloseWrite() error { return httpserver.CloseWrite(c.Conn) }

func (c *backendConn) endReading() { c.once.Do(func() { close(c.drained) }) }
