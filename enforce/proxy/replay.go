package proxy

import (
	"io"
	"net/http"
	"strings"
	"sync"
)

const (
	// replayMax bounds the buffer that holds a streamed request body for a resend. The start of the
	// body is enough, because an HTTP/2 backend does not extend the flow control window of a stream
	// that it will not process. That initial window is 64 KiB in nginx, and 1 MiB in Go.
	replayMax = 2 << 20
	// replayFirst is the initial buffer size for a body of unknown length, and replayPiece the
	// maximum that is read ahead of the transport.
	replayFirst, replayPiece = 1 << 10, 32 << 10
)

// unprocessed returns a positive value if err means that the backend has not processed the request
// and never will (RFC 9113, 8.7), and otherwise 0. The value is the cost of one resend, which
// counts against resendsMax.
//
// The errors are matched by text, because net/http exports none of them. Setting Request.GetBody
// would make net/http resend by itself, but it would pause for seconds, and would also resend after
// a PROTOCOL_ERROR, when the request may have been processed.
func unprocessed(err error) int {
	if err == nil {
		return 0
	}
	text := strings.TrimPrefix(err.Error(), "http2: Transport: cannot retry err [")
	switch {
	case strings.HasPrefix(text, "http2: Transport received Server's graceful shutdown GOAWAY"),
		// The connection had ended before the stream began.
		text == "net/http: cannot rewind body after connection loss", text == "http2: client conn not usable":
		return 1
	case strings.HasPrefix(text, "stream error: ") && strings.Contains(text, "; REFUSED_STREAM"):
		return refusalCost
	}
	return 0
}

// enableReplay records the request body as it is streamed, so that it can be sent again.
func (o *outbound) enableReplay() {
	if o.replay != nil || o.buffered != nil || o.out.Body == nil {
		return
	}
	// Skip HTTP/2 bodies with trailers: a read that outlives its attempt would fill in the trailers
	// while the next attempt reads them.
	if o.body.http2 && o.out.Trailer != nil {
		return
	}
	o.replay = &replayBuffer{src: o.out.Body, size: o.out.ContentLength, async: o.body.http2, pool: &o.proxy.bodies, keeping: true}
	o.replay.changed.L = &o.replay.mu
	o.out.Body = o.replay.rewind()
}

// rewind prepares the body for another attempt, and reports whether that is possible.
func (o *outbound) rewind() bool {
	if o.buffered != nil {
		there := o.proxy.bodies.pin(o.buffered.last)
		if there {
			o.buffered.copyTo(o)
		}
		return there
	}
	if o.replay != nil {
		body := o.replay.rewind()
		if body != nil {
			o.out.Body = body
		}
		return body != nil
	}
	if o.body.begun() {
		return false
	}
	o.body.aborted.Store(false) // the failed attempt closed the body without reading it
	return true
}

// replayBuffer wraps a streamed request body and keeps the bytes read so far, until the response
// begins or memory runs out.
type replayBuffer struct {
	src  io.ReadCloser
	size int64 // negative if unknown
	// async makes the buffer read src on a separate goroutine, so that a failed attempt can end
	// while a read is pending. The only other way to end that read is to close the HTTP/2 client's
	// body, which would lose the rest of the body.
	async bool
	pool  *bodyPool

	mu      sync.Mutex // guards the following fields, and those of each replayReader
	changed sync.Cond
	keeping bool
	data    []byte // the start of the body; its capacity is borrowed from pool
	err     error  // the read error that followed data
	filling bool   // a read from src into data's spare capacity is in progress
	current *replayReader
}

// replayReader reads a replayBuffer for one attempt.
type replayReader struct {
	*replayBuffer
	at            int
	begun, closed bool
}

// rewind returns a new reader from the start of the body, or nil if the start is not buffered. It
// invalidates earlier readers.
func (k *replayBuffer) rewind() io.ReadCloser {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.keeping {
		return nil
	}
	k.current = &replayReader{replayBuffer: k}
	k.changed.Broadcast()
	return k.current
}

// settle stops buffering, because there will be no further attempt. k may be nil.
func (k *replayBuffer) settle() {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keeping = false
	if k.current.at == len(k.data) && !k.filling {
		k.dropLocked()
	}
}

// end releases the buffer and interrupts any pending read from the client. k may be nil.
func (k *replayBuffer) end() {
	if k == nil {
		return
	}
	k.mu.Lock()
	k.keeping, k.current.closed = false, true
	k.dropLocked()
	k.changed.Broadcast()
	k.mu.Unlock()
	_ = k.src.Close()
}

func (k *replayBuffer) dropLocked() {
	k.pool.giveBack(int64(cap(k.data)))
	k.keeping = false
	k.data = nil
	k.current.at = 0
}

// growLocked ensures that the buffer has spare capacity for a read, and reports whether the memory
// limits allow that.
func (k *replayBuffer) growLocked() bool {
	have := cap(k.data)
	if len(k.data) < have {
		return true
	}
	want := max(2*have, replayFirst)
	if k.size >= int64(have) {
		want = int(min(k.size+1, int64(max(want, replayPiece)))) // one extra byte, for the read that detects EOF
	}
	if want = min(want, replayMax); want == have {
		return false
	}
	if !k.pool.borrow(int64(want - have)) {
		return false
	}
	k.data = append(make([]byte, 0, want), k.data...)
	return true
}

// fill reads from src into the given spare capacity of k.data.
func (k *replayBuffer) fill(buf []byte) {
	n, err := k.src.Read(buf)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.data != nil { // data is nil if the exchange has ended
		k.data = k.data[:len(k.data)+n]
	}
	k.err, k.filling = err, false
	k.changed.Broadcast()
}

func (c *replayReader) Read(p []byte) (int, error) {
	if n, direct, err := c.readBuffered(p); !direct {
		return n, err
	}
	return c.src.Read(p)
}

// readBuffered reads through the buffer. direct is true if buffering has stopped, and the caller
// must read from src instead.
func (c *replayReader) readBuffered(p []byte) (n int, direct bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.begun = true; ; {
		switch {
		case c.closed || c != c.current:
			return 0, false, http.ErrBodyReadAfterClose
		case c.at < len(c.data):
			n = copy(p, c.data[c.at:])
			if c.at += n; c.at == len(c.data) {
				err = c.err
				if !c.keeping && !c.filling {
					c.dropLocked()
				}
			}
			return n, false, err
		case c.err != nil:
			return 0, false, c.err
		case c.filling:
			c.changed.Wait()
		case !c.keeping || !c.growLocked():
			c.dropLocked()
			return 0, true, nil
		default:
			c.filling = true
			buf := c.data[len(c.data):min(len(c.data)+replayPiece, cap(c.data))]
			if c.async {
				go c.fill(buf)
				continue
			}
			c.mu.Unlock()
			c.fill(buf)
			c.mu.Lock()
		}
	}
}

// Close ends this attempt's reading, but leaves the client's body open while another attempt is
// possible. A reader that has not been read from stays usable, because the transport may close an
// unread body and then send it on another connection.
func (c *replayReader) Close() error {
	c.mu.Lock()
	c.closed = c.closed || c.begun
	last := c == c.current && !c.keeping
	c.changed.Broadcast()
	c.mu.Unlock()
	if last {
		return c.src.Close()
	}
	return nil
}
