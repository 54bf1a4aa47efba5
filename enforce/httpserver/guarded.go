package httpserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This comment defines when a request ends, on any connection that a Server has accepted.
//
// A request normally ends when its response has been sent. It ends earlier only if
//
//  1. it cannot be completed: its head or body is malformed, too large or cut off, or
//     an upload stalls (proxy/inbound.go);
//  2. the client cannot receive the response: the connection is reset, a write fails or
//     stalls, or the client cancels in HTTP/2. Closing either half of an HTTP/2
//     connection cancels, because flow control needs both;
//  3. the backend fails, or does not begin its response in time (proxy/forward.go);
//  4. neither side of a stream sends for Limits.StreamIdle, if that is set (proxy/idle.go);
//  5. the Server is closed. Shutdown alone ends no request.
//
// Nothing that an HTTP/1 client sends, or stops sending, after a complete request ends that
// request. net/http cancels a request at any read error, including EOF, so guarded hides all input
// that follows a request until the response is complete. The fast path uses the same code.
// A tunnel passes EOF on to the backend.
//
// A client that has disconnected and one that has only closed its sending half both send a FIN.
// Only a write distinguishes them, because the former replies with a reset. Every response begins
// with the same byte, so that byte is sent early when the backend is slow. Once the response has
// begun, its next piece or a TCP keep-alive causes the reset. That takes over a minute if a
// language model sends nothing. So with Config.KeepsBodies or [DetectHangUp], a FIN followed by
// silentProbes probes without any response data counts as a disconnect.
const (
	// silentProbes is how many probes may pass without response data before a client's FIN counts as
	// a disconnect, where that rule applies. A client that has only half-closed loses such a response.
	silentProbes = 6

	probeAfter = time.Second // delay before the first check for a disconnected client; most responses begin sooner
	probeEvery = 250 * time.Millisecond
	// responsePrefix begins every response, so its bytes can be sent before the status is known.
	responsePrefix = "HTTP/1."

	// watchAfter is how long a connection that is reused or on the fast path waits before it starts
	// the background read that detects a disconnect. If the response is faster, the read is saved.
	watchAfter = 50 * time.Millisecond
	// The most input that is buffered after a complete request; the rest stays in the kernel's
	// buffer.
	aheadMax  = 4 << 10
	lingerMax = 500 * time.Millisecond
)

var errFraming = errors.New("the connection's framing is ambiguous")

// guarded is an HTTP/1 connection that gives net/http one request at a time, with its
// framing checked, until it is hijacked. In clear text it may turn out to be HTTP/2.
type guarded struct {
	net.Conn
	head         *head
	begin        time.Time // when the server was created
	leaving      <-chan struct{}
	draining     <-chan struct{}
	misframed    *atomic.Int64
	log          *slog.Logger
	finMeansGone bool // treat a client's FIN as a disconnect if the response then stays idle; see silentProbes

	// Used by one reader at a time.
	framing framing
	ahead   []byte // received, not yet checked
	timer   *time.Timer
	ended   bool // the client has closed its sending half

	complete       atomic.Bool // a complete request was passed to net/http, and its response is not finished
	surplus        atomic.Bool // the client may have sent more than was read
	reused         atomic.Bool // the connection has served a request before
	last           atomic.Bool // a response was sent with Connection: close
	muted          atomic.Bool // net/http's response to an incomplete request is not to be sent
	finEndsRequest atomic.Bool // like finMeansGone, for the current request only
	multiplexed    atomic.Bool // the connection has turned out to be HTTP/2
	hijacked       atomic.Bool
	closed         atomic.Bool
	pausing        atomic.Bool
	interrupted    atomic.Bool   // net/http is aborting its pending Read
	wake           chan struct{} // closed or interrupted may have changed

	// headBy is the deadline of a head that began to arrive on the fast path, or nil.
	headBy atomic.Pointer[time.Time]

	writing    sync.Mutex
	responding bool // the final (non-1xx) response has begun; guarded by writing
	probed     bool // probe has already sent a byte of the next write; guarded by writing
	sentEarly  int  // the bytes of the next write that have been sent; guarded by writing
	silent     int  // probes since the last write; guarded by writing
}

// Read passes the client's bytes to net/http after checking their framing. After a framing error it
// returns the valid bytes before the error, and then always errFraming, to which net/http responds
// with 400.
func (c *guarded) Read(p []byte) (int, error) {
	switch {
	case len(p) == 0 || c.hijacked.Load() || c.framing.state == opaque:
		return c.next(p)
	case c.complete.Load():
		return 0, c.watchClient(p)
	case c.last.Load() && c.framing.between():
		return 0, io.EOF
	}
	for c.framing.problem == "" {
		n, err := c.next(p)
		if n = c.pass(p[:n]); n > 0 {
			return n, nil // drop err for now; the next read returns it again
		}
		if err != nil {
			if c.framing.inHead() && errors.Is(err, os.ErrDeadlineExceeded) {
				c.muted.Store(true)
			}
			return 0, err
		}
	}
	return 0, errFraming
}

