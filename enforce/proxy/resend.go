package proxy

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"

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

// sendHTTP2 makes one round trip. It fails with errStreamRetried if the transport tries to resend the
// request.
func (x *Exchange) sendHTTP2() (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(x.out.Context())
	x.cancel = cancel
	res, err := x.wire.http2.RoundTrip(x.out.WithContext(ctx))
	if err != nil && errors.Is(context.Cause(ctx), errStreamRetried) {
		err = errStreamRetried
	}
	return res, err
}

// sendHTTP1 makes one round trip, and a second if the backend has closed an idle connection. That one gets
// a new connection. If it tried the other idle ones, a request that crashes the backend's handler could be
// sent a thousand times but charged once.
func (x *Exchange) sendHTTP1() (*http.Response, error) {
	res, err := x.wire.http1.RoundTrip(x.out)
	if errors.Is(err, httpclient.ErrStale) {
		x.shared = true
		res, err = x.wire.http1.Resend(x.out)
	}
	if err != nil && x.hasConnection && x.out.Context().Err() == nil && !timedOut(err) && x.body.failure() == nil {
		x.wire.hasHTTP1.Store(false) // another server may have taken the address
	}
	return res, err
}

func (x *Exchange) endAttempt() {
	x.hasConnection = false
	if x.cancel != nil {
		x.cancel(nil)
		x.cancel = nil
	}
}

// gotConn runs on the handler's goroutine, each time that a client takes a connection.
func (x *Exchange) gotConn(info httptrace.GotConnInfo) {
	if x.steered != nil {
		x.steered.connected.Store(x.proxy.pool.Now())
	}
	if overHTTP2 := x.cancel != nil; overHTTP2 {
		x.wire.expectReply(backendConnOf(info.Conn), x.proxy.pool.Now())
		if x.hasConnection {
			x.cancel(errStreamRetried)
		}
	}
	x.hasConnection = true
}
