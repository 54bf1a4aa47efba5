package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/enforce/httpserver"
)

// upgrades returns the protocols in the client's Upgrade header that may be offered to the backend.
// It omits those that carry HTTP, such as h2c and TLS, because any number of requests could pass
// uncharged through such a tunnel. The client then gets a normal HTTP/1.1 response, as RFC 9110,
// 7.8 allows. Returning an error instead would lock out clients that offer h2c or TLS with every
// request, as Java's do.
func (o *outbound) upgrades() (offers []string) {
	r := o.in
	lines := r.Header["Upgrade"]
	if len(lines) == 0 || r.ProtoMajor != 1 || r.ProtoMinor == 0 || !hasToken(r.Header["Connection"], "upgrade") {
		return nil
	}
	for offer := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		offer = strings.TrimSpace(offer)
		name, _, _ := strings.Cut(strings.ToLower(offer), "/")
		name, _, _ = strings.Cut(name, "-") // drafts, such as h2c-14
		if name == "h2c" || name == "h2" || name == "http" || name == "tls" || !httpguts.ValidHeaderFieldName(name) {
			o.proxy.counts[Declined].Add(1)
			continue
		}
		offers = append(offers, offer)
	}
	return offers
}

// spellWebSocket changes Go's canonical "Sec-Websocket" in header names to the spelling of RFC
// 6455. Many small servers and clients accept no other.
func spellWebSocket(h http.Header) {
	for name, v := range h {
		if rest, ok := strings.CutPrefix(name, "Sec-Websocket-"); ok {
			delete(h, name)
			h["Sec-WebSocket-"+rest] = v
		}
	}
}

// tunnel connects client and backend after a 101 response. The entire tunnel counts as one request,
// and data for the client is written through out.
func (rs *Response) tunnel(out responseWriter) *Problem {
	res, h := rs.res, rs.w.Header()
	rs.proxy.pool.recovered(rs.backend, rs.endpoint)
	h["Connection"] = []string{"Upgrade"}
	h["Upgrade"] = res.Header["Upgrade"]
	client, buffered, err := http.NewResponseController(rs.w).Hijack()
	if err != nil {
		clear(h)
		return &Problem{Status: http.StatusInternalServerError, Detail: "this connection cannot be upgraded"}
	}
	defer client.Close()
	spellWebSocket(h)
	head := http.Response{
		StatusCode: res.StatusCode, Status: res.Status, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: h,
	}
	if head.Write(client) == nil {
		rs.join(client, buffered, out)
	}
	return nil
}

// join copies data in both directions until the backend closes or the client is gone. from yields
// the bytes that the client sent before the switch, and then the rest.
func (rs *Response) join(client net.Conn, from io.Reader, out responseWriter) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(rs.in.Context()))
	var copying sync.WaitGroup
	defer func() {
		cancel()
		client.Close()
		rs.res.Body.Close()
		copying.Wait()
	}()
	out.ctx, out.to = ctx, client
	closer := &closeSender{to: client}
	ours, _ := client.(httpserver.Hijacked) // nil if the handler is not running in an httpserver.Server
	var draining <-chan struct{}
	// WebSocket is the only protocol for which the proxy can send a close frame.
	if ours != nil && strings.EqualFold(rs.res.Header.Get("Upgrade"), "websocket") {
		out.to = closer
		draining = ours.Draining()
	}
	copying.Go(func() {
		defer cancel()
		_, err := io.Copy(rs.back, io.TeeReader(from, rs.idle))
		if err == nil && ours != nil && httpserver.CloseWrite(rs.back) == nil {
			_ = ours.AwaitReset() // the client has half-closed, but the backend may still send
		}
	})
	copying.Go(func() {
		defer cancel()
		_, _ = out.copy(rs.res.Body, &rs.proxy.buffers)
	})
	for {
		select {
		case <-draining:
			closer.requestClose()
			draining = nil
		case <-rs.idle.done():
			rs.countCut(rs.idle.cause)
			return
		case <-ctx.Done():
			return
		}
	}
}

// FilterTunnel passes what the client sends after a 101 response through a filter. An error of the
// filter closes the tunnel.
func (rs *Response) FilterTunnel(filter func(backend io.Writer) io.Writer) {
	rs.back = filtered{filter(rs.back), rs.back}
}

type filtered struct {
	io.Writer
	backend io.Writer
}

func (f filtered) CloseWrite() error { return httpserver.CloseWrite(f.backend) }
