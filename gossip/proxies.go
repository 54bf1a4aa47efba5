package gossip

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
)

// tlsMark is the first byte of a TLS handshake. No gossip stream begins with it.
const tlsMark = 22

// proxyPort shares the gossip TCP port with proxies whose own node is down, because that port is open
// between the machines already. Their connections never reach memberlist or a stream.
type proxyPort struct {
	handler atomic.Pointer[proxyHandler]
}

type proxyHandler struct {
	handshake func(context.Context, net.Conn) (*tls.Conn, error)
	serve     func(*tls.Conn)
}

// OnTLS passes each connection that begins with TLS to handshake, which must authenticate the client.
// If that succeeds, serve gets the result. It must not block, and must close the connection.
// Close also closes these connections.
func (p *proxyPort) OnTLS(handshake func(context.Context, net.Conn) (*tls.Conn, error), serve func(*tls.Conn)) {
	p.handler.Store(&proxyHandler{handshake, serve})
}

// serveTLS handles an untrusted connection whose first byte, tlsMark, has been read.
func (p *proxyPort) serveTLS(c *trackedConn) {
	h := p.handler.Load()
	if h == nil {
		_ = c.Close()
		return
	}
	c.unread = []byte{tlsMark}
	ctx, cancel := context.WithTimeout(c.t.ctx, handshakeTimeout)
	defer cancel()
	conn, err := h.handshake(ctx, c)
	if err != nil {
		_ = c.Close()
		return
	}
	c.trust()
	c.notGossip = true
	h.serve(conn)
}
