package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/internal/httpclient"
	"github.com/subak-io/subak/enforce/internal/match"
)

// Response relays the response that [Exchange.Send] has returned to the client.
type Response struct {
	*attempt
	w    http.ResponseWriter
	res  *http.Response
	back io.Writer // to the backend, if it has switched protocols
}

// Head copies the end-to-end headers of the backend's response to the client's response. It returns
// the client response's header map, so that the caller can add to it.
//
// The server then writes the status with its standard reason phrase, adds Date if the backend sent none, and omits
// Content-Type and Content-Length from a 304.
func (rs *Response) Head() http.Header {
	h := rs.w.Header()
	for name, v := range match.EndToEnd(rs.res.Header, rs.proxy.cfg.BehindCache) {
		if !match.HopByHop(name) && !addedByParser(rs.res.Header, name) {
			h[name] = v
		}
	}
	rs.passOnFailure(h)
	return h
}

// Pacer charges the bytes of a response to an egress budget before they are sent.
type Pacer interface {
	// Take charges up to n bytes, and returns how many it charged. It waits for capacity for at
	// most stall, or until ctx ends if stall is 0. If the wait ends without capacity, it returns a
	// *Cut.
	Take(ctx context.Context, n int, stall time.Duration) (int, error)
}

// Relay sends the backend's response to the client. pacer may be nil. If Relay returns a Problem,
// nothing was sent. If the body is truncated, Relay aborts the handler with a panic, so that the
// client notices.
func (rs *Response) Relay(pacer Pacer) *Problem {
	res, h := rs.res, rs.w.Header()
	defer res.Body.Close()
	rs.idle.start()
	if rs.buffered != nil && rs.delivered() {
		rs.buffered.body.Free() // release the request body early, because a streamed response may last for minutes
	}
	out := responseWriter{ctx: rs.in.Context(), to: rs.w, idle: rs.idle, pacer: pacer, pacerTimeout: rs.proxy.cfg.WriteStall}
	if res.StatusCode == http.StatusSwitchingProtocols {
		return rs.tunnel(out)
	}
	if res.ProtoMajor >= 2 {
		defer rs.body.release()
		defer rs.replay.end()
	}
	delete(res.Trailer, rs.proxy.cfg.PrivateHeader)
	announced := announce(h, res.Trailer)
	if announced > 0 && rs.in.ProtoMajor < 2 && rs.in.Method != http.MethodHead {
		delete(h, "Content-Length") // HTTP/1 can send trailers only with chunked encoding
	}
	if _, ok := h["Content-Type"]; !ok {
		h["Content-Type"] = nil // nil keeps net/http from guessing a type from the body
	}
	if res.ContentLength < 0 && httpclient.Whole(res) {
		h["Content-Length"] = nil // nil keeps net/http from adding a length that the backend has not sent
	}
	rs.body.beginResponse(rs.w)
	rs.w.WriteHeader(res.StatusCode)
	if err := rs.relayBody(&out, announced > 0); err != nil {
		rs.countCut(err)
		rs.meterWithheld()
		if !errors.Is(err, ErrClient) {
			// A client that has received no byte assumes that its request was not processed, and curl, for
			// one, then repeats even a POST.
			out.flush()
		}
		panic(http.ErrAbortHandler)
	}
	out.deadline(true) // also bound the write of the bytes that net/http still has buffered
	rs.takeLoadReport(res.Trailer)
	rs.backend.headers.redactTrailer(res.Trailer)
	delete(res.Trailer, rs.proxy.cfg.PrivateHeader)
	trail(h, res.Trailer, announced)
	if rs.verdict.served {
		rs.proxy.pool.recovered(rs.backend, rs.endpoint)
	}
	return nil
}

// announce names the trailers that will follow, and returns how many.
func announce(h http.Header, trailer http.Header) int {
	if len(trailer) > 0 {
		h["Trailer"] = []string{strings.Join(slices.Collect(maps.Keys(trailer)), ", ")}
	}
	return len(trailer)
}

// trail sends the trailers, the unannounced ones too.
func trail(h, trailer http.Header, announced int) {
	for name, v := range trailer {
		if len(trailer) != announced {
			name = http.TrailerPrefix + name
		}
		h[name] = v
	}
}

// relayBody copies the response body to the client. An event stream or a body of unknown length is
// flushed after every write, and any other body whenever the backend has sent no more yet. A body that
// has arrived whole needs no flush.
func (rs *Response) relayBody(out *responseWriter, trailers bool) error {
	out.stream = (rs.res.ContentLength < 0 || IsEventStream(rs.res.Header)) && !httpclient.Whole(rs.res)
	out.unread = rs.res.ContentLength
	if rs.in.ProtoMajor >= 2 {
		out.stall = rs.proxy.cfg.WriteStall
	}
	if out.stream || trailers || out.stall > 0 {
		out.control = http.NewResponseController(rs.w)
	}
	if (out.stream || trailers) && out.control.Flush() != nil { // send the head now, which also selects chunked encoding
		return ErrClient
	}
	if rs.res.ContentLength == 0 || rs.in.Method == http.MethodHead {
		return nil
	}
	readErr, writeErr := out.copy(rs.res.Body, &rs.proxy.buffers)
	switch {
	case readErr == nil:
		return writeErr
	case rs.idle.expired():
		return rs.idle.cause
	case rs.in.Context().Err() != nil || rs.body.failure() != nil:
		return ErrClient
	}
	return readErr
}

