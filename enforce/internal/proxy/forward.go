package proxy

import (
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/match"
)

// Exchange is the state of one admitted request while it is forwarded to a backend and its response
// is relayed. It is one allocation, and is not reused, because the transport may still use parts of
// it after the response.
type Exchange struct {
	proxy *Proxy
	w     http.ResponseWriter
	seat  *Seat // nil unless the listener limits concurrency
	request

	out      *http.Request
	firstOut http.Request // what out points to at first
	ctx      exchangeContext
	bare     http.Header // out's headers without the current backend's configured headers; see applyBackendHeaders
	url      url.URL
	body     inbound
	trace    httptrace.ClientTrace
	fields   [3]string // values of the forwarding fields
	offers   []string  // protocols that the backend may switch to
	idle     *idleTimer
	buffered *bufferedBody // nil unless the body was buffered in advance
	failover *failover     // nil without Call.Failover
	steered  *steered      // nil without steering

	watched atomic.Pointer[watched] // nil without Watch

	// Send sets these.
	sent       bool
	connected  bool
	next       *backend      // the backend that the next Send must use, or nil
	backend    *backend      // of the last attempt
	endpoint   *endpoint     // the backend address of the last attempt
	trial      *endpoint     // an unhealthy address that the next attempt should try, or nil
	callerHash uint64        // caches the result of the method caller
	replay     *replayBuffer // nil unless the body may have to be sent again
	verdict    verdict       // of the last attempt
	res        *http.Response
	back       io.Writer // to the backend, if it has switched protocols

	cancel      context.CancelCauseFunc // cancels the last attempt; set only if it may use HTTP/2
	connections int                     // how many connections the transport has taken for this attempt
	overHTTP1   bool                    // the proxy's own transport has taken an HTTP/1 connection
	surplus     surplusGuard

	mu    sync.Mutex // guards w against a late 1xx response
	final bool       // the attempt is over, guarded by mu

	slots heldSlots // fits into the padding here, which keeps an Exchange in its allocation size class
}

// Call has the options of an exchange.
type Call struct {
	Seat       *Seat // nil unless the listener limits concurrency
	Class      int   // as for CheckSlots
	Body       *Body // nil if the body is sent as it arrives
	Failover   bool  // allows a retry at another backend; see failover.go
	Repeatable bool  // with Failover: it does no harm if two backends process the request
	Cuttable   bool  // Exchange.Cut may be called

	Placement Placement
	// Context, if set, cancels the backend request in place of the client's context.
	Context context.Context
}

// Prepare builds the outgoing request, except for the backend's address. The caller must always
// call End.
func (p *Proxy) Prepare(w http.ResponseWriter, r *http.Request, f *match.Request, c Call) *Exchange {
	x := &Exchange{proxy: p, w: w, seat: c.Seat, slots: p.pool.takeSlots(r, c.Class), request: requestOf(r, f, c.Placement)}
	x.trace.Got1xxResponse = x.informational
	// The GotConn hook treats a second connection as a resend by the transport. A custom transport
	// may take several connections at once, so it gets the hook only if steering needs it to
	// measure latency.
	if p.pool.Transport == nil || p.cfg.Steering != nil {
		x.trace.GotConn, x.trace.GotFirstResponseByte = x.gotConn, x.surplus.onFirstByte
	}
	if x.ctx = (exchangeContext{r.Context(), x}); c.Context != nil {
		x.ctx.Context = c.Context
	}
	var ctx context.Context = &x.ctx
	if p.cfg.StreamIdle > 0 || c.Cuttable {
		x.idle, ctx = newIdleTimer(ctx, cmp.Or(p.cfg.StreamIdle, math.MaxInt64), &x.body)
	}
	x.firstOut = *r.WithContext(httptrace.WithClientTrace(ctx, &x.trace))
	out := &x.firstOut
	out.Header, out.Host = p.via.sign(x.header(f), r), f.Host
	out.RequestURI, out.Pattern, out.TransferEncoding, out.Close = "", "", nil, false
	out.Body, out.Trailer = nil, nil
	if c.Failover {
		x.failover = &failover{repeatable: c.Repeatable}
	}
	if x.out = out; c.Body != nil {
		x.sendBuffered(c.Body)
	} else if r.ContentLength != 0 && r.Body != nil && r.Body != http.NoBody {
		x.body.init(w, r, &p.cfg, x.idle)
		out.Body = &x.body
		if x.passesTrailers() {
			out.Trailer = x.body.trailers(&p.cfg, r.Trailer)
		}
	}
	if p.cfg.Steering != nil {
		x.steer(p.cfg.Steering, f)
	}
	return x
}

// End releases the slots, the client's body and the timers.
func (x *Exchange) End() {
	x.proxy.pool.releaseSlots(x.slots)
	x.endAttempt()
	x.replay.end()
	x.body.end()
	x.idle.stop()
}

