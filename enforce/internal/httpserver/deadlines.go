package httpserver

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// lazyDeadlines delays setting read deadlines. net/http sets and clears two distant ones
// for every request, and their timers cost about 5 % of a small response's CPU. So a
// distant deadline is only recorded. A sweep every second arms those due within two
// seconds. Deadlines stay exact, except that a paused process may be one sweep late.
//
// The zero value is ready. Sweeps run only while there are connections.
type lazyDeadlines struct {
	begin  time.Time    // set before the first connection
	coarse atomic.Int64 // time of the last sweep, nanoseconds after begin

	mu   sync.Mutex // guards the following; locked before a connection's
	all  map[*lazyConn]struct{}
	over chan struct{} // ends the sweeps; nil while there are none
}

const sweepEvery = time.Second

// lazyConn is one connection. Its read deadline may be set by several goroutines.
type lazyConn struct {
	net.Conn
	of *lazyDeadlines

	mu sync.Mutex
	// want and armed are the deadline set, and the one that the poller has, in
	// nanoseconds after begin; 0 is none. Guarded by mu.
	want, armed int64
}

// keep tracks a connection until it is closed.
func (p *lazyDeadlines) keep(c net.Conn) *lazyConn {
	k := &lazyConn{Conn: c, of: p}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all == nil {
		p.all = map[*lazyConn]struct{}{}
	}
	p.all[k] = struct{}{}
	if p.over == nil {
		p.over = make(chan struct{})
		p.coarse.Store(int64(time.Since(p.begin)))
		go p.sweep(p.over)
	}
	return k
}

func (p *lazyDeadlines) sweep(over <-chan struct{}) {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for {
		select {
		case <-over:
			return
		case <-tick.C:
		}
		p.coarse.Store(int64(time.Since(p.begin)))
		p.mu.Lock()
		for c := range p.all {
			c.mu.Lock()
			_ = c.arm() // fails on one that is being closed
			c.mu.Unlock()
		}
		p.mu.Unlock()
	}
}

// drop forgets a connection, and ends the sweeps with the last.
func (p *lazyDeadlines) drop(c *lazyConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.all, c)
	if len(p.all) == 0 && p.over != nil {
		close(p.over)
		p.over = nil
	}
}

func (c *lazyConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.want = 0
	if !t.IsZero() {
		c.want = max(1, int64(t.Sub(c.of.begin)))
	}
	return c.arm()
}

// arm sets the real deadline if it is due within two sweeps. c.mu must be held.
func (c *lazyConn) arm() error {
	soon := c.want
	if soon > c.of.coarse.Load()+2*int64(sweepEvery) {
		soon = 0
	}
	if soon == c.armed {
		return nil
	}
	c.armed = soon
	if soon == 0 {
		return c.Conn.SetReadDeadline(time.Time{})
	}
	return c.Conn.SetReadDeadline(c.of.begin.Add(time.Duration(soon)))
}

func (c *lazyConn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// CloseWrite lets net/http half-close the connection.
func (c *lazyConn) CloseWrite() error { return CloseWrite(c.Conn) }

func (c *lazyConn) Close() error {
	c.of.drop(c)
	return c.Conn.Close()
}
