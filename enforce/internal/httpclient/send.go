package httpclient

import (
	"io"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

// requestBytesMax is the size of the largest request that the caller's goroutine writes. It fits into
// a socket's send buffer, so nothing has to read an early response while it is being written.
const requestBytesMax = 8 << 10

// ArrivedBody is a request body that may be in memory. If it is, a small request needs no goroutine.
type ArrivedBody interface {
	// Arrived reports whether reading the body to its end cannot block.
	Arrived() bool
}

// send writes a request, or starts its upload, and takes over head. It returns false, having done
// nothing, if the backend closed the connection or sent anything while it was idle. A failed write is
// left for receive to report, because the backend may have responded before it disconnected.
//
// The check costs no extra system call. Go waits for a socket only after a read has found it empty,
// and a read just after the write nearly always does. So send makes that read before the write,
// within one RawConn.Read, which then waits for anything that has arrived since.
func (c *conn) send(r *http.Request, head *requestHead) bool {
	c.unsent, c.head = r, head
	switch {
	case c.raw != nil:
		if err := c.raw.Read(c.sendStep); err != nil && c.unsent != nil {
			// The goroutine was paused until after the read deadline, which Control ignores.
			_ = c.raw.Control(func(fd uintptr) { c.checkAndWrite(fd) })
		}
	case !c.reused || !c.broken:
		c.gotConn()
		c.startUpload()
	}
	return c.unsent == nil
}

// checkAndWrite returns false to wait until the socket is readable, and is then called again.
func (c *conn) checkAndWrite(fd uintptr) (done bool) {
	if c.unsent == nil || c.reused && !c.empty(fd) {
		return true
	}
	c.gotConn()
	if fitsOneWrite(c.unsent, c.head) {
		c.writeWhole(fd)
	} else {
		c.startUpload()
	}
	return c.broken || !c.reused // a new socket was not checked, so it may be readable already
}

func (c *conn) gotConn() {
	if c.trace != nil && c.trace.GotConn != nil {
		c.trace.GotConn(httptrace.GotConnInfo{Conn: c.socket, Reused: c.reused})
	}
}

// beforeLastWrite calls the hook WroteRequest, as early as net/http does. After that write, the goroutine
// could be paused while the backend works, and a latency that begins with the hook would be too short.
func beforeLastWrite(trace *httptrace.ClientTrace) {
	if trace != nil && trace.WroteRequest != nil {
		trace.WroteRequest(httptrace.WroteRequestInfo{})
	}
}

func fitsOneWrite(r *http.Request, head *requestHead) bool {
	if head.length == 0 {
		return len(head.bytes) <= requestBytesMax
	}
	if head.length < 0 || head.expects || head.length > int64(requestBytesMax-len(head.bytes)) {
		return false
	}
	body, ok := r.Body.(ArrivedBody)
	return ok && body.Arrived()
}

// writeWhole writes the unsent request on the caller's goroutine.
func (c *conn) writeWhole(fd uintptr) {
	err := c.head.appendBody(c.unsent.Body)
	c.bodyErr = err
	if err == nil {
		beforeLastWrite(c.trace)
		c.wire.fd, c.wire.now = fd, true
		_, err = c.stream.Write(c.head.bytes)
		c.wire.now = false
	}
	c.head.recycle()
	c.unsent, c.head, c.broken = nil, nil, err != nil
}

// Write tries first without waiting, if the connection's owner is writing a whole request.
func (w *wire) Write(p []byte) (int, error) {
	if !w.now {
		return w.Conn.Write(p)
	}
	c, n := w.of, socket.WriteNow(w.fd, p)
	c.written += n
	switch {
	case n == len(p):
		return n, nil
	case c.ctx == nil: // TLS also responds to some messages while the connection is idle
		return n, io.ErrShortWrite
	}
	c.watch()
	_ = w.SetWriteDeadline(c.headDeadline)
	more, err := w.Conn.Write(p[n:])
	_ = w.SetWriteDeadline(time.Time{})
	c.written += more
	return n + more, err
}
