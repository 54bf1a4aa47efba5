package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// maxInbound is the maximum number of concurrent inbound TCP connections. A limit does little
	// harm: a push/pull lasts only a few round trips, and a refused peer tries again within
	// seconds. At the limit, see makeRoomLocked.
	maxInbound = 128
	// maxStreamBytes is the maximum number of bytes read from one TCP connection. It is large
	// enough for the state blob and the member list, but far below the 20 MB that memberlist would
	// read from an unauthenticated sender.
	maxStreamBytes = MaxState + 2<<20
)

var errStreamTooLong = errors.New("gossip stream: over the limit")

// transport sits between memberlist and the network. It counts bytes, supplies the advertised
// address, and tracks every open stream, so that closing it ends memberlist's goroutines
// immediately rather than after their timeouts.
type transport struct {
	inner   memberlist.Transport
	adv     netip.AddrPort // if invalid, the inner transport supplies the address
	metrics *metrics
	names   *naming // nil if no traffic is named

	ctx     context.Context
	cancel  context.CancelFunc
	streams chan net.Conn
	wg      sync.WaitGroup
	// serveStream, once set, handles the connections that begin with streamMark.
	serveStream atomic.Pointer[func(*trackedConn)]
	// serveTLS does the same for tlsMark.
	serveTLS atomic.Pointer[func(*trackedConn)]

	mu    sync.Mutex
	conns map[*trackedConn]struct{} // guarded by mu; nil once closed
	in    []*trackedConn            // those in conns that count towards maxInbound, the oldest first; guarded by mu
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

// listen opens UDP and TCP sockets on bind. With port 0 it retries, because the
// free TCP port the kernel picks may be taken for UDP.
func listen(bind netip.AddrPort, logger *log.Logger) (*sockets, netip.AddrPort, error) {
	tries := 1
	if bind.Port() == 0 {
		tries = 10
	}
	var err error
	for range tries {
		var s *sockets
		if s, err = openSockets(bind, logger); err == nil {
			return s, netip.AddrPortFrom(bind.Addr(), s.port()), nil
		}
	}
	return nil, netip.AddrPort{}, fmt.Errorf("gossip listen on %v: %w", bind, err)
}

func newTransport(inner memberlist.Transport, adv netip.AddrPort, m *metrics, names *naming) *transport {
	ctx, cancel := context.WithCancel(context.Background())
	t := &transport{
		inner: inner, adv: adv, metrics: m, names: names,
		ctx: ctx, cancel: cancel,
		streams: make(chan net.Conn),
		conns:   make(map[*trackedConn]struct{}),
	}
	if s, real := inner.(*sockets); real {
		s.received.Store(&m.datagramBytes)
	}
	t.wg.Go(t.forward)
	return t
}

// forward tracks each accepted connection and dispatches it.
func (t *transport) forward() {
	consume(t.ctx, t.inner.StreamCh(), func(c net.Conn) {
		if tracked, err := t.track(c, true); err == nil { // otherwise track has closed it
			t.wg.Go(func() { t.dispatch(tracked) })
		}
	})
}

// dispatch gives a connection to serveStream, to serveTLS or to memberlist, depending on its first byte.
func (t *transport) dispatch(c *trackedConn) {
	timeout := time.AfterFunc(handshakeTimeout, func() { _ = c.Close() })
	first := make([]byte, 1)
	n, _ := io.ReadFull(c, first) // after an error, memberlist gets the same error and reports it
	if first[0] == namedMark && t.names != nil {
		if !t.names.acceptStream(c) {
			timeout.Stop()
			_ = c.Close()
			return
		}
		n = 0
	}
	timeout.Stop()
	if serve := t.serveStream.Load(); serve != nil && first[0] == streamMark {
		(*serve)(c)
		return
	}
	if serve := t.serveTLS.Load(); serve != nil && first[0] == tlsMark {
		(*serve)(c)
		return
	}
	c.unread = first[:n]
	select {
	case t.streams <- c:
	case <-t.ctx.Done():
		_ = c.Close()
	}
}

func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if !t.adv.IsValid() {
		return t.inner.FinalAdvertiseAddr(ip, port)
	}
	return t.adv.Addr().AsSlice(), int(t.adv.Port()), nil
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.inner.PacketCh() }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	t.metrics.wireBytes.WithLabelValues("out", "udp").Add(float64(len(b)))
	if len(b) > 0 && b[0] == labelMark && t.names.applies(a) {
		b = slices.Clone(b)
		nameDatagram(b, a.Name)
	}
	if n, ok := t.inner.(*customTransport); ok {
		return n.WriteToAddress(b, a)
	}
	return t.inner.WriteTo(b, a.Addr)
}

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := t.dial(a.Addr, timeout)
	if err != nil {
		return nil, err
	}
	tracked, err := t.track(c, false)
	if err != nil {
		return nil, err
	}
	if t.names.applies(a) {
		if err := nameStream(tracked, a.Name, timeout); err != nil {
			_ = tracked.Close()
			return nil, err
		}
	}
	return tracked, nil
}

