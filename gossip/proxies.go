package gossip

import (
	"context"
	"crypto/tls"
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
	config *tls.Config
	serve  func(*tls.Conn)
}

// OnTLS passes each connection that completes a TLS handshake to serve, which must not block and must
// close it. config must authenticate the client. Close also closes these connections.
func (p *proxyPort) OnTLS(config *tls.Config, serve func(*tls.Conn)) {
	p.handler.Store(&proxyHandler{config, serve})
}

// serveTLS handles an untrusted connection whose first byte, tlsMark, has been read.
func (p *proxyPort) serveTLS(c *trackedConn) {
	h := p.handler.Load()
	if h == nil {
		_ = c.Close()
		return
	}
	c.unread = []byte{tlsMark}
	conn := tls.Server(c, h.config)
	ctx, cancel := context.WithTimeout(c.t.ctx, handshakeTimeout)
	defer cancel()
	if conn.HandshakeContext(ctx) != nil {
		_ = c.Close()
		return
	}
	c.trust()
	c.notGossip = true
	h.serve(conn)
}