// next reads from c.ahead, or else from the client.
func (c *guarded) next(p []byte) (int, error) {
	if len(c.ahead) == 0 {
		c.ahead = nil
		return c.Conn.Read(p)
	}
	n := copy(p, c.ahead)
	c.ahead = c.ahead[n:]
	return n, nil
}

// pass moves the bytes of the current request to the front of p and returns their number. It saves
// any bytes after that request in c.ahead.
func (c *guarded) pass(p []byte) int {
	if len(p) == 0 {
		return 0
	}
	if blank := c.framing.skip(p); blank > 0 {
		p = p[:copy(p, p[blank:])]
	}
	n := c.framing.check(p)
	if c.framing.state == atField { // the head is still incomplete
		c.head.grow(fieldWeight * bytes.Count(p[:n], []byte{'\n'}))
	}
	switch {
	case c.framing.problem != "":
		c.misframed.Add(1)
		c.log.Debug("connection refused for its framing", "peer", c.RemoteAddr().String(), "fault", c.framing.problem)
	case n > 0 && c.framing.between():
		if n < len(p) {
			c.ahead = slices.Concat(p[n:], c.ahead)
		}
		c.complete.Store(true)
	}
	if c.framing.state == opaque {
		c.multiplexed.Store(true)
		startBatching(c.Conn)
	}
	c.surplus.Store(c.framing.state != opaque && (len(c.ahead) > 0 || !c.framing.between()))
	return n
}

// watchClient implements the background read by which net/http detects a disconnect during a
// response. It returns when the client is gone, or when net/http interrupts it.
func (c *guarded) watchClient(buf []byte) error {
	if c.reused.Load() {
		if err := c.pause(watchAfter); err != nil {
			return err
		}
	}
	return c.awaitDisconnect(buf)
}

// awaitDisconnect saves further input in c.ahead, until the client is gone or the read is interrupted.
func (c *guarded) awaitDisconnect(buf []byte) error {
	for len(c.ahead) < aheadMax {
		n, err := c.Conn.Read(buf)
		if n > 0 {
			c.surplus.Store(true)
			c.ahead = slices.Grow(append(c.ahead, buf[:n]...), 512)
			buf = c.ahead[len(c.ahead):cap(c.ahead)] // net/http's buffer holds only one byte
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			c.ended = true
			break
		}
		if err != nil {
			return err
		}
	}
	return c.AwaitReset()
}

// pause waits for d. Like a read, it returns early with an error if the connection is closed or
// interrupted.
func (c *guarded) pause(d time.Duration) error {
	if c.timer == nil {
		c.timer = time.NewTimer(d)
	}
	c.timer.Reset(d)
	c.pausing.Store(true)
	for over := false; !over && !c.closed.Load() && !c.interrupted.Load(); {
		select {
		case <-c.wake:
		case <-c.timer.C:
			over = true
		}
	}
	// Clear c.pausing before the checks below. A concurrent interruption is then never missed:
	// either those checks see it, or it finds c.pausing clear and sets the socket's deadline.
	c.pausing.Store(false)
	switch {
	case c.closed.Load():
		return net.ErrClosed
	case c.interrupted.Load():
		return os.ErrDeadlineExceeded
	}
	return nil
}

// AwaitReset blocks until the client has disconnected. It is for a client from which nothing more
// can be read, so it detects the disconnect by periodic writes, which fail after a TCP reset.
func (c *guarded) AwaitReset() error {
	for wait := probeAfter; ; wait = probeEvery {
		if err := c.pause(wait); err != nil {
			return err
		}
		if err := c.probe(); err != nil {
			return err
		}
	}
}

// probe returns an error if the client is known to be gone.
func (c *guarded) probe() (err error) {
	if !c.writing.TryLock() {
		return nil // the write in progress will detect a reset
	}
	defer c.writing.Unlock()
	c.silent++
	finIsDisconnect := c.finMeansGone || c.finEndsRequest.Load() // see silentProbes
	responseIsIdle := c.responding && c.silent > silentProbes
	if finIsDisconnect && responseIsIdle && !c.hijacked.Load() && c.ended {
		return io.EOF
	}
	if c.responding || c.probed || c.hijacked.Load() {
		_, err = c.socket().Write(nil) // sends nothing, but fails after a reset
		return err
	}
	c.probed = true
	return c.sendEarlyLocked()
}

// sendEarlyLocked sends the next byte of responsePrefix.
func (c *guarded) sendEarlyLocked() error {
	_, err := c.Conn.Write([]byte{responsePrefix[c.sentEarly]})
	c.sentEarly++
	return err
}

// socket is the connection below TLS.
func (c *guarded) socket() net.Conn {
	if t, ok := c.Conn.(*tls.Conn); ok {
		return t.NetConn()
	}
	return c.Conn
}

