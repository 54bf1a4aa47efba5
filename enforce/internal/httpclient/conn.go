package httpclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"os"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

const (
	// BufferBytes is the size of a connection's read buffer, which also bounds a response's trailers.
	// A Client's fallback should have the same ReadBufferSize.
	BufferBytes = 16 << 10
	// watchAfter is how long a request waits for its response before it subscribes to its context.
	// A quick response thus needs no subscription, and a cancellation is at most this late.
	watchAfter = 20 * time.Millisecond
)

var (
	errTimeout      = fmt.Errorf("timeout awaiting response headers: %w", context.DeadlineExceeded)
	errHeadTooLarge = errors.New("the response headers are too large")
)

// conn is a connection to the backend. It has no goroutine, and only its current owner may use it.
type conn struct {
	socket    net.Conn
	raw       syscall.RawConn
	in        *bufio.Reader // reads through conn.Read
	pool      *pool
	sendStep  func(fd uintptr) bool // the method checkAndWrite, allocated once
	reused    bool                  // it has carried a request, or has been idle
	broken    bool                  // a read or write has failed
	idleSince time.Time

	roundTrip
}

// roundTrip is the state of a connection's current request.
type roundTrip struct {
	ctx          context.Context
	trace        *httptrace.ClientTrace // may be nil
	unsent       []byte                 // the request, until the attempt to write it
	written      int
	readLimit    int64     // how many more bytes may be read
	headDeadline time.Time // zero if there is none, or the head has arrived
	timedOut     bool
	unwatch      func() bool // nil before watch
}

func newConn(dialed net.Conn, p *pool) (*conn, error) {
	raw, err := dialed.(syscall.Conn).SyscallConn()
	if err != nil {
		dialed.Close()
		return nil, err
	}
	c := &conn{socket: socket.DirectConn(dialed), raw: raw, pool: p}
	c.in, c.sendStep = bufio.NewReaderSize(c, BufferBytes), c.checkAndWrite
	return c, nil
}

// begin assigns the connection to a request.
func (c *conn) begin(ctx context.Context, trace *httptrace.ClientTrace, timeout time.Duration) {
	c.ctx, c.trace = ctx, trace
	now, wait := time.Now(), watchAfter
	if timeout > 0 {
		c.headDeadline = now.Add(timeout)
		wait = min(wait, timeout)
	}
	_ = c.socket.SetReadDeadline(now.Add(wait)) // fails only on a closed socket, as the next read will
}

// watch prepares for a long wait: it makes a cancellation close the socket, and replaces the short
// read deadline by the real one.
func (c *conn) watch() {
	if c.unwatch == nil {
		c.unwatch = context.AfterFunc(c.ctx, func() { c.socket.Close() })
	}
	_ = c.socket.SetReadDeadline(c.headDeadline)
}

// send writes a request. It returns false, having written nothing, if the backend closed the
// connection or sent anything while it was idle. A failed write is left for receive to report,
// because the backend may have responded before it disconnected.
//
// The check costs no extra system call. Go waits for a socket only after a read has found it empty,
// and a read just after the write nearly always does. So send makes that read before the write,
// within one RawConn.Read, which then waits for anything that has arrived since.
func (c *conn) send(request []byte) bool {
	c.unsent = request
	if err := c.raw.Read(c.sendStep); err != nil && c.unsent != nil {
		// The goroutine was paused until after the read deadline, which Control ignores.
		_ = c.raw.Control(func(fd uintptr) { c.checkAndWrite(fd) })
	}
	return c.unsent == nil
}

// checkAndWrite returns false to wait until the socket is readable, and is then called again.
func (c *conn) checkAndWrite(fd uintptr) (done bool) {
	if c.unsent == nil || c.reused && !socket.Empty(fd) {
		return true
	}
	if c.trace != nil && c.trace.GotConn != nil {
		c.trace.GotConn(httptrace.GotConnInfo{Conn: c.socket, Reused: c.reused})
	}
	var err error
	if c.written = socket.WriteNow(fd, c.unsent); c.written < len(c.unsent) {
		err = c.writeRest()
	}
	c.unsent = nil
	if c.trace != nil && c.trace.WroteRequest != nil {
		c.trace.WroteRequest(httptrace.WroteRequestInfo{Err: err})
	}
	return err != nil || !c.reused // a new socket was not checked, so it may be readable already
}

// writeRest completes a request that the socket did not accept at once.
func (c *conn) writeRest() error {
	c.watch()
	_ = c.socket.SetWriteDeadline(c.headDeadline)
	n, err := c.socket.Write(c.unsent[c.written:])
	c.written, c.broken = c.written+n, err != nil
	return err
}

// Read fills c.in.
func (c *conn) Read(p []byte) (int, error) {
	if c.readLimit <= 0 {
		return 0, errHeadTooLarge
	}
	p = p[:min(int64(len(p)), c.readLimit)]
	n, err := c.socket.Read(p)
	if c.unwatch == nil && errors.Is(err, os.ErrDeadlineExceeded) {
		c.watch()
		n, err = c.socket.Read(p)
	}
	c.readLimit -= int64(n)
	if err != nil {
		c.broken, c.timedOut = true, errors.Is(err, os.ErrDeadlineExceeded)
	}
	return n, err
}

// silent reports whether an idle connection is still open and has received nothing.
func (c *conn) silent() (yes bool) {
	_ = c.raw.Control(func(fd uintptr) { yes = socket.Empty(fd) })
	return yes
}

// release ends the request, and returns the connection to the pool if that is safe.
func (c *conn) release(reusable bool) {
	cancelled := c.unwatch != nil && !c.unwatch()
	if !reusable || cancelled || c.broken || c.in.Buffered() > 0 {
		c.socket.Close()
		return
	}
	c.roundTrip, c.reused = roundTrip{}, true
	c.pool.put(c)
}

// discard ends the request and closes the connection. After watch, it may be called during a Read.
func (c *conn) discard() { c.release(false) }
