package httpclient

import (
	"cmp"
	"container/list"
	"context"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"
)

// sweepEvery bounds how long an idle connection stays open after the backend has closed it.
const sweepEvery = time.Second

// pool opens connections and keeps the idle ones.
type pool struct {
	dial        DialFunc
	idleMax     int
	idleTimeout time.Duration // 0 means none

	mu      sync.Mutex
	idle    []*conn     // oldest first
	waiters list.List   // of *waiter, oldest first; empty unless idle is
	closing bool        // there has been no request since closeIdle
	sweeper *time.Timer // nil if no sweep is due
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
func (p *pool) get(ctx context.Context, to *url.URL) (*conn, error) {
	p.mu.Lock()
	p.closing = false
	if last := len(p.idle) - 1; last >= 0 && !p.expired(p.idle[last]) {
		c := p.idle[last]
		p.idle[last], p.idle = nil, p.idle[:last]
		p.mu.Unlock()
		return c, nil
	}
	expired := p.idle
	w := &waiter{ready: make(chan struct{})}
	p.idle = nil
	w.place = p.waiters.PushBack(w)
	p.mu.Unlock()
	closeAll(expired)

	go p.dialFor(w, net.JoinHostPort(to.Hostname(), cmp.Or(to.Port(), "80")))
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

// dialFor opens a connection for w, or for a later request if w no longer needs it.
func (p *pool) dialFor(w *waiter, hostPort string) {
	var c *conn
	socket, err := p.dial(context.Background(), "tcp", hostPort)
	if err == nil {
		c, err = newConn(socket, p)
	}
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
	if !p.keep(c) {
		c.socket.Close()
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

func (p *pool) expired(c *conn) bool {
	return p.idleTimeout > 0 && time.Since(c.idleSince) >= p.idleTimeout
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
// to. It only frees resources: each request makes the same checks.
func (p *pool) sweep() {
	var dead []*conn
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(c *conn) bool {
		if !p.expired(c) && c.silent() {
			return false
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
		c.socket.Close()
	}
}