// dialStream connects for OpenStream. A custom transport cannot cancel a dial, so it runs in the background.
func (t *transport) dialStream(ctx context.Context, addr string) (*trackedConn, error) {
	var conn *trackedConn
	dialed := make(chan error)
	go func() {
		c, err := t.dial(addr, handshakeTimeout)
		if err == nil {
			conn, err = t.track(c, false)
		}
		select {
		case dialed <- err:
		case <-ctx.Done():
			if err == nil {
				_ = conn.Close()
			}
		}
	}()
	select {
	case err := <-dialed:
		if err == nil {
			conn.trust()
		}
		return conn, err
	case <-ctx.Done():
		return nil, fmt.Errorf("connect to %s: %w", addr, ctx.Err())
	}
}

// dial opens a TCP connection. Closing the transport cancels it, except with a custom transport.
func (t *transport) dial(addr string, timeout time.Duration) (net.Conn, error) {
	if _, real := t.inner.(*sockets); real {
		return (&net.Dialer{Timeout: timeout}).DialContext(t.ctx, "tcp", addr)
	}
	return t.inner.DialTimeout(addr, timeout)
}

// Shutdown closes all streams and the inner transport. While the inner transport shuts down,
// Shutdown drains its channels. Its listener goroutines block until those channels are read, and
// memberlist does not read them if it failed to start.
func (t *transport) Shutdown() error {
	t.mu.Lock()
	conns := t.conns
	t.conns = nil
	t.mu.Unlock()
	for c := range conns {
		_ = c.Conn.Close()
	}
	t.cancel()
	down := make(chan struct{})
	t.wg.Go(func() { t.drain(down) })
	err := t.inner.Shutdown()
	close(down)
	t.wg.Wait()
	return err
}

func (t *transport) drain(down <-chan struct{}) {
	for {
		select {
		case c := <-t.inner.StreamCh():
			_ = c.Close()
		case <-t.inner.PacketCh():
		case <-down:
			return
		}
	}
}

// track registers a stream, or closes it if there are too many or the transport is
// closed.
func (t *transport) track(c net.Conn, accepted bool) (*trackedConn, error) {
	tc := &trackedConn{Conn: c, t: t, left: maxStreamBytes}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.conns == nil {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	if accepted {
		tc.host = remoteHost(c)
		if !t.makeRoomLocked(tc.host) {
			_ = c.Close()
			return nil, net.ErrClosed
		}
		t.in = append(t.in, tc)
	}
	t.conns[tc] = struct{}{}
	return tc, nil
}

// makeRoomLocked reports whether a host may have another inbound connection. At maxInbound, it closes the
// oldest connection of the host that has the most, if that host then still has as many as this one. So
// the stalled connections of one host cannot keep the others out.
func (t *transport) makeRoomLocked(host string) bool {
	if len(t.in) < maxInbound {
		return true
	}
	t.metrics.refused.WithLabelValues(reasonBusy).Inc()
	held := map[string]int{}
	for _, c := range t.in {
		held[c.host]++
	}
	oldest := slices.MaxFunc(t.in, func(a, b *trackedConn) int { return held[a.host] - held[b.host] }) // the first among equals
	if held[oldest.host]-1 < held[host]+1 {
		return false
	}
	t.uncountLocked(oldest)
	_ = oldest.Conn.Close()
	return true
}

// uncountLocked stops counting a connection towards maxInbound.
func (t *transport) uncountLocked(c *trackedConn) {
	t.in = slices.DeleteFunc(t.in, func(other *trackedConn) bool { return other == c })
}

// remoteHost returns "" for the connections of a custom transport that has no host:port addresses.
func remoteHost(c net.Conn) string {
	host, _, _ := net.SplitHostPort(fmt.Sprint(c.RemoteAddr()))
	return host
}

type trackedConn struct {
	net.Conn
	t      *transport
	host   string // the remote IP address of an inbound connection
	left   int64  // bytes that may still be read; one reader at a time
	unread []byte // the bytes that dispatch has already read
	// notGossip keeps a proxy's bytes out of the metrics.
	notGossip bool
}

func (c *trackedConn) count(direction string, n int) {
	if !c.notGossip {
		c.t.metrics.wireBytes.WithLabelValues(direction, "tcp").Add(float64(n))
	}
}

// trust exempts an authenticated stream from maxStreamBytes and maxInbound, which exist to protect
// memberlist. Code that uses OpenStream or OnStream has its own limits, and its streams must not
// use up the inbound connections that memberlist's push/pull needs.
func (c *trackedConn) trust() {
	c.left = math.MaxInt64
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	c.t.uncountLocked(c)
}

func (c *trackedConn) Read(b []byte) (int, error) {
	if len(c.unread) > 0 {
		n := copy(b, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	if c.left <= 0 {
		return 0, errStreamTooLong
	}
	n, err := c.Conn.Read(b[:min(int64(len(b)), c.left)])
	c.left -= int64(n)
	c.count("in", n)
	return n, err
}

func (c *trackedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.count("out", n)
	return n, err
}

// NetConn returns the socket, which shows whether a proxy has hung up.
func (c *trackedConn) NetConn() net.Conn { return c.Conn }

// Close may be called more than once.
func (c *trackedConn) Close() error {
	c.t.mu.Lock()
	delete(c.t.conns, c)
	c.t.uncountLocked(c)
	c.t.mu.Unlock()
	return c.Conn.Close()
}
