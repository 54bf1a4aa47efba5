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
)

// clients counts the connections of each client, for Config.ConnectionsPerClient.
type clients struct {
	refused  atomic.Int64
	nextWarn atomic.Int64 // in nanoseconds after conns.begin

	mu     sync.Mutex // guards the following fields
	counts map[netip.Prefix]int
	closed int // the connections in counts that are closed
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
		if !s.conns.clients.add(client, most) {
			s.refuseClient(client)
			_ = c.Close()
			return false
		}
		c.client.Store(&client)
	}
	if s.pauses != nil {
		c.pauser.Store(&Pauser{of: s.pauses, wake: make(chan struct{}, 1)})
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
		s.log.Warn("connection closed: its client has reached limits.connections_per_client; "+
			"fix: if it is your proxy or load balancer, list it in trusted_peers or proxy_protocol_from; if many visitors share the address, raise the limit",
			"client", client.String(), "limit", s.cfg.ConnectionsPerClient)
	}
}

func (s *clients) add(client netip.Prefix, most int) (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts[client] >= most {
		return false
	}
	if s.counts == nil {
		s.counts = map[netip.Prefix]int{}
	}
	s.counts[client]++
	return true
}

// removeAfter stops counting a closed connection after a delay.
func (s *clients) removeAfter(client netip.Prefix, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delay == 0 || s.closed == closedCountedMax {
		s.removeLocked(client)
		return
	}
	s.closed++
	time.AfterFunc(min(delay, closedCountedFor), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.closed--
		s.removeLocked(client)
	})
}

func (s *clients) removeLocked(client netip.Prefix) {
	if s.counts[client]--; s.counts[client] == 0 {
		delete(s.counts, client)
	}
}
