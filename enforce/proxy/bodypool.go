package proxy

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// BodyMax is the largest request body that is buffered. Anthropic accepts 32 MB, and OpenAI 50
	// MB.
	BodyMax = 64 << 20
	// KeptMax bounds the total memory of a listener's buffered bodies.
	KeptMax = 96 << 20
	// The last lightReserve bytes of KeptMax are available only to teams or clients whose buffered
	// bodies total at most lightBytes. That way one team's large images never block another team's
	// small calls.
	lightReserve, lightBytes = 16 << 20, 4 << 20
	// A body of up to smallBytes never waits for memory, because it takes no more memory than its
	// connection already does.
	smallBytes = 16 << 10
	// Memory for an upload is reserved grantBytes at a time, so that few uploads are in progress at
	// once and each finishes soon. The upload is read from the client in steps of stepBytes.
	grantBytes, stepBytes = 4 << 20, 256 << 10
	// Limits on the time to read one step (stepBytes) of an upload while other uploads wait for
	// memory. After slowStep the upload loses its unused reservation, and after stepTimeout it is
	// aborted.
	slowStep, stepTimeout = time.Second, 5 * time.Second
	// queueMax is how many uploads may wait for memory.
	queueMax        = 1024
	reclaimInterval = 100 * time.Millisecond
)

var (
	errNoMemory = busy(http.StatusServiceUnavailable, "too many large requests are waiting for memory")
	errSlow     = &Problem{Status: http.StatusRequestTimeout, Detail: "the body arrives too slowly, and others wait for its memory", Last: true}
)

// bodyPool bounds the memory of all request bodies that a listener buffers, for any purpose.
//
// An upload is granted more memory only if enough is free for its entire remainder. So the upload
// with the latest grant can always finish, and uploads cannot deadlock.
type bodyPool struct {
	used atomic.Int64 // bytes reserved; borrow changes this without mu, but only while it is far below KeptMax

	mu      sync.Mutex // guards the following fields, and each body's reservation; acquired before Body.mu
	byOwner map[string]int64
	bodies  map[*Body]struct{}
	queue   []*Body     // in the order of arrival
	timer   *time.Timer // runs while the queue is not empty
}

// reservation is the bodyPool's state for one body.
type reservation struct {
	owner       string
	size        int64         // the body's maximum size
	held        int64         // bytes reserved, as counted in bodyPool.used
	filling     int64         // the offset in the body at which the current read step ends
	reading     bool          // the upload is waiting for data from its client
	stalled     time.Duration // how long other uploads have waited for memory during the current step
	slow        bool          // the upload is granted memory only one step at a time
	evictableAt time.Time     // when the body may be evicted; zero until it has been sent
	granted     chan struct{} // closed when the waiting upload is granted memory
}

// reserve reserves the first end bytes of b, whose maximum size is size, blocking until memory is
// free.
func (r *bodyPool) reserve(ctx context.Context, b *Body, size, end int64) *Problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	b.size = size
	b.filling = end
	b.reading = false
	b.stalled = 0
	if end > b.held && !r.grantLocked(b) {
		if len(r.queue) >= queueMax && b.held == 0 {
			return errNoMemory
		}
		granted := make(chan struct{})
		r.queue = append(r.queue, b)
		b.granted = granted
		if r.timer == nil {
			r.reclaimLocked(0)
		}
		r.mu.Unlock()
		select {
		case <-granted:
		case <-ctx.Done():
		}
		r.mu.Lock()
		if ctx.Err() != nil {
			r.queue = slices.DeleteFunc(r.queue, func(other *Body) bool { return other == b })
			return ErrLeft
		}
	}
	b.reading = true
	return nil
}

// grantLocked reserves memory for at least the next chunk of upload b, provided that the entire
// rest of b would fit too.
func (r *bodyPool) grantLocked(b *Body) bool {
	free := KeptMax - r.used.Load()
	if r.byOwner[b.owner]-b.held+b.size > lightBytes {
		free -= lightReserve
	}
	if b.size > smallBytes && b.size-b.held > free {
		return false
	}
	if b.slow {
		r.holdLocked(b, b.filling)
	} else {
		r.holdLocked(b, min(b.size, b.held+grantBytes))
	}
	return true
}

