package httpclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

const (
	// bufferBytes is the size of a connection's read buffer, which also bounds a response's trailers.
	bufferBytes = 16 << 10
	// watchAfter is how long a request waits for its response before it subscribes to its context.
	// A quick response thus needs no subscription, and a cancellation is at most this late.
	watchAfter = 20 * time.Millisecond
)

var (
	errTimeout      = fmt.Errorf("timeout awaiting response headers: %w", context.DeadlineExceeded)
	errHeadTooLarge = errors.New("the response headers are too large")
)

// conn is a connection to the backend. Only its current owner may use it, and that request's upload.
type conn struct {
	socket    net.Conn
	stream    net.Conn        // carries HTTP: wire, or TLS on top of it
	wire      wire            // socket, with a mode that does not wait
	raw       syscall.RawConn // nil if the socket cannot be used without waiting
	in        *bufio.Reader   // reads through conn.Read
	pool      *pool
	sendStep  func(fd uintptr) bool // the method checkAndWrite, allocated once
	reused    bool                  // it has carried a request, or has been idle
	broken    bool                  // a read or write has failed
	idleSince time.Time
	idleRead  chan error // see readWhileIdle
	scratch   [1]byte

	roundTrip
}

// roundTrip is the state of a connection's current request.
type roundTrip struct {
	ctx          context.Context
	trace        *httptrace.ClientTrace // may be nil
	unsent       *http.Request          // until the attempt to write it
	head         *requestHead           // of unsent
	upload       *upload                // nil unless another goroutine writes the request
	written      int                    // without an upload
	bodyErr      error                  // without an upload: why nothing was written
	readLimit    int64                  // how many more bytes may be read
	timeout      time.Duration
	headDeadline time.Time // zero if there is none, or the head has arrived
	timedOut     bool
	unwatch      func() bool // nil before watch
}

// open returns a new connection.
func (p *pool) open(ctx context.Context) (*conn, error) {
	dialed, err := p.dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: socket.DirectConn(dialed), pool: p}
	c.wire = wire{Conn: c.socket, of: c}
	c.stream = &c.wire
	if s, ok := dialed.(syscall.Conn); ok && socket.NoWait {
		c.raw, err = s.SyscallConn()
	}
	if err == nil && p.handshake != nil {
		c.stream, err = p.handshake(ctx, &c.wire)
	}
	if err != nil {
		dialed.Close()
		return nil, err
	}
	c.in, c.sendStep = bufio.NewReaderSize(c, bufferBytes), c.checkAndWrite
	return c, nil
}

// begin assigns the connection to a request.
func (c *conn) begin(ctx context.Context, trace *httptrace.ClientTrace, timeout time.Duration) {
	c.endIdleRead()
	c.ctx, c.trace, c.timeout = ctx, trace, timeout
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

// Read fills c.in.
func (c *conn) Read(p []byte) (int, error) {
	if c.readLimit <= 0 {
		return 0, errHeadTooLarge
	}
	p = p[:min(int64(len(p)), c.readLimit)]
	n, err := c.stream.Read(p)
	for n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && c.waitsLonger() {
		n, err = c.stream.Read(p)
	}
	c.readLimit -= int64(n)
	if err != nil {
		c.broken, c.timedOut = true, errors.Is(err, os.ErrDeadlineExceeded)
	}
	return n, err
}

// waitsLonger replaces a read deadline that has passed, unless it was the response's timeout.
func (c *conn) waitsLonger() bool {
	longer := c.unwatch == nil
	if c.upload != nil && !c.headDeadline.IsZero() {
		c.headDeadline = c.upload.endOrNow().Add(c.timeout)
		longer = longer || time.Now().Before(c.headDeadline)
	}
	if !longer {
		return false
	}
	c.watch()
	if c.upload != nil {
		c.upload.hurry()
	}
	return true
}

// release ends the request, and returns the connection to the pool if that is safe.
func (c *conn) release(reusable bool) {
	cancelled := c.unwatch != nil && !c.unwatch()
	if !reusable || cancelled || c.broken || c.in.Buffered() > 0 || !c.upload.succeeded() {
		c.socket.Close()
		c.upload.decide(false)
		return
	}
	c.roundTrip, c.reused = roundTrip{}, true
	c.pool.put(c)
}

// discard ends the request and closes the connection. After watch, it may be called during a Read.
func (c *conn) discard() { c.release(false) }
