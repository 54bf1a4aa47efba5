package httpclient

import (
	"cmp"
	"io"
	"net"
	"net/http"
	"sync/atomic"
)

// wholeBody is a copy of a body that arrived with its head. It holds no connection.
type wholeBody struct {
	rest string
	of   *Plain
}

// Whole reports whether a response has a body, and all of it is in memory.
func Whole(res *http.Response) bool {
	_, ok := res.Body.(*wholeBody)
	return ok
}

// Read returns io.EOF with the last bytes, as net/http's bodies do.
func (b *wholeBody) Read(p []byte) (int, error) {
	n := copy(p, b.rest)
	if b.rest = b.rest[n:]; b.rest == "" {
		return n, io.EOF
	}
	return n, nil
}

func (*wholeBody) Close() error { return nil }

// streamedBody owns a connection until the body ends or is closed. Close may be called during a
// Read, and interrupts it.
type streamedBody struct {
	src       io.Reader // from http.ReadResponse; never closed, because that would read it to its end
	conn      *conn
	keepAlive bool
	err       error       // that ended the body
	done      atomic.Bool // conn was given up, and may belong to another request
}

func (b *streamedBody) Read(p []byte) (int, error) {
	if b.done.Load() {
		return 0, cmp.Or(b.err, http.ErrBodyReadAfterClose)
	}
	n, err := b.src.Read(p)
	if err == nil {
		return n, nil
	}
	complete := err == io.EOF //nolint:errorlint // only a bare EOF means that the body is complete
	if !complete {
		err = cmp.Or(b.conn.interruption(), err)
	}
	b.err = err
	if !b.done.Swap(true) {
		b.conn.release(complete && b.keepAlive)
	}
	return n, err
}

func (b *streamedBody) Close() error {
	if !b.done.Swap(true) {
		b.conn.discard()
	}
	return nil
}

// tunnel is the body of a 101 response: the connection itself, without timeouts.
type tunnel struct{ conn *conn }

func (t tunnel) Read(p []byte) (int, error) {
	if in := t.conn.in; in.Buffered() > 0 {
		return in.Read(p)
	}
	return t.conn.stream.Read(p)
}

func (t tunnel) Write(p []byte) (int, error) { return t.conn.stream.Write(p) }
func (t tunnel) Close() error                { return t.conn.stream.Close() }

// CloseWrite passes on the client's half-close.
func (t tunnel) CloseWrite() error {
	for _, c := range [...]net.Conn{t.conn.stream, t.conn.socket} {
		if c, ok := c.(interface{ CloseWrite() error }); ok {
			return c.CloseWrite()
		}
	}
	return nil
}
