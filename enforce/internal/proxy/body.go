package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// unsizedFirst is how much of a body of unknown length is read before it asks for room. If it
	// goes on, it must ask for BodyMax.
	unsizedFirst = 128 << 10
	// heapMax is the largest body in Go's heap. The collector would let larger ones take twice
	// their room, and give that back late.
	heapMax = 256 << 10
)

var (
	// ErrLeft is the problem of a request whose client has hung up.
	ErrLeft         = &Problem{Status: http.StatusBadGateway, Detail: "the client has left"}
	errAboveBodyMax = &Problem{
		Status: http.StatusRequestEntityTooLarge, Last: true,
		Detail: fmt.Sprintf("the body is too large: this request is read before it is sent, and may have at most %d MiB", BodyMax>>20),
	}
)

// Body is the whole body of a request in memory, so that it can be read before it is sent, wait,
// and be sent more than once. A nil Body is that of a request which has none, or is not kept.
type Body struct {
	pool    *bodyPool
	from    inbound
	current atomic.Pointer[bodyCopy] // of the last attempt
	reservation

	mu     sync.RWMutex // held to read data on any goroutine but the handler's, and to release it
	data   []byte
	mapped []byte // what to unmap, if data is not in the heap
}

// keepable reports whether Keep would read anything. A call of gRPC is a conversation.
func keepable(r *http.Request) bool {
	return r.ContentLength != 0 && r.Body != nil && r.Body != http.NoBody && !IsCall(r)
}

// Keep reads a request's body, and waits for room if the listener has none. Room is shared fairly
// among owners. The caller must free the body.
func (p *Proxy) Keep(w http.ResponseWriter, r *http.Request, owner string) (*Body, *Problem) {
	if !keepable(r) {
		return nil, nil
	}
	if r.ContentLength > BodyMax {
		p.counts[BadBody].Add(1)
		return nil, errAboveBodyMax
	}
	b := &Body{pool: &p.bodies, reservation: reservation{owner: owner}}
	b.from.init(w, r, &p.cfg, nil)
	problem := b.fill(r.Context(), r.ContentLength)
	if problem == nil {
		p.bodies.filled(b, int64(len(b.data)))
		return b, nil
	}
	b.Free()
	_ = b.from.fail(problem)
	b.from.beginResponse(w)
	b.from.end()
	switch problem {
	case ErrLeft:
		p.counts[Gone].Add(1)
	case errNoMemory:
		p.counts[Overloaded].Add(1)
	default:
		p.counts[BadBody].Add(1)
	}
	return nil, problem
}

// fill reads the start of the body before it asks for room. So a client that sends nothing holds nothing.
func (b *Body) fill(ctx context.Context, size int64) *Problem {
	b.data = make([]byte, 0, min(uint64(size), smallBytes)+1) // one more, for the read that finds the end
	whole, problem := b.readTo(cap(b.data))
	if size < 0 && !whole && problem == nil {
		b.data = slices.Grow(b.data, unsizedFirst-len(b.data))
		whole, problem = b.readTo(unsizedFirst)
	}
	switch {
	case problem != nil:
		return problem
	case whole:
		return b.pool.reserve(ctx, b, int64(len(b.data)), int64(len(b.data)))
	case size < 0:
		size = BodyMax
	}
	for first := true; !whole && problem == nil; first = false {
		if int64(len(b.data)) > size {
			return errAboveBodyMax
		}
		end := min(int64(len(b.data))+stepBytes, size)
		if problem = b.pool.reserve(ctx, b, size, end); problem != nil {
			return problem
		}
		if first {
			b.enlarge(int(size) + 1)
		}
		whole, problem = b.readTo(int(end) + 1)
	}
	if problem == nil && int64(len(b.data)) > size {
		return errAboveBodyMax
	}
	return problem
}

// readTo reads until the body has so many bytes, or is whole.
func (b *Body) readTo(end int) (whole bool, _ *Problem) {
	for len(b.data) < end {
		n, err := b.from.Read(b.data[len(b.data):end])
		if b.data = b.data[:len(b.data)+n]; errors.Is(err, io.EOF) {
			return true, nil
		} else if err != nil {
			return false, cmp.Or(b.from.failure(), errBadBody)
		}
	}
	return false, nil
}

