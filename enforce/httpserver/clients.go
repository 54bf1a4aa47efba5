package httpserver

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/clientaddr"
)

// A closed connection stays counted for its client until its refusals are paid for. Otherwise each
// new connection would bring a new burst. These constants bound that memory.
const (
	closedCountedMax = 1 << 15
	closedCountedFor = time.Minute
	excessPlacesMax  = 15 // see place.close
)

// clients counts the connections of each client, for Config.ConnectionsPerClient.
type clients struct {
	refused  atomic.Int64
	nextWarn atomic.Int64 // in nanoseconds after conns.begin

	mu     sync.Mutex // guards the following fields; acquired before pauses.mu
	counts map[netip.Prefix]int
	closed int // the connections in counts that are closed
}

// place is what one connection adds to its client's count.
type place struct {
	of     *clients
	client netip.Prefix

	// Guarded by clients.mu.
	size  int
	timer *time.Timer // runs release; nil unless the connection is closed and still counted
}

// admitClient applies the limits that depend on the client's address, once that is known. It closes c
// and returns false if the client has too many connections.
func (s *Server) admitClient(c *conn) (ok bool) {
	if s.pauses == nil && s.cfg.ConnectionsPerClient == 0 {
		return true
	}
	client, isClient := s.clientOf(c)
	if !isClient {
		return true
	}
	if most := s.cfg.ConnectionsPerClient; most > 0 {
		p := s.conns.clients.add(client, most)
		if p == nil {
			s.refuseClient(client)
			_ = c.Close()
			return false
		}
		c.place.Store(p)
	}
	if s.pauses != nil {
		c.pauser.Store(&Pauser{of: s.pauses, conn: c, wake: make(chan struct{}, 1)})
	}
	return true
}

// clientOf returns the network that identifies a connection's client. isClient is false for a trusted
// proxy, a load balancer's own connection and a Unix socket.
func (s *Server) clientOf(c *conn) (client netip.Prefix, isClient bool) {
	peer, isTCP := c.RemoteAddr().(*net.TCPAddr)
	if r, ok := c.Conn.(*relayed); !isTCP || ok && !r.named {
		return client, false
	}
	address := peer.AddrPort().Addr().Unmap().WithZone("")
	if slices.ContainsFunc(s.cfg.Proxies, func(n netip.Prefix) bool { return n.Contains(address) }) {
		return client, false
	}
	address = clientaddr.Unwrap(address)
	return netip.PrefixFrom(address, min(address.BitLen(), clientaddr.DefaultBits)).Masked(), true
}

func (s *Server) refuseClient(client netip.Prefix) {
	s.conns.clients.refused.Add(1)
	if s.mayWarn(&s.conns.clients.nextWarn) {
		s.log.Warn("connection closed: its client has reached limits.connections_per_client, counting closed connections that had refusals; "+
			"fix: if it is your own proxy or load balancer, list it in trusted_peers, or in proxy_protocol_from if it sends the PROXY protocol; "+
			"any other address that you list escapes this limit; if many visitors share the address, raise the limit",
			"client", client.String(), "limit", s.cfg.ConnectionsPerClient)
	}
}

// add returns nil if the client has no free place.
func (s *clients) add(client netip.Prefix, most int) *place {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts[client] >= most {
		return nil
	}
	if s.counts == nil {
		s.counts = map[netip.Prefix]int{}
	}
	s.counts[client]++
	return &place{of: s, client: client, size: 1}
}

// close releases the place of a closed connection, or keeps it until the connection's refusals are
// paid for. pauser may be nil. It is called again for each refusal after the close, because an HTTP/2
// connection can end before its handlers have run.
//
// A connection that is closed beyond its burst takes a further place for each refusal in excess. Such
// a client has usually sent hundreds of streams at once, of which only a few count as debt.
func (p *place) close(pauser *Pauser) {
	s := p.of
	s.mu.Lock()
	defer s.mu.Unlock()
	debt, excess := pauser.debt()
	if debt == 0 || p.timer == nil && s.closed == closedCountedMax {
		p.resizeLocked(0)
		return
	}
	p.resizeLocked(1 + min(excess, excessPlacesMax))
	if p.timer == nil {
		s.closed++
		p.timer = time.AfterFunc(closedCountedFor, p.release)
	}
	p.timer.Reset(min(debt, closedCountedFor))
}

func (p *place) release() {
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.resizeLocked(0)
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
		p.of.closed--
	}
}

func (p *place) resizeLocked(size int) {
	counts := p.of.counts
	counts[p.client] += size - p.size
	p.size = size
	if counts[p.client] == 0 {
		delete(counts, p.client)
	}
}
