package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// An https:// backend gets HTTP/1.1, unless the request or the backend needs HTTP/2. Over HTTP/2, the
// data of a slow download waits in the node, so each response has a window (streamWindow), which also
// limits a fast one. Over HTTP/1.1 it waits in the kernel, which adapts its window.
//
// A handshake that shows the wrong choice fails with errOtherProtocol, before any of the request is sent.

const (
	handshakeTimeout = 5 * time.Second
	// recheckHTTP2 is how long a backend that has declined HTTP/2 is not asked again.
	recheckHTTP2 = 10 * time.Second
	// protocolTries allows for HTTP/1.1, then HTTP/2, and HTTP/1.1 again once that is declined too.
	protocolTries = 3
)

var errOtherProtocol = &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("the backend does not speak this version of HTTP")}

// needsHTTP2 reports whether HTTP/1.1 may be unable to carry the request: it is a gRPC call, or it comes from an
// HTTP/2 client, and may be a bidirectional stream or has trailers. gRPC-Web is made for HTTP/1.1.
func (o *outbound) needsHTTP2() bool {
	if o.in.ProtoMajor >= 2 && (o.out.ContentLength < 0 || o.out.Trailer != nil) {
		return true
	}
	kind := o.out.Header.Get("Content-Type")
	return strings.HasPrefix(kind, "application/grpc") && !strings.HasPrefix(kind, "application/grpc-web")
}

// usesHTTP2 chooses the protocol for a request through w.
func (x *Exchange) usesHTTP2(w *transports) bool {
	switch scheme := x.last.backend.link.scheme; {
	case len(x.offers) > 0: // HTTP/2 has no upgrades
		return false
	case scheme != "https":
		return scheme == "h2c"
	}
	return w.lacksHTTP1.Load() || x.needsHTTP2() && x.proxy.pool.Now() >= w.lacksHTTP2Until.Load()
}

// handshake starts TLS on c, and offers the given protocols.
func (l *link) handshake(ctx context.Context, c net.Conn, protocols ...string) (*tls.Conn, error) {
	config := l.tlsConfig(l.hostname())
	config.NextProtos = protocols
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secure := tls.Client(c, config)
	err := secure.HandshakeContext(ctx)
	if timedOut(err) { // the handshake waits for the backend's accept
		err = &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return secure, err
}

// startHTTP2 is the handshake of w.http2.
func (l *link) startHTTP2(ctx context.Context, w *transports, c net.Conn) (net.Conn, error) {
	secure, err := l.handshake(ctx, c, "h2", "http/1.1")
	if err != nil {
		c.Close()
		return nil, err
	}
	if secure.ConnectionState().NegotiatedProtocol == "h2" {
		return secure, nil
	}
	_ = secure.Close()
	w.lacksHTTP2Until.Store(l.deps.Now() + int64(recheckHTTP2))
	w.hasHTTP1.Store(true)
	w.lacksHTTP1.Store(false)
	return nil, errOtherProtocol
}

// startHTTP1 is the handshake of w.http1. It does not offer HTTP/2, because servers prefer that.
//
// A backend may confirm no protocol. Some of those speak only HTTP/1.1, some only HTTP/2, and some both.
// A client's request must not be lost in finding out, so the backend is asked first.
func (l *link) startHTTP1(ctx context.Context, w *transports, c net.Conn) (*tls.Conn, error) {
	secure, err := l.handshake(ctx, c, "http/1.1")
	switch {
	case err != nil && strings.HasSuffix(err.Error(), "tls: no application protocol"): // crypto/tls does not export the alert
		w.lacksHTTP1.Store(true)
		return nil, errOtherProtocol
	case err != nil || secure.ConnectionState().NegotiatedProtocol != "" || w.hasHTTP1.Load():
		return secure, err
	}
	speaks, reusable := l.askForHTTP1(secure)
	if speaks {
		w.hasHTTP1.Store(true)
	}
	w.lacksHTTP1.Store(!w.hasHTTP1.Load()) // another request may have found out meanwhile
	if !reusable {
		return nil, errOtherProtocol
	}
	return secure, nil
}

// askForHTTP1 sends the request that has no effect (RFC 9110, 9.3.7).
func (l *link) askForHTTP1(c net.Conn) (speaks, reusable bool) {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout)) // if it fails, so does the read
	defer func() { _ = c.SetDeadline(time.Time{}) }()
	fmt.Fprintf(c, "OPTIONS * HTTP/1.1\r\nHost: %s\r\nUser-Agent: subak-probe\r\n\r\n", l.asciiHost())
	in := bufio.NewReader(io.LimitReader(c, bufferBytes))
	res, err := http.ReadResponse(in, nil) //nolint:bodyclose // closing would wait for the body, and c is closed if there is one
	if err != nil || res.Proto != "HTTP/1.1" || res.StatusCode == http.StatusHTTPVersionNotSupported {
		return false, false
	}
	whole := res.StatusCode == http.StatusOK && res.ContentLength == 0
	return true, whole && !res.Close && in.Buffered() == 0
}
