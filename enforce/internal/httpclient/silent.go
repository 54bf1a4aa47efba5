package httpclient

import (
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

// wire is the socket below TLS. While now is set, it uses the descriptor fd directly, and a read does
// not wait. Only the connection's owner sets that, and never during an upload.
type wire struct {
	net.Conn
	of  *conn
	fd  uintptr
	now bool
}

// Read reports an empty socket as a timeout, which is the only error after which TLS can go on.
func (w *wire) Read(p []byte) (int, error) {
	if !w.now {
		return w.Conn.Read(p)
	}
	switch n, empty := socket.ReadNow(w.fd, p); {
	case empty:
		return 0, os.ErrDeadlineExceeded
	case n == 0:
		return 0, io.EOF
	default:
		return n, nil
	}
}

// empty reports whether the connection is open, and has nothing to read. It reads through TLS, which may
// have buffered surplus bytes, and which consumes its own messages, such as session tickets.
func (c *conn) empty(fd uintptr) bool {
	c.wire.fd, c.wire.now = fd, true
	n, err := c.stream.Read(c.scratch[:])
	c.wire.now = false
	return n == 0 && errors.Is(err, os.ErrDeadlineExceeded)
}

// silent reports whether an idle connection is still open and has received nothing.
func (c *conn) silent() (yes bool) {
	if c.raw == nil {
		return len(c.idleRead) == 0
	}
	_ = c.raw.Control(func(fd uintptr) { yes = c.empty(fd) })
	return yes
}

// readWhileIdle has a goroutine wait for input, if the socket cannot be read without waiting, as on
// Windows.
func (c *conn) readWhileIdle() {
	if c.raw != nil || c.idleRead != nil {
		return
	}
	result := make(chan error, 1)
	c.idleRead = result
	_ = c.socket.SetReadDeadline(time.Time{})
	go func() {
		_, err := c.stream.Read(c.scratch[:])
		result <- err
	}()
}

// endIdleRead ends that goroutine, and marks the connection as broken if it got anything.
func (c *conn) endIdleRead() {
	if c.idleRead != nil {
		_ = c.socket.SetReadDeadline(time.Unix(1, 0))
		c.broken = !errors.Is(<-c.idleRead, os.ErrDeadlineExceeded)
		c.idleRead = nil
	}
}
