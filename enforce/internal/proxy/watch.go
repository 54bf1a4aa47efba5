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

// watched is the part of an exchange whose budgets follow their origin.
type watched struct {
	// waiting starts the latency. It moves on when the request is written, because handshakes and
	// a client's slow upload are no queue at the backend.
	waiting atomic.Int64
	outcome adapt.Outcome // of the last attempt
}

// Watch makes [Exchange.Outcome] work for the following attempts.
func (x *Exchange) Watch() {
	x.traceWrites()
	x.watched.Store(&watched{})
}

// traceWrites must first be called before any attempt: the transport reads the trace for as long as
// it writes one, which may be after its answer.
func (x *Exchange) traceWrites() {
	if x.trace.WroteRequest != nil {
		return
	}
	x.trace.WroteRequest = func(wrote httptrace.WroteRequestInfo) {
		if wrote.Err == nil { // or it may be the attempt before, whose body has been taken away
			x.watchSending()
		}
	}
}

// Outcome returns what the last attempt says about the capacity of its backend, but for Cost, Who and Scope.
func (x *Exchange) Outcome() adapt.Outcome {
	out := x.watched.Load().outcome
	if f := x.failover; f != nil && f.failed && out.Verdict == adapt.Served { // a stream began with an error
		out.Verdict = adapt.Nothing
	}
	return out
}

func (x *Exchange) watchSending() {
	if w := x.watched.Load(); w != nil {
		w.waiting.Store(x.proxy.pool.Now())
	}
}

// watchResponse must see the head before anything is removed from it.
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
		w.outcome.Verdict, w.outcome.Said = VerdictOf(res), capacitySignals(res.Header, metric)
		w.outcome.OverQuota = OverQuota(res)
	case x.sent && timedOut(err) && x.in.Context().Err() == nil && !x.idle.expired() && x.body.failure() == nil:
		w.outcome.Verdict = adapt.Throttled
	}
}

// report reports a probe, which has an answer, was late, or has failed otherwise.
func (p *Probe) report(res *http.Response, late bool, latency time.Duration) {
	switch {
	case p.Saw == nil:
	case res != nil:
		p.Saw(adapt.Outcome{Verdict: VerdictOf(res), Latency: latency, Said: capacitySignals(res.Header, cmp.Or(p.Metric, orca.Auto))})
	case late:
		p.Saw(adapt.Outcome{Verdict: adapt.Throttled})
	}
}

// VerdictOf judges an answer by its status, and by the gRPC status that it has so far.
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

// OverQuota reports whether an answer is a 429, or has gRPC's status for that so far.
func OverQuota(res *http.Response) bool {
	return effectiveStatus(res) == http.StatusTooManyRequests || res.Trailer.Get("Grpc-Status") == "8"
}

func capacitySignals(h http.Header, metric orca.Metric) adapt.Said {
	s := adapt.ReadHeaders(h, time.Now())
	if report := metric.Read(h); report != (orca.Report{}) {
		u, _ := metric.Utilization(report) // 0 if it cannot be read
		s.Utilization = int64(u * adapt.One)
	}
	return s
}
