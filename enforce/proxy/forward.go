package proxy

import (
	"cmp"
	"context"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/internal/httpclient"
	"github.com/subak-io/subak/enforce/internal/match"
)

// Exchange sends one admitted request until a backend responds, or no attempt is left. Its parts
// build the request, choose the backends, record their health and relay the response.
//
// It is one allocation. The transport may still use parts of it after the response, so it is reused
// only through Recycle.
type Exchange struct {
	outbound
	picker   picker
	last     attempt
	Response Response

	next     *backend                // the backend that the next Send must use, or nil
	wire     *transports             // of the last attempt
	timedOut []*backend              // those whose attempt to connect has timed out, oldest first; see connectingMax
	failover *failover               // nil without Call.Failover
	watched  atomic.Pointer[watched] // nil without Watch
	trace    httptrace.ClientTrace
	cancel   context.CancelCauseFunc // cancels the last attempt; set only if it uses HTTP/2
	plain    *httpclient.Plain       // the last response, or nil unless it is plain

	shared        bool // another goroutine may have seen the request
	connected     bool // see Connected
	hasConnection bool // the transport has taken a connection for this attempt

	final bool       // the attempt is over, guarded by mu
	mu    sync.Mutex // guards the client's response against a late 1xx response
}

// Call has the options of an exchange.
type Call struct {
	Seat       *Seat // nil unless the listener limits concurrency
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
	x := exchanges.Get().(*Exchange)
	x.proxy = p
	x.request = requestOf(r, f, c.Placement)
	x.picker = picker{outbound: &x.outbound, seat: c.Seat}
	x.Response = Response{attempt: &x.last, w: w}
	x.last = attempt{outbound: &x.outbound}
	x.trace.Got1xxResponse = x.informational
	// The GotConn hook treats a second connection as a resend by the transport. A custom transport
	// may take several connections at once, so it gets the hook only if steering needs it to
	// measure latency.
	if p.pool.Transport == nil || p.cfg.Steering != nil {
		x.trace.GotConn = x.gotConn
	}
	ctx := cmp.Or(c.Context, r.Context())
	if p.cfg.StreamIdle > 0 || c.Cuttable {
		x.idle, ctx = newIdleTimer(ctx, cmp.Or(p.cfg.StreamIdle, math.MaxInt64), &x.body)
	}
	x.firstOut = *r.WithContext(httptrace.WithClientTrace(ctx, &x.trace))
	out := &x.firstOut
	out.Header, out.Host = x.header(f), f.Host
	out.RequestURI = ""
	out.Pattern = ""
	out.TransferEncoding = nil
	out.Close = x.needsOwnConnection()
	out.Body, out.Trailer = nil, nil
	if c.Failover {
		x.failover = &failover{repeatable: c.Repeatable}
	}
	x.out = out
	if c.Body != nil {
		x.sendBuffered(c.Body, c.Failover)
	} else if r.ContentLength != 0 && r.Body != nil && r.Body != http.NoBody {
		x.body.init(w, r, &p.cfg, x.idle)
		out.Body = &x.body
		if x.passesTrailers() {
			out.Trailer = x.body.trailers(&p.cfg, r.Trailer)
		}
	} else {
		keepEmptyLength(out)
	}
	if p.cfg.Steering != nil {
		x.steer(p.cfg.Steering, f)
	}
	return x
}

// End releases the client's body and the timers.
func (x *Exchange) End() {
	x.endAttempt()
	x.replay.end()
	x.body.end()
	x.idle.stop()
}

// setFinal sets whether informational responses are dropped.
func (x *Exchange) setFinal(yes bool) {
	x.mu.Lock()
	x.final = yes
	x.mu.Unlock()
}

// informational relays a 1xx response. Over HTTP/2, it runs on the transport's goroutine.
//
// Only an HTTP/2 client gets another status than 100. Many HTTP/1.1 clients, such as nginx and Varnish,
// mistake it for the final response (RFC 8297, 3).
//
// It does not relay 100 Continue to a client that sent Expect: 100-continue. The backend's 100
// makes the transport read the request body, and net/http then sends its own 100 to the client.
func (x *Exchange) informational(code int, header textproto.MIMEHeader) error {
	if !x.in.ProtoAtLeast(1, 1) {
		return nil // an HTTP/1.0 client would mistake it for the final response (RFC 9110, 15.2)
	}
	if code != http.StatusContinue && x.in.ProtoMajor < 2 {
		return nil
	}
	if code == http.StatusContinue && hasToken(x.in.Header["Expect"], "100-continue") {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.final {
		return nil // the handler may be gone
	}
	h := x.Response.w.Header()
	if code != http.StatusContinue { // a 100 is sent without headers
		x.last.backend.headers.redactHead(http.Header(header))
		for name, v := range header {
			if !match.HopByHop(name) && name != x.proxy.cfg.PrivateHeader {
				h[name] = v
			}
		}
	}
	x.Response.w.WriteHeader(code)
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
	x.body.beginResponse(x.Response.w)
	switch {
	case x.idle.expired():
		x.last.countCut(x.idle.cause)
		return &Problem{Status: http.StatusGatewayTimeout, Detail: x.idle.cause.Why}
	case timedOut(err) && !isA[*net.OpError](err):
		return &Problem{Status: http.StatusGatewayTimeout, Detail: "the backend did not answer in time"}
	}
	return &Problem{Status: http.StatusBadGateway, Detail: "the backend could not be reached"}
}

// Sent reports whether a backend may have seen the whole request.
func (x *Exchange) Sent() bool { return x.last.sent }

// Connected reports whether any backend may have seen a part of the request.
func (x *Exchange) Connected() bool { return x.connected }