// IsEventStream reports whether h is the head of server-sent events.
func IsEventStream(h http.Header) bool {
	ct := h["Content-Type"]
	return len(ct) > 0 && strings.HasPrefix(ct[0], "text/event-stream")
}

// Cut is a reason for ending a response early that is not the backend's fault.
type Cut struct {
	Counts Event
	Why    string
}

func (c *Cut) Error() string { return c.Why }

// The cuts that a proxy makes by itself.
var (
	ErrClient = &Cut{CutByClient, "the client is gone or has stopped reading"}
	errIdle   = &Cut{CutByIdle, "neither side sent anything for limits.stream_idle"}
)

// countCut counts a response that ended early, by cause.
func (a *attempt) countCut(err error) {
	if cut, ok := errors.AsType[*Cut](err); ok {
		a.proxy.counts[cut.Counts].Add(1)
		return
	}
	a.proxy.counts[CutByBackend].Add(1)
	a.warn("backend broke off its answer", causeOf(err), err)
}

// bufferBytes is the size of a copy buffer. It is also the largest single write, which a client
// must read within WriteStall.
const bufferBytes = 32 << 10

// responseWriter writes a response body, paced by the egress budget and bounded by WriteStall. In
// HTTP/1, the server's connection sets the write deadlines. An HTTP/2 stream can also block on flow
// control, so it needs its own deadline.
type responseWriter struct {
	ctx          context.Context // ends a wait for the pacer
	to           io.Writer
	idle         *idleTimer
	pacer        Pacer         // nil without an egress budget
	pacerTimeout time.Duration // the maximum wait for the pacer
	stream       bool          // flush every piece
	unread       int64         // of a body with a known length; not positive for any other
	stall        time.Duration // the write timeout; 0 if the connection's own timeout is enough
	bounded      bool          // the deadline is set
	control      *http.ResponseController
}

// copy writes all of from. At most one of the errors is not nil.
func (o *responseWriter) copy(from io.Reader, buffers *sync.Pool) (readErr, writeErr error) {
	buf, ok := buffers.Get().(*[bufferBytes]byte)
	if !ok {
		buf = new([bufferBytes]byte)
	}
	defer buffers.Put(buf)
	for {
		n, err := from.Read(buf[:])
		if n > 0 {
			if err := o.write(buf[:n], err == io.EOF); err != nil {
				return nil, err
			}
		}
		o.unread -= int64(n)
		if err == nil && o.unread > 0 && n < len(buf) { // the next read is likely to wait
			o.flush()
		}
		if err == io.EOF {
			return nil, nil
		}
		if err != nil {
			return err, nil
		}
	}
}

// write sends p. If that ends the body, the deadline stays set for the bytes that net/http has buffered.
func (o *responseWriter) write(p []byte, last bool) error {
	for len(p) > 0 {
		n := len(p)
		if o.pacer != nil {
			var err error
			if n, err = o.pacer.Take(o.ctx, n, o.pacerTimeout); err != nil {
				return err
			}
		}
		o.deadline(true)
		if _, err := o.to.Write(p[:n]); err != nil {
			return ErrClient
		}
		o.idle.touch()
		if o.stream && o.control.Flush() != nil {
			return ErrClient
		}
		if p = p[n:]; len(p) > 0 || !last {
			o.deadline(false)
		}
	}
	return nil
}

// flush sends what is buffered of a response. It must not be called for a tunnel.
func (o *responseWriter) flush() {
	o.deadline(true)
	_ = http.NewResponseController(o.to.(http.ResponseWriter)).Flush() // after an error, the next write fails too
	o.deadline(false)
}

func (o *responseWriter) deadline(on bool) {
	if o.stall <= 0 || o.bounded == on {
		return
	}
	o.bounded = on
	var t time.Time
	if on {
		t = time.Now().Add(o.stall)
	}
	_ = o.control.SetWriteDeadline(t)
}

// ReadResponse reads up to limit bytes of the response's body before Relay, under the same timeout.
func (rs *Response) ReadResponse(limit int64) ([]byte, error) {
	rs.idle.start()
	body := bytes.NewBuffer(make([]byte, 0, min(max(rs.res.ContentLength, 0), limit)+2*bytes.MinRead))
	_, err := body.ReadFrom(io.LimitReader(rs.res.Body, limit))
	return body.Bytes(), err
}
