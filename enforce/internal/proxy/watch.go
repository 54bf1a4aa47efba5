package proxy

import (
	"cmp"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"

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
	if f := x.failover; f != nil && f.failed && out.Verdict == adapt.Served || x.last.verdict.fault.OfAccount() {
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
	w.outcome = adapt.Outcome{Latency: time.Duration(max(0, x.proxy.pool.Now()-w.waiting.Load()))}
	switch {
	case err == nil:
		metric := orca.Auto
		if x.steered != nil {
			metric = x.steered.Metric
		}
		w.outcome.Verdict, w.outcome.Signals = VerdictOf(res), capacitySignals(res.Header, metric)
		w.outcome.OverQuota = OverQuota(res)
	case !x.last.sent || x.idle.expired() || x.body.failure() != nil:
	case x.in.Context().Err() != nil:
		w.outcome.Verdict = adapt.Abandoned
	case timedOut(err):
		w.outcome.Verdict = adapt.Throttled
	}
}

// report passes a probe's outcome to Saw. res is nil if the probe failed, and late is set if it
// timed out.
func (p *Probe) report(res *http.Response, late bool, latency time.Duration) {
	switch {
	case p.Saw == nil:
	case res != nil:
		p.Saw(adapt.Outcome{Verdict: VerdictOf(res), Latency: latency, Signals: capacitySignals(res.Header, cmp.Or(p.Metric, orca.Auto))})
	case late:
		p.Saw(adapt.Outcome{Verdict: adapt.Throttled})
	}
}

// VerdictOf classifies a response by its HTTP status, and by its gRPC status if that has arrived.
func VerdictOf(res *http.Response) adapt.Verdict {
	if res.StatusCode != http.StatusOK {
		return adapt.VerdictOf(res.StatusCode)
	}
	for _, h := range [...]http.Header{res.Header, res.Trailer} {
		if status := h["Grpc-Status"]; len(status) > 0 {
			if code, err := strconv.Atoi(status[0]); err == nil {
				return adapt.VerdictOfGRPC(code)
			}
		}
	}
	return adapt.Served
}

// OverQuota reports whether a response is a 429, or has the gRPC status RESOURCE_EXHAUSTED in its
// headers or in the trailers received so far.
func OverQuota(res *http.Response) bool {
	return effectiveStatus(res) == http.StatusTooManyRequests || res.Trailer.Get("Grpc-Status") == "8"
}

func capacitySignals(h http.Header, metric orca.Metric) adapt.Signals {
	s := adapt.ReadHeaders(h, time.Now())
	if report := metric.Read(h); report != (orca.Report{}) {
		u, _ := metric.Utilization(report) // 0 if it cannot be read
		s.Utilization = int64(u * adapt.One)
	}
	return s
}
