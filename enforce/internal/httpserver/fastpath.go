package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"
)

// fastConn serves simple requests (see plain) on a listener that serves only forward-auth checks,
// and at the limit API. It avoids the goroutine, contexts, buffers and maps that net/http prepares
// for each request in case the handler blocks, streams or hijacks.
//
// At the first request that is not simple, the connection is handed to net/http permanently, with
// that request's bytes. So the fast path rejects nothing, and unusual input is handled as on any
// listener.
type fastConn struct {
	net.Conn
	cfg     *Config
	http    *http.Server // for its handler and its log
	leaving context.Context
	stopped context.Context
	awaited *head
	tls     *tls.ConnectionState // nil in clear text
	peer    string
	in      *bufio.Reader
	out     fastResponse
	framing framing // validates the request heads read so far
	state   atomic.Uint32
}

// The states of a fastConn. The reading goroutine and Shutdown both use compare-and-swap to leave
// fastWaiting; whichever succeeds owns the connection.
const (
	fastWaiting uint32 = iota // waiting for a request, or for the rest of one
	fastBusy
	fastOver
)

// fastHeadMax is the largest request head that the fast path handles. It equals the combined size
// of net/http's read and write buffers.
const fastHeadMax = 8 << 10

// fastPiecesMax bounds how often the fast path parses a request head that is still arriving, before
// it hands the connection to net/http. It exceeds the number of Ethernet frames that the largest
// head needs.
const fastPiecesMax = 8

var fastReaders = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, fastHeadMax) }}

// serveFast serves simple requests on the fast path. At the first other request it returns the
// connection to hand to net/http. It returns nil when the connection has ended.
func (s *Server) serveFast(conn net.Conn, state *tls.ConnectionState) (rest *guarded) {
	c := &fastConn{
		Conn: conn, cfg: &s.cfg, http: s.http, leaving: s.leaving, stopped: s.stopped, awaited: headOf(conn),
		tls: state, peer: conn.RemoteAddr().String(),
	}
	defer context.AfterFunc(s.stopped, c.closeIfIdle)()
	c.in = fastReaders.Get().(*bufio.Reader)
	c.in.Reset(conn)
	defer func() {
		c.in.Reset(nil)
		fastReaders.Put(c.in)
		c.logPanic(recover())
		if rest == nil {
			conn.Close()
		}
	}()
	c.out.header = http.Header{}
	c.readWithin(s.cfg.HeaderTimeout)
	bodies, _ := s.http.Handler.(FastBodyHandler)
	for {
		buffered, whole, err := c.head()
		if err == nil && bodies != nil {
			buffered, whole, err = c.withBody(bodies, buffered, whole)
		}
		if err != nil {
			return nil
		}
		second := c.framing.second
		r := c.plain(buffered[:whole])
		if !c.state.CompareAndSwap(fastWaiting, fastBusy) {
			return nil
		}
		if r == nil { // net/http must parse the request again; buffered still holds it, with at most the case of header names changed
			rest = s.guard(conn)
			rest.ahead, rest.framing.second = bytes.Clone(buffered), second
			return rest
		}
		if !c.respond(r) {
			return nil
		}
	}
}

func (c *fastConn) readWithin(d time.Duration) { _ = c.SetReadDeadline(time.Now().Add(d)) }

// head waits for a request head (request line and headers), and returns the buffered bytes and the
// head's length. The length is 0 if net/http must handle the request: its head is too large,
// truncated, malformed so far, or preceded by a stray line end.
func (c *fastConn) head() (buffered []byte, whole int, err error) {
	for pieces := 0; ; _, err = c.in.Peek(len(buffered) + 1) {
		buffered, _ = c.in.Peek(c.in.Buffered()) // reading may have moved the buffer's contents
		end := bytes.Index(buffered, []byte("\r\n\r\n"))
		switch {
		case len(buffered) > 0 && lineEnd(buffered[0]):
			return buffered, 0, nil
		case end >= 0:
			return buffered, end + 4, nil
		case errors.Is(err, bufio.ErrBufferFull), errors.Is(err, io.EOF) && len(buffered) > 0:
			return buffered, 0, nil
		case err != nil:
			return nil, 0, err
		}
		if len(buffered) == 0 {
			continue
		}
		if pieces++; pieces > fastPiecesMax || !c.needsMore(buffered) {
			return buffered, 0, nil
		}
		if pieces == 1 {
			c.readWithin(c.cfg.HeaderTimeout)
		}
	}
}

