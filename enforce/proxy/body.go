package proxy

import (
	"bytes"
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

	"github.com/subak-io/subak/enforce/httpserver"
)

const (
	// unsizedFirst is how many bytes of a body of unknown length are read before memory is reserved
	// for it. A body that turns out to be longer is assumed to need BodyMax bytes.
	unsizedFirst = 128 << 10
	// heapMax is the largest body that is stored in Go's heap. Larger bodies use a memory mapping,
	// because under the garbage collector they could take twice their size and would be freed late.
	heapMax = 256 << 10
)

var (
	// ErrLeft is the Problem for a request whose client has disconnected.
	ErrLeft         = &Problem{Status: httpserver.StatusClientLeft, Detail: "the client has left"}
	errAboveBodyMax = &Problem{
		Status: http.StatusRequestEntityTooLarge, Last: true,
		Detail: fmt.Sprintf("the body is too large: this request is read before it is sent, and may have at most %d MiB", BodyMax>>20),
	}
)

// Body is an entire request body buffered in memory, so that it can be parsed before it is sent,
// wait in a queue, and be sent more than once. A nil Body means that the request has no body, or
// that it is not buffered.
type Body struct {
	pool    *bodyPool
	from    inbound
	current atomic.Pointer[bodyCopy] // the reader of the latest attempt
	reservation

	mu     sync.RWMutex // held to read data on any goroutine but the handler's, and to release it
	data   []byte
	mapped []byte // the memory mapping to release, if data is not in the heap
}

// keepable reports whether a request has a body that Keep would buffer. A streaming gRPC call is
// never buffered.
func keepable(r *http.Request) bool {
	return r.ContentLength != 0 && r.Body != nil && r.Body != http.NoBody && !IsCall(r)
}

// Keep buffers a request's body, blocking if the listener's memory for bodies is exhausted. owner
// identifies the team or client, so that the memory can be shared fairly. The caller must free the
// body.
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

// fill reads the body into b. It reads the first bytes before it reserves memory, so a client that
// sends nothing holds no reservation.
func (b *Body) fill(ctx context.Context, size int64) *Problem {
	b.data = make([]byte, 0, min(uint64(size), smallBytes)+1) // one extra byte, for the read that detects EOF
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

// readTo reads until b.data has end bytes, or the body is complete.
func (b *Body) readTo(end int) (whole bool, _ *Problem) {
	for len(b.data) < end {
		n, err := b.from.Read(b.data[len(b.data):end])
		b.data = b.data[:len(b.data)+n]
		if errors.Is(err, io.EOF) {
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

// Bytes returns the body as the client sent it. Do not use the slice after the request is sent or
// the body is freed, because its memory may then be unmapped.
func (b *Body) Bytes() []byte {
	if b == nil {
		return nil
	}
	return b.data
}

// Free releases the body's memory. It is idempotent.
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

// splice is an edit of a body: text replaces cut bytes starting at offset at.
type splice struct {
	at, cut int
	text    string
}

// bodyCopy is the body of one attempt. The transport may still read it after the handler has returned.
type bodyCopy struct {
	*Body
	splice
	grace time.Duration // how long the body is protected from eviction after it has been sent
	total int
	sent  atomic.Int64

	pinned bool // guarded by bodyPool.mu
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

// Arrived implements httpclient.ArrivedBody.
func (*bodyCopy) Arrived() bool { return true }

func (c *bodyCopy) Close() error { return nil }

// bufferedBody is the extra state of an exchange whose request body is buffered.
type bufferedBody struct {
	body *Body
	splice
	grace time.Duration
	last  *bodyCopy
}

// sendBuffered makes b the body of the outgoing request.
func (o *outbound) sendBuffered(b *Body, failsOver bool) {
	o.buffered = &bufferedBody{body: b}
	if failsOver && len(o.proxy.pool.backends) > 1 {
		o.buffered.grace = failoverGrace
	}
	o.body.read.Store(int64(len(b.data)))
	delete(o.out.Header, "Expect") // the client has already been sent 100 Continue
	if o.passesTrailers() {
		o.out.Trailer = o.body.trailers(&o.proxy.cfg, o.in.Trailer)
		o.body.finish()
	}
	o.buffered.copyTo(o)
}

// copyTo gives the next attempt a new reader, positioned at the start of the body.
func (w *bufferedBody) copyTo(x *outbound) {
	w.last = &bodyCopy{Body: w.body, splice: w.splice, grace: w.grace, total: int(x.BodyBytes()) - w.cut + len(w.text)}
	w.body.current.Store(w.last)
	x.out.Body = w.last
	if x.out.Trailer == nil || x.out.ContentLength >= 0 { // HTTP/2 allows both a length and trailers
		x.out.ContentLength = int64(w.last.total)
	}
	if w.last.total == 0 {
		x.out.Body = nil
	}
}

// Body returns the buffered request body, or nil if the body is streamed. It must not be used after
// Send, unless Again has succeeded.
func (o *outbound) Body() []byte {
	if o.buffered == nil {
		return nil
	}
	return o.buffered.body.data
}

// Splice replaces cut bytes of the outgoing body, starting at offset at, with text. It returns
// false if the body is not buffered. Call it before Send; it replaces any earlier Splice.
func (o *outbound) Splice(at, cut int, text string) bool {
	if o.buffered != nil {
		o.buffered.splice = splice{at, cut, text}
		o.buffered.copyTo(o)
	}
	return o.buffered != nil
}

// delivered reports whether the transport has read the entire body in the last attempt.
func (o *outbound) delivered() bool {
	if w := o.buffered; w != nil {
		return int(w.last.sent.Load()) == w.last.total
	}
	return o.BodyBytes() >= o.in.ContentLength
}

// Truncate shortens a body that was edited in place. Call it before Prepare.
func (b *Body) Truncate(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = b.data[:n]
}

// Peek returns up to n bytes from the start of a request's body, and leaves them to be read again.
func (p *Proxy) Peek(w http.ResponseWriter, r *http.Request, n int64) ([]byte, *Problem) {
	var from inbound
	from.init(w, r, &p.cfg, nil)
	head, err := io.ReadAll(io.LimitReader(&from, n))
	if err != nil {
		p.counts[BadBody].Add(1)
		from.end()
		return nil, cmp.Or(from.failure(), errBadBody)
	}
	from.deadline(false)
	delete(r.Header, "Expect") // the client has already been sent 100 Continue
	r.Body = readCloser{io.MultiReader(bytes.NewReader(head), r.Body), r.Body}
	return head, nil
}
