package httpserver

import (
	"bufio"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// The sizes of net/http's buffers. With the same sizes, the same responses get a Content-Length, and
// a client has received the same part of a response that pauses or is aborted.
const bodyBuffer, wireBuffer = 2 << 10, 4 << 10

// fastResponse is the http.ResponseWriter of the fast path. It sends the same bytes as net/http's,
// within the limits that [FastHandler] states. It belongs to one connection, so that a stray write
// cannot reach another client.
//
// A body passes through two buffers. The head is completed when the first one is flushed: if the
// handler has returned by then, the body's length is known, and otherwise the body is sent in chunks.
type fastResponse struct {
	*responseBuffers // nil between requests
	conn             *fastConn

	toHEAD    bool  // the request's method is HEAD
	http10    bool  // implies last
	last      bool  // the connection is to be closed
	status    int   // 0 until the final status is set
	length    int64 // the Content-Length, or -1
	written   int64
	implied   impliedFields
	trailers  []string // the names that the head announces
	committed bool     // the head is complete
	chunked   bool
	returned  bool // the handler has returned
	released  bool // see Release
}

// responseBuffers is the memory that a connection needs only while it responds.
type responseBuffers struct {
	header     http.Header
	fields     []responseField
	head       []byte
	body, wire *bufio.Writer
	date       []byte
	second     int64 // the Unix time that date represents
}

var responsePool = sync.Pool{New: func() any {
	return &responseBuffers{header: http.Header{}, body: bufio.NewWriterSize(nil, bodyBuffer), wire: bufio.NewWriterSize(nil, wireBuffer)}
}}

func (w *fastResponse) begin(c *fastConn, r *http.Request) {
	*w = fastResponse{responseBuffers: responsePool.Get().(*responseBuffers), conn: c, length: -1}
	w.toHEAD = r.Method == http.MethodHead
	w.http10 = r.ProtoMinor == 0
	w.last = r.Close
	w.body.Reset(bodyFramer{w})
	w.wire.Reset(c)
}

func (w *fastResponse) Header() http.Header { return w.header }

func (w *fastResponse) WriteHeader(status int) {
	switch {
	case w.status != 0:
	case status < 100 || status > 999:
		panic(fmt.Sprintf("invalid WriteHeader code %v", status))
	case status < http.StatusOK && status != http.StatusSwitchingProtocols:
		w.sendInterim(status)
	default:
		w.status = status
		w.startHead()
	}
}

// AppendHead appends the head that WriteHeader has rendered, for a later RepeatHead. It appends
// nothing unless the head lacks only its Date, and keeps the connection open.
func (w *fastResponse) AppendHead(dst []byte) []byte {
	if w.implied != (impliedFields{date: true}) || w.length < 0 || w.committed || w.last {
		return dst
	}
	return append(dst, w.head...)
}

// RepeatHead has the effect of setting the headers of an earlier response and calling WriteHeader.
// status and length are those that the head states. It does nothing and returns false if the head
// is empty, or does not suit this response.
func (w *fastResponse) RepeatHead(head []byte, status, length int) bool {
	if len(head) == 0 || w.status != 0 || w.last || len(w.header) > 0 {
		return false
	}
	w.head = append(w.head[:0], head...)
	w.status = status
	w.length = int64(length)
	w.implied = impliedFields{date: true}
	return true
}

func (w *fastResponse) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if len(p) == 0 {
		return 0, nil
	}
	if !w.mayHaveBody() {
		return 0, http.ErrBodyNotAllowed
	}
	if w.written += int64(len(p)); w.length >= 0 && w.written > w.length {
		return 0, http.ErrContentLength
	}
	return w.body.Write(p)
}

func (w *fastResponse) mayHaveBody() bool {
	return w.status >= http.StatusOK && w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

// FlushError implements Flush for an http.ResponseController.
func (w *fastResponse) FlushError() error {
	w.flushBody()
	return w.wire.Flush()
}

func (w *fastResponse) Flush() { _ = w.FlushError() }

// flushBody moves the head and the body so far to w.wire, which keeps any error for its next Flush.
func (w *fastResponse) flushBody() {
	w.WriteHeader(http.StatusOK)
	_ = w.body.Flush()
	w.commitHead(nil)
}

// SetReadDeadline and EnableFullDuplex have nothing to do, because the request's body has arrived.
func (*fastResponse) SetReadDeadline(time.Time) error { return nil }
func (*fastResponse) EnableFullDuplex() error         { return nil }

// finish sends the rest of the response, and reports whether another may follow it.
func (w *fastResponse) finish() (more bool) {
	w.returned = true
	w.flushBody()
	if w.chunked {
		_, _ = w.wire.WriteString("0\r\n")
		_ = w.trailer().Write(w.wire)
		_, _ = w.wire.WriteString("\r\n")
	}
	err := w.wire.Flush()
	w.recycle()
	truncated := !w.toHEAD && w.mayHaveBody() && w.length >= 0 && w.written != w.length
	return err == nil && !truncated && !w.last
}

func (w *fastResponse) recycle() {
	b := w.responseBuffers
	w.responseBuffers = nil
	if cap(b.head) > fastRequestMax || len(b.header) > fastFieldsMax {
		return // one large head must not make later responses expensive
	}
	clear(b.header)
	b.body.Reset(nil)
	b.wire.Reset(nil)
	responsePool.Put(b)
}

// bodyFramer moves a piece of the body from the first buffer to the second.
type bodyFramer struct{ w *fastResponse }

func (f bodyFramer) Write(p []byte) (int, error) {
	w := f.w
	w.commitHead(p)
	switch {
	case w.toHEAD:
		return len(p), nil
	case !w.chunked:
		return w.wire.Write(p)
	}
	_, _ = w.wire.Write(append(strconv.AppendInt(w.wire.AvailableBuffer(), int64(len(p)), 16), "\r\n"...))
	n, _ := w.wire.Write(p)
	_, err := w.wire.WriteString("\r\n") // a bufio.Writer repeats its first error
	return n, err
}