// needsMore reports whether net/http would wait for the rest of an unfinished head. If net/http
// would respond immediately, the fast path must not wait either: for example, a head with bare LF
// line ends never gets its CRLF CRLF.
func (c *fastConn) needsMore(unfinished []byte) bool {
	trial := framing{second: c.framing.second}
	if len(unfinished) > c.cfg.HeaderBytes || trial.check(unfinished) < len(unfinished) {
		return false
	}
	var rest missingRest
	// Run the parser only to see whether it asks rest for more bytes. Its result is always an
	// error, because the request head is incomplete.
	_, _ = http.ReadRequest(bufio.NewReader(io.MultiReader(bytes.NewReader(unfinished), &rest)))
	return rest.wanted
}

// missingRest is a reader that stands in for the bytes not yet received, and records whether the
// parser asked for them.
type missingRest struct{ wanted bool }

func (m *missingRest) Read([]byte) (int, error) {
	m.wanted = true
	return 0, io.EOF
}

// plain parses a request that the fast path can serve: keep-alive HTTP/1.1 with one valid Host, a
// path, no Expect, and no body unless withBody has added it to head. For anything else it returns
// nil. It is at least as strict as net/http.
func (c *fastConn) plain(head []byte) *http.Request {
	if len(head) == 0 || len(head) > c.cfg.HeaderBytes || c.framing.check(head) < len(head) || !c.framing.between() {
		return nil
	}
	r, err := http.ReadRequest(c.in)
	if err != nil || r.ProtoMajor != 1 || r.ProtoMinor != 1 || r.Method == http.MethodHead ||
		!strings.HasPrefix(r.RequestURI, "/") || r.Host == "" || !httpguts.ValidHostHeader(r.Host) || len(r.Header["Expect"]) > 0 {
		return nil
	}
	if keep := r.Header["Connection"]; len(keep) > 1 || len(keep) == 1 && !strings.EqualFold(keep[0], "keep-alive") {
		return nil
	}
	for name := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return nil
		}
	}
	r.RemoteAddr, r.TLS = c.peer, c.tls
	return r
}

// respond serves one request, and reports whether the connection stays open.
func (c *fastConn) respond(r *http.Request) (more bool) {
	c.awaited.reset()
	c.out.reset()
	c.http.Handler.ServeHTTP(&c.out, r)
	_ = r.Body.Close() // skips what the handler has not read; the entire body is buffered
	now := time.Now()
	c.out.finish(now, c.leaving.Err() != nil)
	if _, err := c.Write(c.out.text.Bytes()); err != nil || c.out.last {
		return false
	}
	_ = c.SetReadDeadline(now.Add(c.cfg.IdleTimeout))
	c.state.Store(fastWaiting)
	return c.stopped.Err() == nil // Shutdown may have skipped this connection while it was busy
}

// logPanic logs a panic of the handler; it ends this connection and nothing else.
func (c *fastConn) logPanic(cause any) {
	if err, _ := cause.(error); cause != nil && !errors.Is(err, http.ErrAbortHandler) {
		c.http.ErrorLog.Printf("panic serving %s: %v\n%s", c.peer, cause, debug.Stack())
	}
}

func (c *fastConn) closeIfIdle() {
	if c.state.CompareAndSwap(fastWaiting, fastOver) {
		_ = c.Close()
	}
}
