package gate

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/proxy"
)

// proxiedHolds settles the holds of a proxied request. Each hold is settled before the client can
// see the event that ends it: the status before the response's head is sent, and the slots before
// its last byte. A client that sends one request at a time is therefore never refused because of its
// previous request.
//
// If a backend may have received the request but its status is unknown, as after a timeout, the
// request stays charged, but leads to no ban. If several backends were tried, the last one's status counts.
type proxiedHolds struct {
	open keyapi.OpenHolds // nil if the request has no holds
	rpc  *http.Response   // a gRPC response whose status follows in the trailers

	// Both are nil unless outliveClient was called.
	responded context.CancelFunc
	cancel    func()
}

// hangUpGrace is how long the backend may still respond after the client has hung up.
const hangUpGrace = 5 * time.Second

// outliveClient returns the context for the backend request. After a hang-up, it lasts until the
// response arrives, or for hangUpGrace. A browser cancels all its requests when the user leaves a
// page, and without their statuses they would use up the key's limit.
func (h *proxiedHolds) outliveClient(client context.Context) context.Context {
	backend, cancel := context.WithCancel(context.WithoutCancel(client))
	awaiting, responded := context.WithCancel(backend)
	stop := context.AfterFunc(client, func() {
		select {
		case <-awaiting.Done():
		case <-time.After(hangUpGrace):
		}
		cancel()
	})
	h.responded, h.cancel = responded, func() { stop(); cancel() }
	return backend
}

// onResponse is called with the backend's final response, after any failover.
func (h *proxiedHolds) onResponse(r *http.Request, res *http.Response) {
	if h.open == nil {
		return
	}
	if h.responded != nil {
		defer h.responded()
	}
	httpserver.DetectHangUp(r.Context()) // or an abandoned, idle stream would keep its slot for over a minute
	switch {
	case res.StatusCode != http.StatusOK || !strings.HasPrefix(res.Header.Get("Content-Type"), "application/grpc"):
		h.open.SetStatus(res.StatusCode)
	case res.Header["Grpc-Status"] != nil:
		h.open.SetStatus(statusOfRPC(res.Header))
	default:
		h.rpc = res
		return
	}
	// A body of unknown length needs no case here: its end is sent after the handler has returned.
	switch {
	case res.StatusCode == http.StatusSwitchingProtocols:
	case res.ContentLength == 0 || r.Method == http.MethodHead:
		h.open.End()
	case res.ContentLength > 0:
		res.Body = &heldBody{res.Body, res.ContentLength, h.open}
	}
}

// onUnsent is called if no backend has received any part of the request. The proxy's own status then
// applies, so that an outage does not lock users out.
func (h *proxiedHolds) onUnsent(problem *proxy.Problem) {
	if h.open != nil {
		h.open.SetStatus(problem.Status)
	}
}

func (h *proxiedHolds) end() {
	if h.open == nil {
		return
	}
	if h.cancel != nil {
		h.cancel()
	}
	if h.rpc != nil {
		h.open.SetStatus(statusOfRPC(h.rpc.Trailer))
	}
	h.open.End()
}

func statusOfRPC(fields http.Header) int {
	code, err := strconv.Atoi(fields.Get("Grpc-Status"))
	if err != nil {
		return keyapi.UnknownStatus
	}
	return keyapi.StatusOfGRPC(code)
}

// heldBody ends a request's holds when the last byte of the response has been read from the backend.
type heldBody struct {
	io.ReadCloser
	unread int64
	holds  keyapi.OpenHolds
}

func (b *heldBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.unread -= int64(n); b.unread <= 0 {
		b.holds.End()
	}
	return n, err
}
