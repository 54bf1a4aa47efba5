package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
)

// Over HTTP/2, net/http resends a request by itself if the request has no body, or if its
// connection ended before the stream began. This cannot be disabled. It pauses for 1, 2, 4 ... 32
// seconds between such tries, and has no bound while each gets a new connection. So an attempt is
// cancelled when the transport takes a second connection for it, which is before it writes anything
// there, and [Exchange.sendWithResends] decides whether to resend.

// errStreamRetried ends an attempt that the HTTP/2 transport was about to retry. The transport does
// not reveal the reason, so the request does not count as unprocessed, and goes to no other
// backend.
var errStreamRetried = errors.New("the HTTP/2 stream ended without an answer")

// Over HTTP/1, net/http repeats a request without a body if its idle connection was closed and its method
// or an Idempotency-Key allows that. It tries one idle connection after another. A request that crashes
// its handler would reach the backend a thousand times for one charge, and a dead backend would be noticed
// that late. So the repeat is made here, once, on a new connection.

// errStale ends an attempt that the transport was about to repeat over HTTP/1.
var errStale = errors.New("the idle connection was closed")

// exchangeKey finds the exchange in the context of its outgoing request.
type exchangeKey struct{}

// stopRepeat serves as http.Transport.Proxy, which is the only hook that can abort a request before
// it takes a connection. It blocks the transport's own HTTP/1 retries, and runs on the handler's
// goroutine.
func stopRepeat(r *http.Request) (proxy *url.URL, err error) {
	if x, ok := r.Context().Value(exchangeKey{}).(*Exchange); ok && x.overHTTP1 && r.Body == nil {
		err = errStale
	}
	return nil, err
}

// sendOnce is a round trip with at most one HTTP/2 stream.
func (x *Exchange) sendOnce(transport http.RoundTripper) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(x.out.Context())
	x.cancel = cancel
	res, err := transport.RoundTrip(x.out.WithContext(ctx))
	if err != nil && errors.Is(context.Cause(ctx), errStreamRetried) {
		err = errStreamRetried
	}
	return res, err
}

func (x *Exchange) endAttempt() {
	x.connections, x.overHTTP1 = 0, false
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
	c, secure := info.Conn.(*tls.Conn)
	x.overHTTP1 = x.cancel == nil || x.backend.link.scheme != "h2c" && (!secure || c.ConnectionState().NegotiatedProtocol != "h2")
	// Over HTTP/1, a cancelled request may still be written.
	if x.connections++; x.connections > 1 && !x.overHTTP1 {
		x.cancel(errStreamRetried)
	}
}
