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
	// BodyMax is the largest body that is kept whole. Anthropic takes 32 MB, and OpenAI 50.
	BodyMax = 64 << 20
	// KeptMax bounds all that a listener keeps of bodies.
	KeptMax = 96 << 20
	// The last lightReserve of it is for owners that hold at most lightBytes, so that one team's
	// pictures never keep another's calls waiting.
	lightReserve, lightBytes = 16 << 20, 4 << 20
	// smallBytes is a body that never waits: it is no more than its connection costs.
	smallBytes = 16 << 10
	// An upload gets grantBytes at once, so that few are under way and each ends soon. It is read
	// in steps of stepBytes.
	grantBytes, stepBytes = 4 << 20, 256 << 10
	// While others wait, an upload whose step takes longer than brisk gives back what it has not
	// filled, and one whose step takes longer than patience ends.
	slowStep, stepTimeout = time.Second, 5 * time.Second
	// queueMax is how many uploads may wait for room.
	queueMax        = 1024
	reclaimInterval = 100 * time.Millisecond
)

var (
	errNoMemory = busy(http.StatusServiceUnavailable, "too many large requests are waiting for memory")
	errSlow     = &Problem{Status: http.StatusRequestTimeout, Detail: "the body arrives too slowly, and others wait for its memory", Last: true}
)

// bodyPool is the one bound on the bodies that a listener keeps, whatever it keeps them for.
//
// An upload gets more room only if all that it still needs is free. So the one that got room last
// can always end, and uploads never wait for each other in a circle.
type bodyPool struct {
	used atomic.Int64 // borrow changes it without mu, but only far below the bound

	mu      sync.Mutex // guards what follows, and each body's place; locked before a body's own
	byOwner map[string]int64
	bodies  map[*Body]struct{}
	queue   []*Body     // in the order of arrival
	timer   *time.Timer // runs while the queue is not empty
}

// reservation is what the room knows of a body.
type reservation struct {
	owner       string
	size        int64         // at most
	held        int64         // counted in used
	filling     int64         // the end of the step that is being read
	reading     bool          // it waits for its client
	stalled     time.Duration // for how long others have waited during that step
	slow        bool          // it gets its room step by step
	evictableAt time.Time     // from when it may be dropped; zero until it has been sent
	granted     chan struct{} // closed when it leaves the queue
}

// reserve gives b room up to byte end, and may wait for that.
func (r *bodyPool) reserve(ctx context.Context, b *Body, size, end int64) *Problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	b.size, b.filling, b.reading, b.stalled = size, end, false, 0
	if end > b.held && !r.grantLocked(b) {
		if len(r.queue) >= queueMax && b.held == 0 {
			return errNoMemory
		}
		granted := make(chan struct{})
		b.granted, r.queue = granted, append(r.queue, b)
		if r.timer == nil {
			r.reclaimLocked(0)
		}
		r.mu.Unlock()
		select {
		case <-granted:
		case <-ctx.Done():
		}
		if r.mu.Lock(); ctx.Err() != nil {
			r.queue = slices.DeleteFunc(r.queue, func(other *Body) bool { return other == b })
			return ErrLeft
		}
	}
	b.reading = true
	return nil
}

// grantLocked gives b room for its step or more, if the rest of it would fit too.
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
	if b.held = bytes; bytes == 0 {
		delete(r.bodies, b)
	} else {
		r.bodies[b] = struct{}{}
	}
}

// serveLocked gives room to those in the queue that fit.
func (r *bodyPool) serveLocked() {
	r.queue = slices.DeleteFunc(r.queue, func(b *Body) bool {
		fits := r.grantLocked(b)
		if fits {
			close(b.granted)
		}
		return fits
	})
}

// reclaimLocked makes room for the queue, now and for as long as there is one. Slowness is counted
// in its rounds, so that a pause of this process is not held against the clients.
func (r *bodyPool) reclaimLocked(passed time.Duration) {
	r.serveLocked() // with what borrowers have given back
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
	if r.timer = nil; len(r.queue) > 0 {
		r.timer = time.AfterFunc(reclaimInterval, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.reclaimLocked(reclaimInterval)
		})
	}
}

// filled notes that b is whole, and gives back the room that it did not need.
func (r *bodyPool) filled(b *Body, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b.reading = false; bytes < b.held {
		r.holdLocked(b, bytes)
		r.serveLocked()
	}
}

// markEvictable notes that a copy has been sent to its end. The body stays for another attempt, but after
// grace only while nobody needs its room: a model may take minutes to answer.
func (r *bodyPool) markEvictable(c *bodyCopy, grace time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.current.Load() == c && !c.pinned {
		c.evictableAt = time.Now().Add(grace)
	}
}

// pin undoes spare for a copy, also if that is yet to come, and reports whether the body is
// still there.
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
	if b.release(); b.held > 0 {
		r.holdLocked(b, 0)
		r.serveLocked()
	}
}

// borrow takes room for a body that is sent as it arrives, if plenty is free. Such a body can do
// without, and so never waits, not even for the lock: every plain upload comes here.
func (r *bodyPool) borrow(bytes int64) bool {
	for used := r.used.Load(); used+bytes <= KeptMax-BodyMax; used = r.used.Load() {
		if r.used.CompareAndSwap(used, used+bytes) {
			return true
		}
	}
	return false
}

func (r *bodyPool) giveBack(bytes int64) { r.used.Add(-bytes) }

// KeptBytes returns the memory of the bodies that are kept.
func (p *Proxy) KeptBytes() int64 { return p.bodies.used.Load() }
