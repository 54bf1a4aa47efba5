package proxy

import (
	"cmp"
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
)

// inbound wraps a client's request body while it is forwarded to the backend. The transport may read
// the body on a separate goroutine, which may outlive the handler.
type inbound struct {
	src     io.ReadCloser // nil without a body
	control *http.ResponseController
	stall   time.Duration // 0 means no limit
	idle    *idleTimer
	limit   int64 // the maximum body size in bytes
	read    atomic.Int64
	started atomic.Bool
	aborted atomic.Bool // the proxy interrupted the wait for the client
	bad     atomic.Pointer[Problem]

	reading sync.Mutex // held while src is read

	mu      sync.Mutex // guards ended, and deadlines after the handler's return
	ended   bool
	whole   bool // the entire body was read
	stream  bool // the body is a bidirectional stream, not an upload, so the client may be idle
	http2   bool
	sized   bool      // the body's length is known
	arrived bool      // the server has the entire body in memory
	renewal time.Time // when to extend the deadline; HTTP/1 only
	// For HTTP/2: stalled runs expire, and waiting is set during a read.
	stalled *time.Timer
	waiting bool

	from, to http.Header // trailers: the client's, and those passed on
}

// Errors in a client's request body.
var (
	errTooLarge  = &Problem{Status: http.StatusRequestEntityTooLarge, Detail: "the body is too large", Last: true}
	errBodyStall = &Problem{Status: http.StatusRequestTimeout, Detail: "timed out waiting for the request body", Last: true}
	errBadBody   = &Problem{Status: http.StatusBadRequest, Detail: "the body is malformed or was cut off", Last: true}
)

func (b *inbound) init(w http.ResponseWriter, r *http.Request, cfg *Config, idle *idleTimer) {
	b.src = r.Body
	b.http2 = r.ProtoMajor >= 2
	b.sized = r.ContentLength >= 0
	if b.arrived = httpserver.OnFastPath(w); !b.arrived {
		b.stall = cfg.BodyStall
	}
	b.limit = cmp.Or(cfg.BodyBytes, math.MaxInt64)
	b.idle = idle
	if b.stream = IsCall(r); b.stream {
		b.idle.start()
	}
	b.control = http.NewResponseController(w)
	// A response may begin before the request body ends, and must not wait for it.
	_ = b.control.EnableFullDuplex() // HTTP/2 is always full duplex
}

// IsCall reports whether a request is a gRPC or Connect call that may stream. In such a call, both
// sides may be idle before the response has begun.
func IsCall(r *http.Request) bool {
	if r.ProtoMajor < 2 || r.ContentLength >= 0 {
		return false
	}
	kind := r.Header.Get("Content-Type")
	return strings.HasPrefix(kind, "application/grpc") || strings.HasPrefix(kind, "application/connect+")
}

// beginResponse must be called before the response head is written. From then on, an unfinished
// body of unknown length is treated as one half of a bidirectional stream.
func (b *inbound) beginResponse(w http.ResponseWriter) {
	if b.src == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.whole {
		return
	}
	if !b.http2 {
		// net/http closes a full-duplex HTTP/1 connection if the handler returns before the request
		// body ends. Announce that, or the client would send its next request on this connection
		// and lose it.
		w.Header()["Connection"] = []string{"close"}
	}
	if !b.sized && !b.stream {
		b.stream = true
		_ = b.control.SetReadDeadline(time.Time{})
	}
}

// Arrived implements httpclient.ArrivedBody.
func (b *inbound) Arrived() bool { return b.arrived }

// begun reports whether Read has been called.
func (b *inbound) begun() bool { return b.started.Load() }

func (b *inbound) failure() *Problem { return b.bad.Load() }

func (b *inbound) Read(p []byte) (int, error) {
	b.started.Store(true)
	b.reading.Lock()
	defer b.reading.Unlock()
	if b.over() || b.aborted.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	if failure := b.failure(); failure != nil {
		return 0, failure
	}
	b.deadline(true)
	n, err := b.src.Read(p)
	if b.http2 {
		b.deadline(false)
	}
	b.idle.touch()
	if b.read.Add(int64(n)) > b.limit {
		return 0, b.fail(errTooLarge)
	}
	if err == nil {
		return n, nil
	}
	switch {
	case err == io.EOF:
		b.deadline(false)
		b.finish()
		b.mu.Lock()
		b.whole = true
		b.mu.Unlock()
		return n, err
	case b.aborted.Load() && (b.http2 || errors.Is(err, os.ErrDeadlineExceeded)):
		return n, err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, b.fail(errBodyStall)
	case errors.Is(err, http.ErrBodyReadAfterClose):
		return n, err
	}
	return n, b.fail(errBadBody)
}

