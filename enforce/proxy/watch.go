package proxy

import (
	"cmp"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/grpcdelay"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/internal/adapt"
)

// watched is the extra state of an exchange whose budgets have adaptive limits.
type watched struct {
	// waiting is the time from which latency is measured. It is reset once the request is written,
	// because handshakes and a client's slow upload do not indicate queueing at the backend.
	waiting atomic.Int64
	outcome adapt.Outcome // of the last attempt
}

// Watch starts recording the latency and result of each further attempt, for [Exchange.Outcome].
func (x *Exchange) Watch() {
	x.traceWrites()
	x.watched.Store(&watched{})
}

// traceWrites installs the httptrace hook that fires when the request has been written. It must
// first be called before any attempt: the transport reads the hooks while it writes a request,
// possibly even after the response, so a later change would be a data race.
func (x *Exchange) traceWrites() {
	if x.trace.WroteRequest != nil {
		return
	}
	x.trace.WroteRequest = func(wrote httptrace.WroteRequestInfo) {
		if wrote.Err == nil { // ignore a failed write, which may belong to an earlier attempt whose body was closed
			x.watchSending()
		}
	}
}

// Outcome returns the last attempt's signal about the backend's capacity. The caller fills in Cost,
// CallerHash and Scope.
func (x *Exchange) Outcome() adapt.Outcome {
	out := x.watched.Load().outcome
	hasErrorEvent := x.failover != nil && x.failover.failed && out.Verdict == adapt.Served // the attempt failed despite its status
	if hasErrorEvent || x.last.verdict.fault.OfAccount() {
		// Neither an error event nor an account without credit shows the capacity.
		out.Verdict = adapt.Nothing
	}
	return out
}

func (x *Exchange) watchSending() {
	if w := x.watched.Load(); w != nil {
		w.waiting.Store(x.proxy.pool.Now())
	}
}

// watchResponse records an attempt's outcome. It must be called before any header is removed from
// res.
func (x *Exchange) watchResponse(res *http.Response, err error) {
	w := x.watched.Load()
	if w == nil {
		return
	}
	latency := time.Duration(max(0, x.proxy.pool.Now()-w.waiting.Load()))
	w.outcome = adapt.Outcome{}
	switch {
	case err == nil:
		metric := orca.Auto
		if x.steered != nil {
			metric = x.steered.Metric
		}
		status, header := res.StatusCode, res.Header
		if adapt.NeedsBody(status, header, time.Now()) {
			status, header = adapt.WithBody(status, header, x.peekError(res))
		}
		w.outcome = outcomeOf(status, header, metric)
	case !x.last.sent || x.idle.expired() || x.body.failure() != nil:
	case x.in.Context().Err() != nil:
		w.outcome.Verdict = adapt.Abandoned
	case timedOut(err):
		w.outcome.Verdict = adapt.Throttled
	}
	w.outcome.Latency = latency
}

// report passes a probe's outcome to Saw. res is nil if the probe failed, and late is set if it
// timed out.
func (p *Probe) report(res *http.Response, late bool, latency time.Duration) {
	switch {
	case p.Saw == nil:
	case res != nil:
		out := outcomeOf(res.StatusCode, res.Header, cmp.Or(p.Metric, orca.Auto))
		p.Saw(adapt.Outcome{Verdict: out.Verdict, Latency: latency, Signals: out.Signals})
	case late:
		p.Saw(adapt.Outcome{Verdict: adapt.Throttled})
	}
}

// Throttles reports whether the head of a response shows that the backend is overloaded or has refused
// the request under a rate limit.
func Throttles(res *http.Response) bool {
	var out adapt.Outcome
	if res.StatusCode == http.StatusOK {
		ReadGRPCStatus(&out, res.Header)
	} else {
		out.Verdict = adapt.VerdictOf(adapt.EquivalentStatus(res.StatusCode, res.Header, time.Now()))
	}
	return out.Verdict == adapt.Throttled
}

func outcomeOf(status int, h http.Header, metric orca.Metric) adapt.Outcome {
	out := adapt.ReadResponse(status, h, time.Now())
	if status == http.StatusOK {
		ReadGRPCStatus(&out, h)
	}
	if report := metric.Read(h); report != (orca.Report{}) {
		u, _ := metric.Utilization(report) // 0 if it cannot be read
		out.Signals.Utilization = int64(u * adapt.One)
	}
	return out
}

// ReadGRPCStatus updates the outcome of a response with status 200 from its headers or trailers, if they
// have a gRPC status.
func ReadGRPCStatus(out *adapt.Outcome, h http.Header) {
	const resourceExhausted = 8
	status := h["Grpc-Status"]
	if len(status) == 0 {
		return
	}
	code, err := strconv.Atoi(status[0])
	if err != nil {
		return
	}
	out.Verdict, out.OverQuota = adapt.VerdictOfGRPC(code), code == resourceExhausted
	if out.Verdict == adapt.Throttled {
		h = adapt.WithDelay(h, grpcdelay.InField(h.Get("Grpc-Status-Details-Bin")))
		out.Signals.RetryAfter = cmp.Or(adapt.ReadHeaders(h, time.Now()).RetryAfter, out.Signals.RetryAfter)
	}
}
