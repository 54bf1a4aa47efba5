// Package httpclient sends simple HTTP/1.1 requests to one backend address on the caller's
// goroutine. net/http's Transport passes each request through two more goroutines, which costs more
// than the rest of forwarding a small response.
//
// A [Client] stands in front of a Transport, behaves like it, and leaves every request to it that
// is not simple (request.go). It parses a response itself only if that is plain and has arrived
// whole (plain.go), and otherwise calls [http.ReadResponse] (response.go).
//
// A connection belongs either to the pool (pool.go) or to one request (conn.go, body.go). No
// request may get another's response, so a connection is reused only if
//
//   - the last response was read to its end, without an error, a timeout or a cancellation,
//   - no further byte is in its buffer, and
//   - its socket has nothing to read immediately before the next request is written.
package httpclient

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

// ErrStale means that the backend closed a reused connection without responding, and that the
// request is safe to repeat. A Client leaves that to its caller.
var ErrStale = errors.New("the idle connection was closed")

// DialFunc opens a connection, which must be a *net.TCPConn or *net.UnixConn. It must have its own
// timeout.
type DialFunc = func(ctx context.Context, network, hostPort string) (net.Conn, error)

// Client is an http.RoundTripper for requests that all go to the same address. It is safe for
// concurrent use. Of httptrace's hooks for a request, it calls GotConn, WroteRequest and
// Got1xxResponse.
type Client struct {
	fallback  *http.Transport
	timeout   time.Duration // for the response head; 0 means none
	headBytes int64
	pool      pool
}

// New returns a client with the timeouts and limits of fallback, which must have compression
// disabled.
func New(fallback *http.Transport, dial DialFunc) *Client {
	const defaultHeadBytes = 10 << 20 // as in net/http
	return &Client{
		fallback:  fallback,
		timeout:   fallback.ResponseHeaderTimeout,
		headBytes: cmp.Or(fallback.MaxResponseHeaderBytes, defaultHeadBytes),
		pool: pool{
			dial:        dial,
			idleMax:     cmp.Or(fallback.MaxIdleConnsPerHost, http.DefaultMaxIdleConnsPerHost),
			idleTimeout: fallback.IdleConnTimeout,
		},
	}
}

// RoundTrip implements http.RoundTripper.
func (cl *Client) RoundTrip(r *http.Request) (*http.Response, error) {
	if !socket.NoWait || !simple(r) {
		return cl.fallback.RoundTrip(r)
	}
	head := requestHeads.Get().(*requestHead)
	defer requestHeads.Put(head)
	if !head.encode(r) {
		return cl.fallback.RoundTrip(r)
	}
	ctx := r.Context()
	trace := httptrace.ContextClientTrace(ctx)
	for ctx.Err() == nil {
		c, err := cl.pool.get(ctx, r.URL)
		if err != nil {
			return nil, err
		}
		c.begin(ctx, trace, cl.timeout)
		if !c.send(head.bytes) { // nothing was written, so this is not a retry
			c.discard()
			continue
		}
		res, err := c.receive(r, cl.headBytes)
		if err != nil {
			c.discard()
		}
		return res, err
	}
	return nil, context.Cause(ctx)
}

// CloseIdleConnections closes the idle connections, also those of the fallback. Until the next
// request, it also closes those that become idle.
func (cl *Client) CloseIdleConnections() {
	cl.pool.closeIdle()
	cl.fallback.CloseIdleConnections()
}