func (c *guarded) Write(p []byte) (int, error) {
	// After a header timeout in the middle of a line, net/http parses the partial line and responds
	// with 400. No client retries a 400, although the delay may have been this process's fault. So
	// suppress the response and let the connection close, as after any other header timeout.
	if c.muted.Load() {
		return 0, os.ErrDeadlineExceeded
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	text := p
	c.silent = 0
	if !c.responding && !interim(p) {
		c.responding, text = true, c.opening(p)
	}
	sent := 0
	if len(p) > 0 {
		c.probed = false
		sent = min(c.sentEarly, len(text))
		c.sentEarly -= sent
	}
	n, err := c.Conn.Write(text[sent:])
	return max(0, sent+n-(len(text)-len(p))), err
}

// opening returns the bytes to send for the start of a final response. During shutdown it inserts
// Connection: close.
func (c *guarded) opening(p []byte) []byte {
	select {
	case <-c.leaving:
		if text := withClose(p); text != nil && !c.hijacked.Load() {
			c.last.Store(true)
			return text
		}
	default:
	}
	return p
}

// interim reports whether p is a complete 1xx response, which another response head will follow.
func interim(p []byte) bool {
	return bytes.HasPrefix(p, []byte("HTTP/1.1 1")) && bytes.HasSuffix(p, []byte("\r\n\r\n"))
}

// responseDone marks the end of a response, so that net/http can read the next request.
func (c *guarded) responseDone() {
	if !c.complete.Swap(false) {
		return // no HTTP/1 response was in progress; return early, because HTTP/2's serve loop must not block on the write lock
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	c.responding = false
	c.finEndsRequest.Store(false)
	c.reused.Store(true)
}

// SetReadDeadline implements net.Conn. net/http interrupts a pending read by setting a deadline far
// in the past, so such a deadline also wakes pause.
func (c *guarded) SetReadDeadline(t time.Time) error {
	switch by := c.headBy.Load(); {
	case by == nil:
	case t.IsZero(): // net/http has read the head
		c.headBy.Store(nil)
	case t.After(*by):
		t = *by
	}
	past := !t.IsZero() && t.Before(c.begin)
	c.interrupted.Store(past)
	if past && c.pausing.Load() {
		c.signal()
		return nil
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *guarded) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// CloseWrite half-closes the connection. net/http does that only if it leaves input unread, and then waits before
// it calls Close. So the connection lingers during that wait, and not after it.
func (c *guarded) CloseWrite() error {
	if c.hijacked.Load() {
		return CloseWrite(c.Conn)
	}
	c.surplus.Store(true)
	return c.Close()
}

func (c *guarded) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	c.signal()
	// On a reused connection, watchClient may not yet have checked for extra input.
	unread := c.surplus.Load() || c.reused.Load() && c.complete.Load()
	if unread && !c.hijacked.Load() {
		go c.linger()
		return nil
	}
	return c.Conn.Close()
}

// linger drains the client's remaining input, and then closes. Closing a socket with unread bytes
// resets it, and the client loses the end of its response (RFC 9112, 9.6).
func (c *guarded) linger() {
	socket := c.socket()
	defer socket.Close()
	if CloseWrite(c.Conn) == nil && socket.SetReadDeadline(time.Now().Add(lingerMax)) == nil {
		_, _ = io.Copy(io.Discard, socket) // EOF, a timeout and an error all mean that the socket can be closed
	}
}

// guardedTLS is a guarded connection that also exposes its TLS state to net/http.
type guardedTLS struct {
	*guarded
	tls *tls.Conn
}

// ConnectionState provides the value that net/http stores in Request.TLS.
func (c *guardedTLS) ConnectionState() tls.ConnectionState { return c.tls.ConnectionState() }

// follow is the http.Server's ConnState hook. It passes state changes on to the connection's
// wrappers.
func follow(c net.Conn, state http.ConnState) {
	headOf(c).await(state == http.StateNew || state == http.StateIdle)
	if g, ok := c.(interface{ follow(http.ConnState) }); ok { // HTTP/2 connections over TLS and adopted ones are not wrapped
		g.follow(state)
	}
}

func (c *guarded) follow(state http.ConnState) {
	switch state {
	case http.StateIdle:
		c.responseDone()
	case http.StateHijacked:
		c.hijacked.Store(true)
	}
}

type connKey struct{}

// connContext is the http.Server's ConnContext hook.
func connContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// DetectHangUp cancels a request within seconds if its HTTP/1 client closes the connection while the
// response is idle. The price is that a half-closed client loses such a response; see silentProbes.
// It does nothing if the request is not from a Server.
func DetectHangUp(request context.Context) {
	if c, ok := request.Value(connKey{}).(interface{ detectHangUp() }); ok {
		c.detectHangUp()
	}
}

func (c *guarded) detectHangUp() { c.finEndsRequest.Store(true) }

// Hijacked is what a handler gets if it takes over a connection of a Server.
type Hijacked interface {
	// Draining is closed when the connection should end, because it will soon be cut.
	Draining() <-chan struct{}
	// AwaitReset returns when a client that has stopped sending is gone, or the connection
	// is closed.
	AwaitReset() error
}

var _ Hijacked = (*guarded)(nil)

func (c *guarded) Draining() <-chan struct{} { return c.draining }
