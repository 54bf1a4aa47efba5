// Package httpclient sends HTTP/1.1 requests to one backend address, with or without TLS. It reads the
// response on the caller's goroutine, and writes the request there too unless that could block
// (send.go, upload.go). net/http's Transport passes each request through two more goroutines, which
// costs more than the rest of forwarding a small response.
//
// A [Client] sends the bytes that a Transport would (request.go), but adds no header and repeats no
// request. It parses a response itself only if that is plain and has arrived whole (plain.go), and
// otherwise calls [http.ReadResponse] (response.go).
//
// A connection belongs either to the pool (pool.go) or to one request (conn.go, body.go). No
// request may get another's response, so a connection is reused only if
//
//   - the last request was written to its end,
//   - the last response was read to its end, without an error, a timeout or a cancellation,
//   - no further byte is in its buffer, and
//   - it has nothing to read immediately before the next request is written (silent.go).
package httpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"
)

// ErrStale means that the backend closed a reused connection without responding, and that the
// request is safe to repeat with [Client.Resend].
var ErrStale = errors.New("the idle connection was closed")

// Config describes a Client.
type Config struct {
	// Dial opens a connection. It must have its own timeout.
	Dial func(context.Context) (net.Conn, error)
	// Handshake starts TLS on a connection, and must have its own timeout too. It is nil without TLS.
	Handshake func(context.Context, net.Conn) (*tls.Conn, error)

	// ResponseTimeout is the time from the end of a request to its response's head. 0 means no limit.
	ResponseTimeout time.Duration
	HeadBytes       int64         // the largest response head; 0 means 10 MiB, as in net/http
	IdleMax         int           // how many idle connections are kept
	IdleTimeout     time.Duration // 0 means no limit
}

// Client is an http.RoundTripper for requests that all go to the same address. It is safe for
// concurrent use. Of httptrace's hooks for a request, it calls GotConn, WroteRequest and
// Got1xxResponse.
type Client struct {
	timeout   time.Duration
	headBytes int64
	pool      pool
}

// New returns a client without connections.
func New(cfg Config) *Client {
	return &Client{
		timeout:   cfg.ResponseTimeout,
		headBytes: cmp.Or(cfg.HeadBytes, 10<<20),
		pool:      pool{dial: cfg.Dial, handshake: cfg.Handshake, idleMax: cfg.IdleMax, idleTimeout: cfg.IdleTimeout},
	}
}

// RoundTrip implements http.RoundTripper. It does not read the body unless it has a connection.
func (cl *Client) RoundTrip(r *http.Request) (*http.Response, error) {
	return cl.roundTrip(r, cl.pool.get)
}

// Resend is RoundTrip on a new connection, so it never returns ErrStale.
func (cl *Client) Resend(r *http.Request) (*http.Response, error) {
	return cl.roundTrip(r, func(ctx context.Context, _ bool) (*conn, error) { return cl.pool.open(ctx) })
}

func (cl *Client) roundTrip(r *http.Request, get func(ctx context.Context, repeatable bool) (*conn, error)) (*http.Response, error) {
	head := requestHeads.Get().(*requestHead)
	ctx, err := r.Context(), head.encode(r)
	trace := httptrace.ContextClientTrace(ctx)
	for err == nil && ctx.Err() == nil {
		var c *conn
		if c, err = get(ctx, repeatable(r)); err != nil {
			break
		}
		c.begin(ctx, trace, cl.timeout)
		if !c.send(r, head) { // nothing was written, so this is not a retry
			cl.pool.foundClosed(c)
			c.discard()
			continue
		}
		res, err := c.receive(r, cl.headBytes)
		if err != nil {
			c.discard()
		}
		return res, err
	}
	head.recycle()
	if r.Body != nil {
		r.Body.Close()
	}
	return nil, cmp.Or(err, context.Cause(ctx))
}

// CloseIdleConnections closes the idle connections. Until the next request, it also closes those that
// become idle.
func (cl *Client) CloseIdleConnections() { cl.pool.closeIdle() }
