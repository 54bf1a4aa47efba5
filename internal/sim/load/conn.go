package load

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// StampHeader carries the time at which a request was written, as decimal nanoseconds of
// [Monotonic]. A receiver on the same machine uses it to compute the request's transit time.
const StampHeader = "X-Sent"

// Monotonic reads CLOCK_MONOTONIC in nanoseconds: one clock for all processes
// of a machine, unlike Go's own monotonic reading, which has a different zero in
// each process.
func Monotonic() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		return 0 // the clock always exists on Linux
	}
	return ts.Nano()
}

// MonotonicOf converts t, which must have Go's monotonic reading, to [Monotonic].
func MonotonicOf(t time.Time) int64 { return Monotonic() - int64(time.Since(t)) }

// bodyMax is the maximum number of bytes read from a response body.
const bodyMax = 1 << 20

var errProtocol = errors.New("not an HTTP response")

// Dialer opens one connection, as [net.Dialer.DialContext] does.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// conn is one keep-alive HTTP/1.1 connection of one worker, dialled when first needed and again
// after a failure. It writes requests from a template and reads each response completely before the
// next request. Unlike http.Transport it never retries, so one arrival is one request on the wire,
// and it needs no goroutine of its own. Only its worker may call its methods, except for retire.
type conn struct {
	dial    Dialer
	addr    string
	head    []byte // request up to the variable headers
	clients bool
	visitor bool      // sends the requests of pages
	used    time.Time // when the last request ended
	timeout time.Duration
	buf     []byte
	reader  *bufio.Reader
	retired chan struct{}
	nc      net.Conn    // nil until it is dialled
	unwatch func() bool // unregisters the callback that closes nc when the context ends
}

func newConn(s Stream, timeout time.Duration) (*conn, error) {
	u, err := url.Parse(s.URL)
	if err != nil {
		return nil, fmt.Errorf("load: stream %s: %w", s.Name, err)
	}
	addr := u.Host
	if u.Port() == "" {
		addr = net.JoinHostPort(u.Hostname(), "80")
	}
	head := bytes.NewBuffer(fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: subak-load\r\n", u.RequestURI(), u.Host))
	_ = s.Header.Write(head) // writing to a buffer cannot fail
	return &conn{
		dial: s.Dial, addr: addr, head: head.Bytes(), clients: s.Clients > 0, visitor: len(s.Visits) > 0, timeout: timeout,
		reader: bufio.NewReaderSize(nil, 4<<10), retired: make(chan struct{}, 1),
	}, nil
}

// retire signals the worker to close the connection as soon as it is idle.
func (c *conn) retire() {
	select {
	case c.retired <- struct{}{}:
	default:
	}
}

// await blocks until the next arrival, and returns false when the queue is closed. It closes the
// connection first if retire was called.
func (c *conn) await(queue <-chan arrival) (a arrival, ok bool) {
	for {
		select {
		case <-c.retired:
			c.drop()
		case a, ok = <-queue:
			if len(c.retired) > 0 {
				<-c.retired
				c.drop()
			}
			return a, ok
		}
	}
}

// do sends one request and returns the status of its response.
func (c *conn) do(ctx context.Context, client uint32) (int, error) {
	if c.visitor && time.Since(c.used) > visitorIdleMax {
		c.drop()
	}
	if err := c.connect(ctx); err != nil {
		return 0, err
	}
	status, keep, err := c.exchange(client)
	if err != nil || !keep {
		c.drop()
	}
	c.used = time.Now()
	return status, err
}

func (c *conn) exchange(client uint32) (status int, keep bool, err error) {
	if err := c.nc.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, false, err
	}
	if _, err := c.nc.Write(c.render(client)); err != nil {
		return 0, false, err
	}
	if _, err := c.reader.Peek(1); err != nil {
		return 0, false, err // a closed connection or a timeout, not a protocol error
	}
	resp, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return 0, false, protocolError(err)
	}
	defer func() { _ = resp.Body.Close() }() // the body is read to the end below
	n, err := io.Copy(io.Discard, io.LimitReader(resp.Body, bodyMax))
	if err != nil {
		return 0, false, protocolError(err)
	}
	return resp.StatusCode, !resp.Close && n < bodyMax, nil
}

// render builds the request in the connection's buffer.
func (c *conn) render(client uint32) []byte {
	b := append(c.buf[:0], c.head...)
	if c.clients {
		b = append(b, "X-Forwarded-For: "...)
		b = netip.AddrFrom4([4]byte{10, byte(client >> 16), byte(client >> 8), byte(client)}).AppendTo(b)
		b = append(b, "\r\n"...)
	}
	if !c.visitor {
		b = append(b, StampHeader+": "...)
		b = strconv.AppendInt(b, Monotonic(), 10)
		b = append(b, "\r\n"...)
	}
	b = append(b, "\r\n"...)
	c.buf = b
	return b
}

// connect dials if there is no open connection. When ctx ends, the connection is closed, which
// aborts any request in progress.
func (c *conn) connect(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Canceled
	}
	if c.nc != nil {
		return nil
	}
	dialling, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	nc, err := c.dial(dialling, "tcp", c.addr)
	if err != nil {
		return err
	}
	c.nc, c.unwatch = nc, context.AfterFunc(ctx, func() { _ = nc.Close() })
	c.reader.Reset(nc)
	return nil
}

// drop closes the connection; the next request dials a new one.
func (c *conn) drop() {
	if c.nc != nil {
		c.unwatch()
		_ = c.nc.Close() // the connection is being discarded, so the error is irrelevant
		c.nc = nil
	}
}

func protocolError(err error) error {
	if kindOf(err) != kindOther {
		return err
	}
	return fmt.Errorf("%w: %w", errProtocol, err)
}

const (
	kindRefused   = "connection refused"
	kindReset     = "connection lost"
	kindTimeout   = "timeout"
	kindProtocol  = "bad response"
	kindCancelled = "cancelled"
	kindOther     = "other"
)

func kindOf(err error) string {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, net.ErrClosed):
		return kindCancelled
	case errors.Is(err, errProtocol):
		return kindProtocol
	case errors.Is(err, syscall.ECONNREFUSED):
		return kindRefused
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded), errors.Is(err, syscall.ETIMEDOUT):
		return kindTimeout
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.Is(err, io.EOF),
		errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.ErrClosedPipe):
		return kindReset
	}
	return kindOther
}

// Endless acts as a client that delays a node's graceful shutdown. It sends one request and reads
// the response until the body ends, the connection breaks or ctx ends; the end of ctx is not an
// error. It returns the status (0 without a response) and the body's length.
func Endless(ctx context.Context, dial Dialer, target string) (status int, bytes int64, err error) {
	t, err := Download(ctx, dial, target, nil)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return t.Status, t.Bytes, err
}