func (b *Body) enlarge(bytes int) {
	if bytes > heapMax {
		b.mapped = mapMemory(bytes)
	}
	if b.mapped != nil {
		b.data = append(b.mapped[:0], b.data...)
	} else {
		b.data = append(make([]byte, 0, bytes), b.data...)
	}
}

// Bytes returns the body as the client sent it. No part of it may be used once the request is
// sent or the body is freed: the memory may be gone.
func (b *Body) Bytes() []byte {
	if b == nil {
		return nil
	}
	return b.data
}

// Free gives the body's room back. It may be called again.
func (b *Body) Free() {
	if b != nil {
		b.pool.drop(b)
	}
}

func (b *Body) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mapped != nil {
		unmapMemory(b.mapped)
	}
	b.data, b.mapped = nil, nil
}

// splice is a change to a body: text takes the place of cut bytes from at.
type splice struct {
	at, cut int
	text    string
}

// bodyCopy is the body of one attempt. The transport may still read it after the handler has returned.
type bodyCopy struct {
	*Body
	splice
	grace time.Duration // see room.spare
	total int
	sent  atomic.Int64

	pinned bool // guarded by room.mu
}

func (c *bodyCopy) Read(p []byte) (n int, err error) {
	at := int(c.sent.Load())
	if at == c.total {
		return 0, io.EOF
	}
	if n, err = c.readAt(p, at); int(c.sent.Add(int64(n))) < c.total {
		return n, err
	}
	c.pool.markEvictable(c, c.grace)
	return n, io.EOF
}

func (c *bodyCopy) readAt(p []byte, at int) (n int, _ error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.data == nil || c.current.Load() != c {
		return 0, http.ErrBodyReadAfterClose
	}
	if at < c.at {
		n = copy(p, c.data[at:c.at])
	}
	if into := at + n - c.at; into >= 0 && into < len(c.text) {
		n += copy(p[n:], c.text[into:])
	}
	if past := at + n - c.at - len(c.text); past >= 0 {
		n += copy(p[n:], c.data[c.at+c.cut+past:])
	}
	return n, nil
}

func (c *bodyCopy) Close() error { return nil }

// bufferedBody is the part of an exchange that only one with a kept body has.
type bufferedBody struct {
	body *Body
	splice
	grace time.Duration
	last  *bodyCopy
}

// sendBuffered makes a kept body that of the outgoing request.
func (x *Exchange) sendBuffered(b *Body) {
	x.buffered = &bufferedBody{body: b}
	if x.failover != nil && len(x.proxy.pool.backends) > 1 {
		x.buffered.grace = failoverGrace
	}
	x.body.read.Store(int64(len(b.data)))
	delete(x.out.Header, "Expect") // the client has been told to go on
	if x.passesTrailers() {
		x.out.Trailer = x.body.trailers(&x.proxy.cfg, x.in.Trailer)
		x.body.finish()
	}
	x.buffered.copyTo(x)
}

// copyTo gives the next attempt the body from its start.
func (w *bufferedBody) copyTo(x *Exchange) {
	w.last = &bodyCopy{Body: w.body, splice: w.splice, grace: w.grace, total: int(x.BodyBytes()) - w.cut + len(w.text)}
	w.body.current.Store(w.last)
	if x.out.Body = w.last; x.out.Trailer == nil || x.out.ContentLength >= 0 { // HTTP/2 may have both
		x.out.ContentLength = int64(w.last.total)
	}
	if w.last.total == 0 {
		x.out.Body = nil
	}
}

// Body returns the kept body, or nil if it is sent as it arrives. It must not be used after Send,
// unless Again has succeeded.
func (x *Exchange) Body() []byte {
	if x.buffered == nil {
		return nil
	}
	return x.buffered.body.data
}

// Splice sends text in the place of cut bytes from at, and reports whether the body is one that is
// kept. Call it before Send; it replaces an earlier one.
func (x *Exchange) Splice(at, cut int, text string) bool {
	if x.buffered != nil {
		x.buffered.splice = splice{at, cut, text}
		x.buffered.copyTo(x)
	}
	return x.buffered != nil
}

// delivered reports whether the last attempt has taken all of the body.
func (x *Exchange) delivered() bool {
	if w := x.buffered; w != nil {
		return int(w.last.sent.Load()) == w.last.total
	}
	return x.BodyBytes() >= x.in.ContentLength
}
