package httpclient

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	pieceBytes = 32 << 10
	// A piece of a body has room around it for the framing of a chunk.
	sizeRoom, endRoom = len("8000\r\n"), len("\r\n")
	// continueTimeout is how long a body waits for 100 Continue, which not every backend sends.
	continueTimeout = time.Second
	// lastWriteTimeout is how long an upload may go on after its response has ended, as in net/http. A
	// backend may respond before it reads the body, and a response can overtake the goroutine's last step.
	lastWriteTimeout = 50 * time.Millisecond
)

var (
	errBodyLength = errors.New("the request's body does not have the stated length")
	errDeclined   = errors.New("the backend has responded without asking for the body")
)

type piece [sizeRoom + pieceBytes + endRoom]byte

var pieces = sync.Pool{New: func() any { return new(piece) }}

// upload writes a request on a goroutine of its own, so that the caller can read a response that
// arrives before the request has ended. The goroutine may outlive the round trip, but it does not write
// to a connection that has been reused.
//
// The head waits for the first piece of the body, to share its system call and its packet, but not
// beyond watchAfter.
type upload struct {
	conn    *conn
	body    io.ReadCloser // nil without one
	length  int64         // negative for chunks
	trailer http.Header
	trace   *httptrace.ClientTrace
	proceed chan bool // whether to send the body; nil without Expect: 100-continue

	mu   sync.Mutex   // held to write the head
	head *requestHead // nil once its write has begun

	begun atomic.Bool // the first write has begun
	done  chan struct{}
	// These are set before done is closed.
	end               time.Time
	readErr, writeErr error
}

func (c *conn) startUpload() {
	r, head := c.unsent, c.head
	u := &upload{conn: c, body: r.Body, length: head.length, trailer: r.Trailer, trace: c.trace, head: head, done: make(chan struct{})}
	if head.expects {
		u.proceed = make(chan bool, 1)
	}
	c.unsent, c.head, c.upload = nil, nil, u
	go u.run()
}

func (u *upload) run() {
	buf := pieces.Get().(*piece)
	defer pieces.Put(buf)
	atEOF := u.copy(buf)
	u.end = time.Now()
	close(u.done)
	switch {
	case u.readErr != nil: // the backend must not wait for the rest
		u.conn.socket.Close()
	case u.writeErr == nil && !atEOF:
		_, _ = u.body.Read(buf[:1]) // a body may report its end only after its last byte
	}
	if u.body != nil {
		u.body.Close()
	}
}

// copy writes the request, and reports whether it has read the body's end.
func (u *upload) copy(buf *piece) (atEOF bool) {
	if u.length == 0 {
		beforeLastWrite(u.trace)
		u.write(nil)
		return true
	}
	if u.proceed != nil && (!u.write(nil) || !u.awaitContinue()) {
		return false
	}
	for left := u.length; left != 0 && !atEOF; {
		data := buf[sizeRoom:][:min(uint64(left), pieceBytes)]
		n, err := u.body.Read(data)
		atEOF = err == io.EOF // only a bare EOF means that the body is complete
		out, last := data[:n], atEOF
		if u.length < 0 {
			out = u.chunk(buf, n, atEOF)
		} else {
			left -= int64(n)
			last = left == 0
		}
		switch {
		case err != nil && !atEOF:
			u.readErr = err
			return false
		case atEOF && !last:
			u.readErr = errBodyLength
			return false
		case last:
			beforeLastWrite(u.trace)
		case len(out) == 0:
			continue
		}
		if !u.write(out) {
			return false
		}
	}
	return atEOF
}

// chunk frames the n bytes of data in buf, and adds the end of the body if they are the last.
func (u *upload) chunk(buf *piece, n int, last bool) (out []byte) {
	if n > 0 {
		size := append(strconv.AppendInt(make([]byte, 0, sizeRoom), int64(n), 16), "\r\n"...)
		out = append(buf[sizeRoom-len(size):sizeRoom+n], "\r\n"...)
		copy(out, size)
	}
	if !last || n == 0 && u.dropFraming() {
		return out
	}
	end := bytes.NewBuffer(append(out, "0\r\n"...))
	_ = u.trailer.Write(end) // a buffer returns no error
	return append(end.Bytes(), "\r\n"...)
}

// dropFraming turns a request whose body is empty into one without a body, if that is still possible.
// Many servers refuse a GET with chunks, which an HTTP/2 client causes by ending its stream late.
func (u *upload) dropFraming() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.head != nil && len(u.trailer) == 0 && u.head.dropFraming()
}

// write sends p, after the head if that is still due. It reports whether it has succeeded.
func (u *upload) write(p []byte) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writeErr = u.writeLocked(p)
	return u.writeErr == nil
}

func (u *upload) writeLocked(p []byte) error {
	if head := u.head; head != nil {
		defer head.recycle()
		head.bytes = append(head.bytes, p...)
		u.head, p = nil, head.bytes
		u.begun.Store(true)
	}
	_, err := u.conn.stream.Write(p)
	return err
}

// hurry sends the head without waiting for the body any longer.
func (u *upload) hurry() {
	if !u.mu.TryLock() { // a write is under way
		return
	}
	defer u.mu.Unlock()
	switch {
	case u.head == nil:
	case len(u.head.bytes) <= requestBytesMax && u.conn.raw != nil:
		_ = u.writeLocked(nil) // after an error, the next write or read fails too
	default: // the write could block, and the caller must go on reading
		go func() {
			u.mu.Lock()
			defer u.mu.Unlock()
			if u.head != nil {
				_ = u.writeLocked(nil)
			}
		}()
	}
}

func (u *upload) awaitContinue() (send bool) {
	select {
	case send = <-u.proceed:
	case <-time.After(continueTimeout):
		send = true
	}
	if !send {
		u.writeErr = errDeclined
	}
	return send
}

// decide ends a wait for 100 Continue. Only the first call counts. u may be nil.
func (u *upload) decide(send bool) {
	if u != nil {
		select {
		case u.proceed <- send:
		default:
		}
	}
}

func (u *upload) ended() bool {
	select {
	case <-u.done:
		return true
	default:
		return false
	}
}

// endOrNow returns the earliest time from which the response's timeout can run.
func (u *upload) endOrNow() time.Time {
	if u.ended() {
		return u.end
	}
	return time.Now()
}

// bodyError returns the error of the request's body, if that has ended the upload. u may be nil.
func (u *upload) bodyError() error {
	if u == nil || !u.ended() {
		return nil
	}
	return u.readErr
}

// succeeded reports whether the entire request has been written. u may be nil.
func (u *upload) succeeded() bool {
	if u == nil {
		return true
	}
	if !u.ended() {
		select {
		case <-u.done:
		case <-time.After(lastWriteTimeout):
		}
	}
	return u.ended() && u.readErr == nil && u.writeErr == nil
}