// header returns the headers for the backend: the end-to-end ones plus X-Forwarded-*. Incoming
// forwarding headers are kept only from a trusted hop. The incoming header map is modified in
// place, because a copy is expensive and nothing reads the original afterwards.
func (x *Exchange) header(f *match.Request) http.Header {
	h := f.Header
	te, prior := h["Te"], h["X-Forwarded-For"]
	forwarded := [...][]string{1: h["X-Forwarded-Host"], 2: h["X-Forwarded-Proto"]}
	x.offers = x.upgrades()
	for name := range h {
		if match.HopByHop(name) || strings.IndexByte(name, '_') >= 0 && x.proxy.cfg.isUnderscoreAlias(name) {
			delete(h, name)
		}
	}
	if !f.Trusted {
		delete(h, "Forwarded")
	}
	if !x.in.ProtoAtLeast(1, 1) {
		delete(h, "Expect") // an HTTP/1.0 client sends its body without waiting (RFC 9110, 10.1.1)
	}
	if _, ok := h["User-Agent"]; !ok {
		h["User-Agent"] = nil // nil keeps the transport from adding its default User-Agent
	}
	if len(te) > 0 && hasToken(te, "trailers") {
		h["Te"] = []string{"trailers"}
	}
	x.fields = [...]string{peerAddress(x.in.RemoteAddr), f.Host, "http"}
	if x.in.TLS != nil {
		x.fields[2] = "https"
	}
	if f.Trusted && len(prior) > 0 {
		x.fields[0] = strings.Join(prior, ", ") + ", " + x.fields[0]
	}
	for i, name := range [...]string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		h[name] = x.fields[i : i+1 : i+1]
		if f.Trusted && len(forwarded[i]) > 0 {
			h[name] = forwarded[i]
		}
	}
	if len(x.offers) > 0 {
		h["Connection"] = []string{"Upgrade"}
		h["Upgrade"] = []string{strings.Join(x.offers, ", ")}
		spellWebSocket(h)
	}
	return h
}

// target points the outgoing request at a backend. Path and query are forwarded unchanged, except
// that spaces are escaped: HTTP/2 permits them, but they would split an HTTP/1 request line.
func (x *Exchange) target(b *backend) {
	x.verdict = verdict{keyWasOut: b.addresses.key.out.Load()}
	u := &x.url
	if u.Host != "" { // the transport may still be writing the previous attempt
		u = new(url.URL)
	}
	u.Scheme, u.Host = b.scheme, b.name
	u.Opaque = b.base + escapeBlanks(x.path)
	if strings.HasPrefix(u.Opaque, "//") { // net/url would take a leading // for the start of a host name
		u.Opaque, u.RawPath = "", match.EscapeInvalid(u.Opaque)
		u.Path, _ = url.PathUnescape(u.RawPath) // cannot fail, because the escapes were validated earlier
	}
	u.RawQuery, u.ForceQuery = escapeBlanks(x.in.URL.RawQuery), x.in.URL.ForceQuery
	if b.query != "" {
		u.RawQuery = strings.TrimSuffix(b.query+"&"+u.RawQuery, "&")
	}
	if x.out.URL = u; x.proxy.pool.hasBackendHeaders {
		x.applyBackendHeaders(b)
	}
	if x.proxy.cfg.RewriteHost {
		x.out.Host = b.name
	}
}

func escapeBlanks(s string) string { return strings.ReplaceAll(s, " ", "%20") }

// setFinal sets whether informational responses are dropped.
func (x *Exchange) setFinal(yes bool) {
	x.mu.Lock()
	x.final = yes
	x.mu.Unlock()
}

// informational relays a 1xx response. It runs on the transport's goroutine.
//
// It does not relay 100 Continue to a client that sent Expect: 100-continue. The backend's 100
// makes the transport read the request body, and net/http then sends its own 100 to the client.
func (x *Exchange) informational(code int, header textproto.MIMEHeader) error {
	if !x.in.ProtoAtLeast(1, 1) {
		return nil // an HTTP/1.0 client would mistake it for the final response (RFC 9110, 15.2)
	}
	if code == http.StatusContinue && hasToken(x.in.Header["Expect"], "100-continue") {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.final {
		return nil // the handler may be gone
	}
	h := x.w.Header()
	if code != http.StatusContinue { // a 100 is sent without headers
		x.backend.headers.redactHead(http.Header(header))
		for name, v := range header {
			if !match.HopByHop(name) {
				h[name] = v
			}
		}
	}
	x.w.WriteHeader(code)
	clear(h)
	return nil
}

// problem converts the error of a request that got no backend response into a Problem, and counts
// it.
func (x *Exchange) problem(err error) *Problem {
	if problem := x.body.failure(); problem != nil {
		x.proxy.counts[BadBody].Add(1)
		return problem
	}
	if x.in.Context().Err() != nil {
		x.proxy.counts[Gone].Add(1)
		return ErrLeft
	}
	x.body.beginResponse(x.w)
	switch {
	case x.idle.expired():
		x.countCut(x.idle.cause)
		return &Problem{Status: http.StatusGatewayTimeout, Detail: x.idle.cause.Why}
	case timedOut(err) && !isA[*net.OpError](err):
		return &Problem{Status: http.StatusGatewayTimeout, Detail: "the backend did not answer in time"}
	}
	return &Problem{Status: http.StatusBadGateway, Detail: "the backend could not be reached"}
}

// Out returns the outgoing request, whose fields and body may be changed before Send.
func (x *Exchange) Out() *http.Request { return x.out }

// Sent reports whether a backend may have seen the whole request.
func (x *Exchange) Sent() bool { return x.sent }

// Connected reports whether any backend may have seen a part of the request.
func (x *Exchange) Connected() bool { return x.connected }

// BodyBytes returns how much of the client's body was read. Any goroutine may call it.
func (x *Exchange) BodyBytes() int64 { return x.body.read.Load() }

// Cut aborts an exchange that was prepared with Call.Cuttable. Any goroutine may call it.
func (x *Exchange) Cut(why *Cut) { x.idle.end(why) }
