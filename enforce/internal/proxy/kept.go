package proxy

import (
	"io"
	"net/http"
	"strings"
	"sync"
)

const (
	// replayMax bounds what is kept of one body. A backend grants no window to a stream that it
	// will not process, so the start of a body is enough: nginx takes 64 KiB of it, Go 1 MiB.
	replayMax = 2 << 20
	// replayFirst is the first room for a body of unknown length, and replayPiece the most that is
	// read ahead of the transport.
	replayFirst, replayPiece = 1 << 10, 32 << 10
)

// unprocessed returns the cost of a resend if err says that the backend has not processed the
// request and never will (RFC 9113, 8.7), and otherwise 0.
//
// net/http exports none of these errors. Request.GetBody would make it resend by itself, but
// also after a PROTOCOL_ERROR, which promises nothing, and with pauses of seconds.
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

// enableReplay makes the body one that can be sent again. It is still sent as it arrives.
func (x *Exchange) enableReplay() {
	// A read that outlasts its attempt would fill in trailers while the next one reads them.
	if x.replay != nil || x.buffered != nil || x.out.Body == nil || x.body.http2 && x.out.Trailer != nil {
		return
	}
	x.replay = &replayBuffer{src: x.out.Body, size: x.out.ContentLength, async: x.body.http2, pool: &x.proxy.bodies, keeping: true}
	x.replay.changed.L = &x.replay.mu
	x.out.Body = x.replay.rewind()
}

// rewind prepares the body for another attempt, and reports whether that is possible.
func (x *Exchange) rewind() bool {
	if x.buffered != nil {
		there := x.proxy.bodies.pin(x.buffered.last)
		if there {
			x.buffered.copyTo(x)
		}
		return there
	}
	if x.replay != nil {
		body := x.replay.rewind()
		if body != nil {
			x.out.Body = body
		}
		return body != nil
	}
	if x.body.begun() {
		return false
	}
	x.body.aborted.Store(false) // the failed attempt has closed it, unread
	return true
}

// replayBuffer is a body together with what has been read of it, until the answer begins or room runs out.
type replayBuffer struct {
	src  io.ReadCloser
	size int64 // negative if unknown
	// async reads on another goroutine. A failed attempt ends only when its read does, and closing
	// an HTTP/2 client's body for that would lose the rest.
	async bool
	pool  *bodyPool

	mu      sync.Mutex // guards what follows, and the fields of the copies
	changed sync.Cond
	keeping bool
	data    []byte // from the start of the body; its capacity is borrowed from the room
	err     error  // that followed data
	filling bool   // src is being read into the room behind data
	current *replayReader
}

// replayReader is the body of one attempt.
type replayReader struct {
	*replayBuffer
	at            int
	begun, closed bool
}

// rewind returns the body from its start, or nil if that is gone. Earlier copies end.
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

// settle says that there will be no other attempt. k may be nil.
func (k *replayBuffer) settle() {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.keeping = false; k.current.at == len(k.data) && !k.filling {
		k.dropLocked()
	}
}

// end frees the room and ends a wait for the client. k may be nil.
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
	k.keeping, k.data, k.current.at = false, nil, 0
}

// growLocked makes room for a read, and reports whether the bounds allow that.
func (k *replayBuffer) growLocked() bool {
	have := cap(k.data)
	if len(k.data) < have {
		return true
	}
	want := max(2*have, replayFirst)
	if k.size >= int64(have) {
		want = int(min(k.size+1, int64(max(want, replayPiece)))) // one more, for the read that finds the end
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

// fill reads into the room behind data.
func (k *replayBuffer) fill(room []byte) {
	n, err := k.src.Read(room)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.data != nil { // or the exchange has ended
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

// readBuffered reads through data, or says that nothing is kept any more.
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
			room := c.data[len(c.data):min(len(c.data)+replayPiece, cap(c.data))]
			if c.async {
				go c.fill(room)
				continue
			}
			c.mu.Unlock()
			c.fill(room)
			c.mu.Lock()
		}
	}
}

// Close leaves the client's body open while there may be another attempt. It leaves an unread
// copy open too, because the transport closes that and then takes it to another connection.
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
