package httpserver

import (
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/socket"
)

// conns tracks the open connections of one server, whether they are served by net/http, by the fast
// path, or by a handler that has hijacked them.
//
// It also sets their read deadlines lazily. net/http sets and clears two far-off deadlines for
// every request, and their timers cost about 5% of a small response's CPU. So a far-off deadline is
// only recorded, and a sweep every second sets those due within two seconds on the socket.
// Deadlines stay exact, except that after a pause of the process they may be one sweep late. Sweeps
// run only while there are connections.
type conns struct {
	begin   time.Time
	coarse  atomic.Int64 // time of the last sweep, nanoseconds after begin
	heads   openHeads
	clients clients

	mu   sync.Mutex // guards the following fields; acquired before conn.mu
	all  map[*conn]struct{}
	none chan struct{} // closed with the last connection; nil while there are none
}

const sweepEvery = time.Second

func newConns() *conns { return &conns{begin: time.Now(), all: map[*conn]struct{}{}} }

// track registers a connection until it is closed. It returns nil if the connection limit is
// reached.
func (s *conns) track(raw net.Conn, cfg *Config) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cfg.Connections > 0 && len(s.all) >= cfg.Connections {
		return nil
	}
	c := &conn{Conn: raw, of: s, stall: cfg.WriteStall}
	c.head.conn, c.head.of = c, &s.heads
	s.all[c] = struct{}{}
	if s.none == nil {
		s.none = make(chan struct{})
		s.coarse.Store(int64(time.Since(s.begin)))
		go s.sweep(s.none)
	}
	return c
}

func (s *conns) sweep(none <-chan struct{}) {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for {
		select {
		case <-none:
			return
		case <-tick.C:
		}
		s.coarse.Store(int64(time.Since(s.begin)))
		s.mu.Lock()
		for c := range s.all {
			c.mu.Lock()
			_ = c.arm() // fails only on a connection that is being closed
			c.mu.Unlock()
		}
		s.mu.Unlock()
	}
}

// drop unregisters a connection, and stops the sweeps if it was the last.
func (s *conns) drop(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, c)
	if len(s.all) == 0 && s.none != nil {
		close(s.none)
		s.none = nil
	}
}

// open returns the currently open connections, and a channel that is closed when none is left.
func (s *conns) open() (all []*conn, none <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.all)), s.none
}

func (s *conns) count() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.all))
}

// conn is a client's socket, below TLS. Several goroutines may set its deadlines.
//
// It bounds how long a write waits for the client. It ignores net/http's clearing of the
// write deadline after each response, so that a busy connection rarely sets a timer.
type conn struct {
	net.Conn
	of      *conns
	head    head
	stall   time.Duration // 0 means no limit
	reading atomic.Bool   // a Read is in progress
	renewal atomic.Int64  // when to extend the write deadline, in nanoseconds after conns.begin
	closed  atomic.Bool

	// Set by admitClient, if they apply.
	place  atomic.Pointer[place]
	pauser atomic.Pointer[Pauser]

	mu sync.Mutex
	// want is the requested read deadline, and armed the one set on the socket, both in nanoseconds
	// after conns.begin; 0 means none. Guarded by mu.
	want, armed int64
}

func (c *conn) Read(p []byte) (int, error) {
	c.reading.Store(true)
	n, err := c.Conn.Read(p)
	c.reading.Store(false)
	// An HTTP/2 connection that its client has closed may have a long backlog of cancelled requests.
	// They get no response whose failure would end the connection.
	if pauser := c.pauser.Load(); pauser != nil && n > 0 {
		pauser.read(n)
		if pauser.delay(c.interrupted) && pauser.multiplexed.Load() && socket.HungUp(c.raw()) {
			return 0, io.EOF
		}
	}
	c.head.grow(n)
	return n, err
}

// longPast stands for any read deadline before the server was created. net/http sets such a deadline
// to interrupt a read.
const longPast = 1

// interrupted reports whether a Read must return at once.
func (c *conn) interrupted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.want == longPast || c.closed.Load()
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.want = 0
	if !t.IsZero() {
		c.want = max(longPast, int64(t.Sub(c.of.begin)))
	}
	if c.want == longPast {
		c.pauser.Load().signal()
	}
	return c.arm()
}

// arm sets the requested read deadline on the socket if it is due within two of the periodic sweeps
// (see conns). A later deadline is left to a future sweep, which saves a timer. c.mu must be held.
func (c *conn) arm() error {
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

// Write fails if the client has not read all of p in time. The timeout is between 1 and 1.5 times
// the stall limit, because the deadline is extended only occasionally.
func (c *conn) Write(p []byte) (int, error) {
	if c.stall > 0 {
		now := time.Since(c.of.begin)
		if int64(now) >= c.renewal.Load() {
			c.renewal.Store(int64(now + c.stall/2))
			if err := c.Conn.SetWriteDeadline(c.of.begin.Add(now + c.stall + c.stall/2)); err != nil {
				return 0, err
			}
		}
	}
	return c.Conn.Write(p)
}

// SetWriteDeadline implements net.Conn. If a write stall limit is configured, it ignores requests
// to clear the deadline.
func (c *conn) SetWriteDeadline(t time.Time) error {
	if t.IsZero() && c.stall > 0 {
		return nil
	}
	c.renewal.Store(0)
	return c.Conn.SetWriteDeadline(t)
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// CloseWrite lets net/http half-close the connection.
func (c *conn) CloseWrite() error { return CloseWrite(c.Conn) }

func (c *conn) Close() error {
	c.of.drop(c)
	c.head.await(false)
	if !c.closed.Swap(true) {
		c.pauser.Load().signal()
		c.settlePlace()
	}
	return c.Conn.Close()
}

// settlePlace updates the count of the connection's client, if the connection is closed.
func (c *conn) settlePlace() {
	if p := c.place.Load(); p != nil && c.closed.Load() {
		p.close(c.pauser.Load())
	}
}

// CloseWrite half-closes c, if it can do that.
func CloseWrite(c io.Writer) error {
	if cw, ok := c.(interface{ CloseWrite() error }); ok {
		return cw.CloseWrite()
	}
	return nil
}
