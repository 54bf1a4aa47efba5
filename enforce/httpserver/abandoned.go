package httpserver

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

// This file finds out at once whether a client has given up on a request, which the watch in
// guarded.go notices only after a second. A FIN alone does not prove it, because the client may have
// closed only its sending half. A reset in reply to the response, or to its first byte, does.
//
// During a response, the proxy may notice a closed HTTP/1 connection only at its next write. A listener
// for language models, or with auth, wait or per-backend budgets, notices within a few seconds. It also
// disconnects a client that has closed only its sending half, if the response pauses for about 2 s.

const (
	// resetWait is how long a client that has sent a FIN gets to reply with a reset.
	resetWait = 500 * time.Millisecond
	// backlogWait bounds how long HTTP/2's reader gets to reach a cancellation that follows the request
	// in the socket's buffer.
	backlogWait = 500 * time.Millisecond
	// cancelWait takes its place for other servers, whose progress cannot be observed.
	// It also covers a reader that has just received its input.
	cancelWait = 5 * time.Millisecond
)

// Abandoned reports whether the client of a request is gone. Call it before responding. It may wait,
// unless the client uses HTTP/1 at a Server's own port and is still connected.
func Abandoned(request context.Context) bool {
	canceled := func() bool { return errors.Is(request.Err(), context.Canceled) } // a deadline is this process's own
	if c := http1Of(request); c != nil {
		return canceled() || c.hungUp() && c.awaitWriteError() != nil
	}
	switch c, _ := request.Value(connKey{}).(net.Conn); {
	case connOf(c) == nil:
	case !isAdoptedHTTP1(c):
		connOf(c).awaitReader(request)
	case socket.HungUp(connOf(c).raw()):
		return true
	}
	if done := request.Done(); done != nil {
		select {
		case <-done:
		case <-time.After(cancelWait):
		}
	}
	return canceled()
}

// Send sends a complete response on the fast path now, instead of when the handler returns. Whatever
// delays the process after Send cannot delay the response.
func Send(w http.ResponseWriter) {
	if w, ok := w.(*fastResponse); ok {
		w.returned = true
		w.Flush()
	}
}

// Undelivered is Abandoned for a handler that has written its response and called [Send]. It is
// false for a client that has read the response and then closed the connection.
func Undelivered(request context.Context, w http.ResponseWriter) bool {
	fast, ok := w.(*fastResponse)
	if !ok {
		return Abandoned(request) // net/http still has the response in its buffer
	}
	return fast.wire.Flush() != nil || fast.conn.client.rejectedWrite()
}

// SendLine sends a line of a streamed response, and appends the line feed. If late returns true, it
// reports whether the client was gone before the line was complete. A client that leaves after it has
// read the line does not count, however long this process is paused in between.
func SendLine(request context.Context, w http.ResponseWriter, line []byte, late func() bool) (undelivered bool) {
	c := http1Of(request)
	if c == nil && late() && Abandoned(request) {
		return true
	}
	response := http.NewResponseController(w)
	_, _ = w.Write(line) // the last Flush repeats any error
	if len(line) >= bodyBuffer {
		// A long line takes several system calls. The line feed must be in the last one, because a reset
		// shows only that this one came too late.
		_ = response.Flush()
	}
	_, _ = w.Write([]byte{'\n'})
	err := response.Flush()
	if !late() {
		return false
	}
	return err != nil || c != nil && c.rejectedWrite() // a write can succeed although the client has closed the connection
}

// rejectedWrite reports whether the client had closed the connection before the last write, which succeeded.
func (c *guarded) rejectedWrite() bool {
	// On a Unix socket, the write itself fails. On TCP, EPIPE means that the FIN preceded the reset.
	// Some clients close with a bare reset after they have read the response, which gives ECONNRESET.
	_, isTCP := c.LocalAddr().(*net.TCPAddr)
	return isTCP && c.hungUp() && errors.Is(c.awaitWriteError(), syscall.EPIPE)
}

// http1Of returns the connection of a request, or nil unless it is an HTTP/1 request at a Server's own port.
func http1Of(request context.Context) *guarded {
	if c, ok := request.Value(connKey{}).(interface{ http1() *guarded }); ok {
		return c.http1()
	}
	return nil
}

func (c *guarded) http1() *guarded {
	if c.multiplexed.Load() {
		return nil
	}
	return c
}

// awaitWriteError probes the client for up to resetWait.
func (c *guarded) awaitWriteError() error {
	for wait := time.Millisecond; ; wait *= 2 {
		if err := c.probe(); err != nil || wait > resetWait {
			return err
		}
		time.Sleep(wait)
	}
}

// awaitReader returns when HTTP/2's reader has processed all frames that have arrived, which includes
// any cancellation of the request. The reader has done so when it waits for more input. A paused
// reader is not awaited. The checks become rarer, because an overloaded node makes them for every request.
func (c *conn) awaitReader(request context.Context) {
	for began, wait := time.Now(), time.Millisecond; request.Err() == nil && time.Since(began) < backlogWait; wait *= 2 {
		if c.pauser.Load().isPaused() || c.reading.Load() && !socket.Readable(c.raw()) {
			return
		}
		time.Sleep(wait)
	}
}

// raw returns the socket as it was accepted.
func (c *conn) raw() net.Conn {
	if r, ok := c.Conn.(*relayed); ok {
		return r.Conn
	}
	return c.Conn
}

// connOf returns the conn below a connection's wrappers, or nil.
func connOf(c net.Conn) (below *conn) {
	if h := headOf(c); h != nil {
		below, _ = h.conn.(*conn)
	}
	return below
}

func (c *guarded) hungUp() bool { return connOf(c) != nil && socket.HungUp(connOf(c).raw()) }