func (r *bodyPool) holdLocked(b *Body, bytes int64) {
	if r.bodies == nil {
		r.bodies, r.byOwner = map[*Body]struct{}{}, map[string]int64{}
	}
	r.used.Add(bytes - b.held)
	if r.byOwner[b.owner] += bytes - b.held; r.byOwner[b.owner] == 0 {
		delete(r.byOwner, b.owner)
	}
	b.held = bytes
	if bytes == 0 {
		delete(r.bodies, b)
	} else {
		r.bodies[b] = struct{}{}
	}
}

// serveLocked grants memory to the queued uploads that fit.
func (r *bodyPool) serveLocked() {
	r.queue = slices.DeleteFunc(r.queue, func(b *Body) bool {
		fits := r.grantLocked(b)
		if fits {
			close(b.granted)
		}
		return fits
	})
}

// reclaimLocked frees memory for queued uploads. It evicts bodies that were already sent, and
// shrinks or aborts the reservations of slow uploads. It reschedules itself while the queue is not
// empty. An upload's stall time grows by a fixed amount per run instead of by the clock, so that a
// pause of this process is not blamed on the clients.
func (r *bodyPool) reclaimLocked(passed time.Duration) {
	r.serveLocked() // use the memory that replay buffers have returned
	now := time.Now()
	for b := range r.bodies {
		if b.reading {
			b.stalled += passed
		}
		switch {
		case len(r.queue) == 0:
		case !b.evictableAt.IsZero() && !now.Before(b.evictableAt):
			r.dropLocked(b)
		case !b.reading:
		case b.stalled > stepTimeout:
			b.from.interrupt(errSlow)
		case b.stalled > slowStep && !b.slow:
			b.slow = true
			r.holdLocked(b, b.filling)
			r.serveLocked()
		}
	}
	r.timer = nil
	if len(r.queue) > 0 {
		r.timer = time.AfterFunc(reclaimInterval, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.reclaimLocked(reclaimInterval)
		})
	}
}

// filled records that b is complete, and releases its unused reservation.
func (r *bodyPool) filled(b *Body, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b.reading = false
	if bytes < b.held {
		r.holdLocked(b, bytes)
		r.serveLocked()
	}
}

// markEvictable records that a body has been sent completely. The body stays buffered for another
// attempt, but after grace it may be evicted if its memory is needed, because a model may take
// minutes to respond.
func (r *bodyPool) markEvictable(c *bodyCopy, grace time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.current.Load() == c && !c.pinned {
		c.evictableAt = time.Now().Add(grace)
	}
}

// pin protects a body from eviction, overriding any past or future markEvictable for c. It reports
// whether the body is still buffered.
func (r *bodyPool) pin(c *bodyCopy) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.pinned, c.evictableAt = true, time.Time{}
	return c.data != nil
}

func (r *bodyPool) drop(b *Body) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropLocked(b)
}

func (r *bodyPool) dropLocked(b *Body) {
	b.release()
	if b.held > 0 {
		r.holdLocked(b, 0)
		r.serveLocked()
	}
}

// borrow reserves memory for the replay buffer of a streamed body, if plenty is free. That buffer
// is optional, so borrow never blocks. It is lock-free because every ordinary upload calls it.
func (r *bodyPool) borrow(bytes int64) bool {
	for used := r.used.Load(); used+bytes <= KeptMax-BodyMax; used = r.used.Load() {
		if r.used.CompareAndSwap(used, used+bytes) {
			return true
		}
	}
	return false
}

func (r *bodyPool) giveBack(bytes int64) { r.used.Add(-bytes) }

// KeptBytes returns the memory used by buffered request bodies.
func (p *Proxy) KeptBytes() int64 { return p.bodies.used.Load() }