// Close unblocks a pending read of an HTTP/2 request body, because the transport would otherwise
// wait for that read. If reading has not begun, the body stays open for another attempt. For
// HTTP/1, Close does nothing, because closing would drain the body.
func (b *inbound) Close() error {
	if !b.http2 {
		return nil
	}
	b.aborted.Store(true) // set before checking begun, so that a concurrent first Read sees it
	if !b.begun() {
		return nil
	}
	return b.src.Close()
}

// release interrupts a pending read of an HTTP/1 client's body, which Close cannot do. Call it once
// the response from an HTTP/2 backend has ended.
func (b *inbound) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.src != nil && !b.http2 && !b.whole && !b.ended {
		b.ended = true
		b.aborted.Store(true)
		_ = b.control.SetReadDeadline(longAgo())
	}
}

// end is called when the handler returns, and forbids further reads and deadline changes. net/http
// then drains the unread rest of the body. end sets a deadline for that drain, or prevents the
// drain if the body was invalid, too large or too slow. It does not close the body, because Close
// would block to drain it and so delay an early response.
func (b *inbound) end() {
	if b.src == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
	switch {
	case b.whole:
	case b.failure() != nil:
		_ = b.control.SetReadDeadline(longAgo())
	case b.stall > 0:
		_ = b.control.SetReadDeadline(time.Now().Add(b.stall))
	}
}

func (b *inbound) over() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ended
}

func longAgo() time.Time { return time.Unix(1, 0) }

// awaitRead interrupts a pending read of the body and waits for it to return, so that the read's
// error is recorded. This is needed because a broken connection cancels the request's context
// before the read returns.
func (b *inbound) awaitRead() {
	if !b.begun() {
		return
	}
	if !b.reading.TryLock() {
		b.aborted.Store(true)
		_ = b.control.SetReadDeadline(longAgo())
		b.reading.Lock()
	}
	b.reading.Unlock()
}

// interrupt aborts the upload with the error why. It is called from another goroutine while the
// handler is reading the body.
func (b *inbound) interrupt(why *Problem) {
	_ = b.fail(why)
	_ = b.control.SetReadDeadline(longAgo())
}

func (b *inbound) fail(f *Problem) error {
	b.bad.CompareAndSwap(nil, f)
	return f
}

// deadline sets or clears the body's read deadline. For HTTP/1, the deadline is 1.5 times the stall
// limit, and is extended only after a third of that time has passed, so that a busy upload rarely
// sets a timer. For HTTP/2, a timer runs during each read. A deadline that expired between reads
// would end the stream, and each change of one wakes the connection's goroutine.
func (b *inbound) deadline(on bool) {
	if b.stall <= 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.http2:
		b.timeReadLocked(on)
	case b.ended, b.stream:
	case !on:
		b.renewal = time.Time{}
		_ = b.control.SetReadDeadline(time.Time{})
	default:
		if now := time.Now(); now.After(b.renewal) {
			b.renewal = now.Add(b.stall / 2)
			_ = b.control.SetReadDeadline(now.Add(b.stall + b.stall/2))
		}
	}
}

func (b *inbound) timeReadLocked(on bool) {
	b.waiting = on
	switch {
	case on && b.stalled == nil:
		b.stalled = time.AfterFunc(b.stall, b.expire)
	case on:
		b.stalled.Reset(b.stall)
	case b.stalled != nil:
		b.stalled.Stop()
	}
}

// expire ends a read of an HTTP/2 client's body that has stalled.
func (b *inbound) expire() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting && !b.ended && !b.stream {
		_ = b.control.SetReadDeadline(longAgo())
	}
}

// trailers returns the map of request trailers to forward. It includes only trailers that the
// client announced and that a backend cannot mistake for a header that the rules read (RFC 9110,
// 6.5.1). finish fills in their values at the end of the body.
func (b *inbound) trailers(cfg *Config, announced http.Header) http.Header {
	b.from, b.to = announced, make(http.Header, len(announced))
	for name := range announced {
		if trailing(name) && !slices.Contains(cfg.RuleHeaders, name) && !cfg.isUnderscoreAlias(name) {
			b.to[name] = nil
		}
	}
	if len(b.to) == 0 {
		return nil
	}
	return b.to
}

// finish copies the client's trailer values into the outgoing request. It must run on the goroutine
// that will send them.
func (b *inbound) finish() {
	for name := range b.to {
		b.to[name] = b.from[name]
	}
}
