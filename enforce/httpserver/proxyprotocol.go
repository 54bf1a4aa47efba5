package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pires/go-proxyproto"
)

const (
	textHeaderMax = 107         // the maximum length of a version 1 header
	warnEvery     = time.Minute // limits the log rate, because a misconfigured load balancer fails on every connection
)

// relayed is a connection from a load balancer that names its client by the PROXY protocol.
// readRelay fills it in before anything else reads from it.
type relayed struct {
	net.Conn
	client net.Addr
	named  bool   // client is from the header, and not the load balancer
	ahead  []byte // bytes that were read after the PROXY header
}

// relays counts a server's PROXY protocol failures, and limits the rate of their warnings.
type relays struct {
	failures atomic.Int64
	nextWarn atomic.Int64 // in nanoseconds after conns.begin
}

// expectRelay wraps the connection to read a PROXY protocol header, if its peer is in one of the
// networks in from. The header is mandatory for such a peer. If it were optional, a client behind a
// load balancer that sends no header could send a forged one.
func expectRelay(c net.Conn, from []netip.Prefix) (_ net.Conn, isRelayed bool) {
	peer, ok := c.RemoteAddr().(*net.TCPAddr)
	if !ok || !slices.ContainsFunc(from, func(n netip.Prefix) bool { return n.Contains(peer.AddrPort().Addr().Unmap().WithZone("")) }) {
		return c, false
	}
	return &relayed{Conn: c, client: peer}, true
}

func (r *relayed) RemoteAddr() net.Addr { return r.client }

func (r *relayed) Read(p []byte) (int, error) {
	if len(r.ahead) == 0 {
		return r.Conn.Read(p)
	}
	n := copy(p, r.ahead)
	r.ahead = r.ahead[n:]
	return n, nil
}

// CloseWrite lets net/http half-close the connection.
func (r *relayed) CloseWrite() error { return CloseWrite(r.Conn) }

// readRelay reads the header from c, which wraps r. If that fails, it closes c.
func (s *Server) readRelay(c *conn, r *relayed) (ok bool) {
	defer context.AfterFunc(s.stopped, func() { _ = c.Close() })()
	_ = c.SetReadDeadline(time.Now().Add(s.cfg.HeaderTimeout)) // if it fails, so does the read
	in := bufio.NewReaderSize(r.Conn, textHeaderMax)
	first, err := in.Peek(1)
	if err != nil { // a health check that only connects
		_ = c.Close()
		return false
	}
	if first[0] == proxyproto.SIGV1[0] {
		awaitLine(in)
	}
	header, err := proxyproto.Read(in)
	if err != nil {
		s.failRelay(r, err)
		_ = c.Close()
		return false
	}
	// Use the header's source address only for a proxied connection. Any other connection is the
	// load balancer's own, such as a health check.
	if client, ok := header.SourceAddr.(*net.TCPAddr); ok && header.Command.IsProxy() {
		r.client, r.named = client, true
	}
	r.ahead, _ = in.Peek(in.Buffered())
	_ = c.SetReadDeadline(time.Time{})
	return true
}

// awaitLine buffers input up to the end of a line, because the library rejects a version 1 header
// that arrives in pieces.
func awaitLine(in *bufio.Reader) {
	for {
		if have, _ := in.Peek(in.Buffered()); bytes.IndexByte(have, '\n') >= 0 {
			return
		}
		if _, err := in.Peek(in.Buffered() + 1); err != nil {
			return
		}
	}
}

func (s *Server) failRelay(r *relayed, err error) {
	s.relay.failures.Add(1)
	if s.mayWarn(&s.relay.nextWarn) {
		s.log.Warn("connection closed: its peer is in proxy_protocol_from, but sent no valid PROXY header; "+
			"fix: turn the PROXY protocol on at the load balancer, also for its health checks, or take this peer off the list",
			"peer", r.client.String(), "err", err)
	}
}

// mayWarn limits the rate of one kind of warning. nextWarn is in nanoseconds after conns.begin.
func (s *Server) mayWarn(nextWarn *atomic.Int64) bool {
	now, next := int64(time.Since(s.conns.begin)), nextWarn.Load()
	return now >= next && nextWarn.CompareAndSwap(next, now+int64(warnEvery))
}
