package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// FastHandler is a handler whose simple requests (see fastParser) may bypass net/http's server. It
// may block and stream, but accepts these differences:
//
//   - A request's context is that of its connection. It does not end when the handler returns, it
//     lacks net/http's values, and it notices a disconnect only in a request that has called Done.
//   - The response's header map is reused after the handler returns.
//   - It cannot set Transfer-Encoding or a write deadline, and can hijack the connection only if the
//     request asks for an upgrade.
type FastHandler interface {
	http.Handler
	// FastPathAwaitsBodies reports whether the server may wait for a small body before it calls the
	// handler. Otherwise a request whose body has not arrived within bodyGrace goes to net/http.
	FastPathAwaitsBodies() bool
}

// Release declares that nothing will use the request, or its URL, header map, value slices or body,
// after the handler returns, so that the fast path can reuse them. Strings stay valid.
func Release(w http.ResponseWriter) {
	if w, ok := w.(*fastResponse); ok {
		w.released = true
	}
}

// OnFastPath reports whether w responds to a simple request, whose body has arrived completely.
func OnFastPath(w http.ResponseWriter) bool {
	_, ok := w.(*fastResponse)
	return ok
}

// fastConn serves the simple requests of an HTTP/1 connection. It avoids the goroutine, contexts and
// maps that net/http prepares for each request. Like net/http it works on top of guarded, which
// detects disconnects, announces a shutdown and closes the connection.
//
// At the first request that is not simple, the connection is handed to net/http permanently, with
// that request's bytes. So the fast path rejects nothing.
type fastConn struct {
	server *Server
	client *guarded
	tls    *tls.ConnectionState // nil in clear text
	state  atomic.Uint32

	parser fastParser
	buffer []byte
	unread []byte    // the part of buffer that is not yet served
	headBy time.Time // when the header timeout expires; zero while the connection is idle
	out    fastResponse

	// Set at the first simple request.
	peer string
	ctx  *fastContext
}

// The states of a fastConn. The reading goroutine and Shutdown both use compare-and-swap to leave
// fastWaiting; whichever succeeds owns the connection.
const (
	fastWaiting uint32 = iota // waiting for a request, or for the rest of one
	fastBusy
	fastOver
)

const (
	// fastBufferMin is the first size of the read buffer, which grows up to fastRequestMax.
	fastBufferMin = 2 << 10
	// fastPiecesMax bounds how often the fast path parses a request that is still arriving, before it
	// hands the connection to net/http. It exceeds the number of reads that the largest request needs
	// on Ethernet.
	fastPiecesMax = 10
	// bodyGrace is how long any handler waits for a small body. Many clients write it just after the
	// head, and their connection would otherwise leave the fast path for good.
	bodyGrace = 10 * time.Millisecond
	// requestStart is the number of bytes after which net/http no longer considers a connection idle.
	requestStart = 4
)

// serveFast serves simple requests until the connection ends, or until net/http must take it over.
func (s *Server) serveFast(g *guarded, state *tls.ConnectionState) (handOver bool) {
	c := &fastConn{server: s, client: g, tls: state, buffer: make([]byte, fastBufferMin)}
	c.parser.headMax = min(s.cfg.HeaderBytes, fastRequestMax)
	defer context.AfterFunc(s.stopped, c.closeIfIdle)()
	defer func() {
		if cause := recover(); cause != nil { // as in net/http, a fault in the parser ends only this connection
			s.http.ErrorLog.Printf("panic reading from %s: %v\n%s", g.RemoteAddr(), cause, debug.Stack())
		}
		if c.ctx != nil {
			c.ctx.cancel()
		}
		if !handOver {
			_ = g.Close()
		}
	}()
	for c.startHeaderTimeout(); ; {
		r, err := c.next()
		if err != nil || !c.state.CompareAndSwap(fastWaiting, fastBusy) {
			return false
		}
		if r == nil {
			c.giveBack()
			return true
		}
		if !c.respond(r) || !c.becomeIdle() {
			return false
		}
	}
}

func (c *fastConn) startHeaderTimeout() {
	c.headBy = time.Now().Add(c.server.cfg.HeaderTimeout)
	_ = c.client.SetReadDeadline(c.headBy) // if it fails, so does the read
}

