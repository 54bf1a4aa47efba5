package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptrace"
)

// Over HTTP/2, net/http sends a request again by itself if that has no body, or if its connection
// ended before the stream began. It cannot be told not to. It pauses for 1, 2, 4 ... 32 seconds
// between such tries, and has no bound while each gets a new connection. So an attempt is
// cancelled when the transport takes a second connection for it, which is before it writes
// anything there, and [Exchange.insist] decides about the next one.

// errTurnedBack ends an attempt that the transport was about to repeat. It does not say why, so
// the request does not count as unprocessed, and goes to no other backend.
var errTurnedBack = errors.New("the HTTP/2 stream ended without an answer")

// sendOnce is a round trip with at most one HTTP/2 stream.
func (x *Exchange) sendOnce(transport http.RoundTripper) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(x.out.Context())
	x.cancel, x.connections, x.trace.GotConn = cancel, 0, x.gotConn
	res, err := transport.RoundTrip(x.out.WithContext(ctx))
	if err != nil && errors.Is(context.Cause(ctx), errTurnedBack) {
		err = errTurnedBack
	}
	return res, err
}

func (x *Exchange) endAttempt() {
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
	if x.connections++; x.connections == 1 || x.cancel == nil {
		return
	}
	// Over HTTP/1, a cancelled request may still be written.
	if c, secure := info.Conn.(*tls.Conn); x.backend.link.scheme == "h2c" || secure && c.ConnectionState().NegotiatedProtocol == "h2" {
		x.cancel(errTurnedBack)
	}
}
