package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
)

// This file serves proxies that connect to a port that the Server does not own. It wraps their sockets below
// TLS, so that [Abandoned] can examine them. They are not guarded (guarded.go): a proxy never closes
// only its sending half, so its FIN cancels the request at once.

var errTooManyConnections = errors.New("too many connections")

// Adopt performs the TLS handshake of a connection that another listener has accepted, and closes it on failure.
// Pass the result to [Server.ServeAdopted], or use it otherwise. [Server.Close] closes it in either case.
func (s *Server) Adopt(ctx context.Context, raw net.Conn, config *tls.Config) (*tls.Conn, error) {
	c := s.conns.track(raw, &s.cfg)
	if c == nil {
		s.refused.Add(1)
		return nil, errors.Join(errTooManyConnections, raw.Close())
	}
	defer c.head.await(false) // or the input of another protocol would count as one endless head
	return s.handshake(ctx, c, config)
}

// ServeAdopted serves a connection from [Server.Adopt], and returns at once.
func (s *Server) ServeAdopted(t *tls.Conn) { s.handOver(t) }

// isAdoptedHTTP1 reports whether c is neither guarded nor HTTP/2.
func isAdoptedHTTP1(c net.Conn) bool {
	t, ok := c.(*tls.Conn)
	return ok && t.ConnectionState().NegotiatedProtocol != "h2"
}