// next waits for a request. It returns nil without an error if net/http must handle the input.
func (c *fastConn) next() (*fastRequest, error) {
	for pieces, awaitsBody, briefly := 0, false, false; ; {
		if c.unread = c.unread[c.client.framing.skip(c.unread):]; len(c.unread) > 0 {
			r, result := c.parse()
			switch pieces++; {
			case result == simple:
				return r, nil
			case result == notSimple, pieces > fastPiecesMax:
				return nil, nil
			case result == partialBody && awaitsBody:
			case result == partialBody && c.server.fast.FastPathAwaitsBodies(): // a body gets as much time as a head
				awaitsBody = true
				c.startHeaderTimeout()
			case result == partialBody:
				awaitsBody, briefly = true, true
				_ = c.client.SetReadDeadline(time.Now().Add(bodyGrace))
			case c.headBy.IsZero() && len(c.unread) >= requestStart:
				c.startHeaderTimeout()
			}
		}
		switch err := c.fill(); {
		case errors.Is(err, io.EOF) && len(c.unread) > 0, briefly && errors.Is(err, os.ErrDeadlineExceeded):
			return nil, nil
		case err != nil:
			return nil, err
		}
	}
}

// parse takes a simple request from the unread input.
func (c *fastConn) parse() (*fastRequest, parsed) {
	r := fastRequests.Get().(*fastRequest)
	size, result := c.parser.parse(r, c.unread)
	if result != simple {
		r.recycle()
		return nil, result
	}
	c.unread = c.unread[size:]
	c.client.framing.second, c.client.framing.blank = true, 0
	return r, simple
}

// fill reads more input.
func (c *fastConn) fill() error {
	if len(c.unread) == len(c.buffer) {
		c.buffer = make([]byte, 2*len(c.buffer))
	}
	kept := copy(c.buffer, c.unread)
	n, err := c.client.next(c.buffer[kept:])
	c.unread = c.buffer[:kept+n]
	if n > 0 {
		return nil // the next read returns err again
	}
	return err
}

// giveBack prepares the connection for net/http, which will take it for a new one.
func (c *fastConn) giveBack() {
	g := c.client
	if !c.headBy.IsZero() {
		g.headBy.Store(new(c.headBy))
	}
	// Stray bytes after a request get no response, which the client might take for its next one's.
	if trial := g.framing; g.reused.Load() && trial.check(c.unread) < requestStart {
		g.muted.Store(true)
	}
	g.ahead = append(c.unread, g.ahead...)
}

// respond serves one request, and reports whether the connection stays open.
func (c *fastConn) respond(r *fastRequest) (more bool) {
	g := c.client
	g.head.await(false)
	g.complete.Store(true)
	if c.ctx == nil {
		c.peer, c.ctx = g.RemoteAddr().String(), c.server.newFastContext(g)
	}
	r.RemoteAddr, r.TLS = c.peer, c.tls
	r.Request = *r.WithContext(c.ctx)
	saidAll := r.Close && r.ContentLength == 0 // some clients send a line end after a body

	c.ctx.beginRequest()
	more = c.handle(&r.Request)
	c.ctx.endRequest()
	if c.out.released {
		r.recycle()
	}
	if more && c.ctx.Err() == nil {
		return true
	}
	// Nothing may have looked for further input, so assume that there is some (see linger). The
	// exception keeps a connection for one small request cheap.
	if !saidAll || len(c.unread) > 0 || c.out.written > wireBuffer {
		g.surplus.Store(true)
	}
	return false
}

// handle calls the handler and completes its response. A panic ends this connection and nothing else.
func (c *fastConn) handle(r *http.Request) (more bool) {
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		if err, _ := cause.(error); !errors.Is(err, http.ErrAbortHandler) {
			c.server.http.ErrorLog.Printf("panic serving %s: %v\n%s", c.peer, cause, debug.Stack())
		}
		c.ctx.cancel()
		_ = c.out.wire.Flush()
	}()
	c.out.begin(c, r)
	c.server.fast.ServeHTTP(&c.out, r)
	return c.out.finish()
}

// Write sends a part of a response, and cancels the request if that fails.
func (c *fastConn) Write(p []byte) (int, error) {
	n, err := c.client.Write(p)
	if err != nil {
		c.ctx.cancel()
		_ = c.client.socket().Close()
	}
	return n, err
}

// becomeIdle reports whether the connection may wait for another request.
func (c *fastConn) becomeIdle() bool {
	g := c.client
	g.responseDone()
	g.surplus.Store(len(c.unread)+len(g.ahead) > 0)
	g.head.await(true)
	c.headBy = time.Time{}
	_ = g.Conn.SetReadDeadline(time.Now().Add(c.server.cfg.IdleTimeout))
	c.state.Store(fastWaiting)
	return !g.last.Load() && c.server.stopped.Err() == nil // Shutdown may have skipped this connection while it was busy
}

func (c *fastConn) closeIfIdle() {
	if c.state.CompareAndSwap(fastWaiting, fastOver) {
		_ = c.client.Close()
	}
}
