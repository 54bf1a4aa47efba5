package httpclient

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// sweepEvery bounds how long an idle connection stays open after the backend has closed it.
	sweepEvery = time.Second
	// safeIdle is below the keep-alive timeouts of common servers: 2 s in gunicorn, and 5 s in Node.js,
	// uvicorn and Apache.
	safeIdle = 1500 * time.Millisecond
)

// pool opens connections and keeps the idle ones.
type pool struct {
	dial        func(context.Context) (net.Conn, error)
	handshake   func(context.Context, net.Conn) (*tls.Conn, error) // nil without TLS
	idleMax     int
	idleTimeout time.Duration // 0 means none

	mu      sync.Mutex
	idle    []*conn     // oldest first
	waiters list.List   // of *waiter, oldest first
	closing bool        // there has been no request since closeIdle
	sweeper *time.Timer // nil if no sweep is due
	// tolerated is how long the backend has been seen to leave an idle connection open.
	tolerated time.Duration
}

// waiter is a request that found no idle connection. It gets the result of its own dial, or a
// connection that becomes idle sooner. Without the latter, requests would fail at a backend that
// serves its connections but has a full accept queue.
type waiter struct {
	place *list.Element // nil once ready is closed; guarded by pool.mu
	ready chan struct{}
	conn  *conn
	err   error
}

// get returns the most recently used idle connection, or waits for a connection.
func (p *pool) get(ctx context.Context, repeatable bool) (*conn, error) {
	var unfit *conn
	p.mu.Lock()
	p.closing = false
	if last := len(p.idle) - 1; last >= 0 {
		c := p.idle[last]
		fit := p.fitLocked(time.Since(c.idleSince), repeatable)
		// With TLS, an unfit one stays to show how long the backend tolerates it, unless its place is needed.
		if fit || p.handshake == nil || len(p.idle) >= p.idleMax {
			p.idle[last], p.idle, unfit = nil, p.idle[:last], c
		}
		if fit {
			p.mu.Unlock()
			return c, nil
		}
	}
	keepsUnfit := len(p.idle) > 0 && unfit == nil
	w := &waiter{ready: make(chan struct{})}
	w.place = p.waiters.PushBack(w)
	p.mu.Unlock()
	if unfit != nil {
		unfit.socket.Close() // some backends serve only one connection at a time
	}
	if keepsUnfit { // such a backend does not finish the handshake until then
		defer time.AfterFunc(safeIdle, p.closeIdle).Stop()
	}

	go p.dialFor(w)
	select {
	case <-w.ready:
	case <-ctx.Done():
		p.deliver(w, nil, nil)
		if w.conn != nil {
			p.put(w.conn)
		}
		return nil, context.Cause(ctx)
	}
	return w.conn, w.err
}

// fitLocked reports whether a request may use a connection that has been idle for so long. One that
// cannot be repeated must not meet a connection that the backend is just closing. A new connection
// with TLS takes two round trips, so there the pool relies on what it has seen of the backend's timeout.
func (p *pool) fitLocked(idle time.Duration, repeatable bool) bool {
	switch {
	case p.expired(idle):
		return false
	case repeatable, idle < safeIdle:
		return true
	}
	return p.handshake != nil && idle < p.tolerated/2
}

// foundClosed records that the backend has ended an idle connection.
func (p *pool) foundClosed(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tolerated = min(p.tolerated, time.Since(c.idleSince)-sweepEvery)
}

// dialFor opens a connection for w, or for a later request if w no longer needs it.
func (p *pool) dialFor(w *waiter) {
	c, err := p.open(context.Background())
	if !p.deliver(w, c, err) && err == nil {
		p.put(c)
	}
}

// deliver ends a wait. It returns false if the wait has ended already.
func (p *pool) deliver(w *waiter, c *conn, err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.deliverLocked(w, c, err)
}

func (p *pool) deliverLocked(w *waiter, c *conn, err error) bool {
	if w.place == nil {
		return false
	}
	p.waiters.Remove(w.place)
	w.place = nil
	w.conn = c
	w.err = err
	close(w.ready)
	return true
}

// put takes over a connection on which no response is outstanding.
func (p *pool) put(c *conn) {
	c.idleSince = time.Now()
	c.readWhileIdle()
	if !p.keep(c) {
		c.stream.Close()
	}
}

func (p *pool) keep(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first := p.waiters.Front(); first != nil {
		// A new connection stays new here. Otherwise, at a backend that closes every connection at
		// once, a request could discard its previous dial's result and dial again without end.
		return p.deliverLocked(first.Value.(*waiter), c, nil)
	}
	if p.closing || len(p.idle) >= p.idleMax {
		return false
	}
	c.reused = true
	p.idle = append(p.idle, c)
	if p.sweeper == nil {
		p.scheduleLocked()
	}
	return true
}

func (p *pool) expired(idle time.Duration) bool {
	return p.idleTimeout > 0 && idle >= p.idleTimeout
}

// scheduleLocked replaces the timer of the next sweep. An empty pool gets none.
func (p *pool) scheduleLocked() {
	if p.sweeper != nil {
		p.sweeper.Stop()
		p.sweeper = nil
	}
	if len(p.idle) == 0 {
		return
	}
	wait := sweepEvery
	if p.idleTimeout > 0 { // close an expired connection soon, before the backend's own timeout
		wait = min(wait, p.idleTimeout/4)
	}
	p.sweeper = time.AfterFunc(wait, p.sweep)
}

// sweep closes the idle connections that have expired, or that the backend has closed or written
// to. Each request makes the same checks, so a late sweep only delays what the pool learns.
func (p *pool) sweep() {
	var dead []*conn
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(c *conn) bool {
		switch idle := time.Since(c.idleSince); {
		case p.expired(idle):
		case c.silent():
			p.tolerated = max(p.tolerated, idle)
			return false
		default:
			p.tolerated = min(p.tolerated, idle-sweepEvery)
		}
		dead = append(dead, c)
		return true
	})
	p.scheduleLocked()
	p.mu.Unlock()
	closeAll(dead)
}

func (p *pool) closeIdle() {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.closing = nil, true
	p.scheduleLocked()
	p.mu.Unlock()
	closeAll(idle)
}

func closeAll(conns []*conn) {
	for _, c := range conns {
		c.stream.Close()
	}
}
