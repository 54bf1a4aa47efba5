package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"

	"github.com/subak-io/subak/enforce/internal/httpclient"
)

// Over HTTP/2, net/http resends a request by itself if the request has no body, or if its
// connection ended before the stream began. This cannot be disabled. net/http pauses for 1, 2, 4
// ... 32 seconds between such tries, and never gives up as long as each try gets a new connection.
// So the proxy cancels an attempt as soon as the transport takes a second connection for it, before
// anything is written to that connection. [Exchange.sendWithResends] then decides whether to
// resend.

// errStreamRetried ends an attempt that the HTTP/2 transport was about to retry. The transport does
// not reveal why it retries, so the backend may have processed the request. The request is
// therefore not sent to another backend.
var errStreamRetried = errors.New("the HTTP/2 stream ended without an answer")

// Over HTTP/1, net/http resends a request without a body if its reused connection was closed, and
// its method or an Idempotency-Key allows that. net/http tries every idle connection in turn. A
// request that crashes the backend's handler could thus be sent a thousand times but charged once,
// and a dead backend would be detected only after all those tries. So the proxy blocks these
// resends, and itself resends once, on a new connection.

// errStale ends an attempt that the transport was about to repeat over HTTP/1.
var errStale = httpclient.ErrStale

// exchangeKey is the context key under which an outgoing request carries its Exchange.
type exchangeKey struct{}

// exchangeContext is context.WithValue for exchangeKey. As a field of the Exchange, it needs no
// allocation.
type exchangeContext struct {
	context.Context
	x *Exchange
}

func (c *exchangeContext) Value(key any) any {
	if key == (exchangeKey{}) {
		return c.x
	}
	return c.Context.Value(key)
}

// stopRepeat serves as http.Transport.Proxy, which is the only hook that can abort a request before
// it takes a connection. It blocks the transport's own HTTP/1 retries, and runs on the handler's
// goroutine.
func stopRepeat(r *http.Request) (proxy *url.URL, err error) {
	if x, ok := r.Context().Value(exchangeKey{}).(*Exchange); ok && x.overHTTP1 && r.Body == nil {
		err = errStale
	}
	return nil, err
}

// sendOnce makes one round trip. It fails with errStreamRetried if the HTTP/2 transport tries to
// resend the request.
func (x *Exchange) sendOnce(transport http.RoundTripper) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(x.out.Context())
	x.cancel = cancel
	res, err := transport.RoundTrip(x.out.WithContext(ctx))
	if err != nil && errors.Is(context.Cause(ctx), errStreamRetried) {
		err = errStreamRetried
	}
	if err != nil && !x.hasConnection && timedOut(err) && !neverConnected(err) {
		err = &net.OpError{Op: "dial", Net: "tcp", Err: err} // in the TLS handshake, which waits for the backend's accept
	}
	return res, err
}

func (x *Exchange) endAttempt() {
	x.hasConnection, x.overHTTP1 = false, false
	if x.cancel != nil {
		x.cancel(nil)
		x.cancel = nil
	}
}

// gotConn runs on the handler's goroutine, each time that the transport takes a connection.
func (x *Exchange) gotConn(info httptrace.GotConnInfo) {
	if x.steered != nil {
		x.steered.connected.Store(x.proxy.pool.Now())
	}
	offeredHTTP2 := x.cancel != nil
	x.overHTTP1 = !offeredHTTP2 || !x.speaksHTTP2(info.Conn)
	x.surplus.watch(info, x.overHTTP1)
	if offeredHTTP2 {
		x.wire.lacksHTTP2.Store(x.overHTTP1)
	}
	if !x.overHTTP1 {
		x.wire.expectReply(backendConnOf(info.Conn), x.proxy.pool.Now())
	}
	// Cancel a resend by the transport only over HTTP/2. Over HTTP/1, a cancelled request may still
	// be written.
	if x.hasConnection && !x.overHTTP1 {
		x.cancel(errStreamRetried)
	}
	x.hasConnection = true
}

// speaksHTTP2 reports whether a connection to the last attempt's backend uses HTTP/2, either by
// configuration (h2c) or by negotiation in TLS.
func (x *Exchange) speaksHTTP2(conn net.Conn) bool {
	if x.last.backend.link.scheme == "h2c" {
		return true
	}
	c, secure := conn.(*tls.Conn)
	return secure && c.ConnectionState().NegotiatedProtocol == "h2"
}
