package limitapi

import (
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/shadowlog"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/observe"
	"github.com/subak-io/subak/internal/base/promseries"
)

// outcome is how a request ended.
type outcome uint8

const (
	done outcome = iota // the request asked for no admission
	allowed
	refused
	malformed
	unauthorized
	notReady
	outcomes
)

func (o outcome) String() string {
	return [outcomes]string{"done", "allowed", "refused", "invalid", "unauthorized", "unavailable"}[o]
}

func outcomeOf(p *problem) outcome {
	switch p.status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusMisdirectedRequest:
		return unauthorized
	case http.StatusServiceUnavailable, httpserver.StatusClientLeft:
		return notReady
	}
	return malformed
}

type outcomeCounts [outcomes]atomic.Int64

type metrics struct{ requests, waiting *promseries.Family }

func newMetrics() metrics {
	return metrics{
		promseries.NewFamily("limit_api_requests_total",
			"Requests to the limit API, by result: allowed, refused, done (it asked for no admission), invalid, unauthorized or unavailable. Each call in a batch also counts as a request to /v1/limit. A series appears with its first request.", "route", "result"),
		promseries.NewFamily("limit_api_requests_waiting", "Requests to the limit API that are in the wait queue."),
	}
}

// Describe implements prometheus.Collector.
func (h *Handler) Describe(out chan<- *prometheus.Desc) {
	out <- h.metrics.requests.Desc
	out <- h.metrics.waiting.Desc
}

// Collect implements prometheus.Collector.
func (h *Handler) Collect(out chan<- prometheus.Metric) {
	scrape := promseries.To(out)
	scrape.Add(h.metrics.waiting, float64(h.waiting.Load()))
	for _, rt := range h.routes {
		for o := range outcomes {
			if n := rt.counts[o].Load(); n > 0 {
				scrape.Add(h.metrics.requests, float64(n), rt.path, o.String())
			}
		}
	}
}

// log writes the request's line of the access log. It omits an unknown path and the text of an
// error, because a confused caller may have put a key there.
func (q *request) log(r *http.Request, rt *route, status int, began time.Time) {
	e := accesslog.Entry{Listener: "limit_api", Frontend: "api", Method: r.Method, Status: status, Decision: accesslog.Refused}
	switch q.outcome {
	case malformed:
		e.Cause = accesslog.BadRequest
	case unauthorized:
		e.Cause = accesslog.Unauthorized
	case notReady:
		e.Cause = accesslog.Busy
	default:
		q.explain(&e)
	}
	if q.bill.Prediction == nil && !q.deps.Access.Records(e.Decision, q.waited) {
		return
	}
	if rt.exists() {
		e.Path = rt.path
	}
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // a unix socket has no address
	e.Client = peer.Addr()
	e.UserAgent = r.UserAgent()
	e.Traceparent = r.Header.Get("Traceparent")
	e.Time = time.Now()
	e.Took, e.Waited = e.Time.Sub(began), q.waited
	shadowlog.Write(q.deps.Access, &e, q.bill.Prediction)
}

// explain fills in the limits and the decision of a request that was served.
func (q *request) explain(e *accesslog.Entry) {
	if !q.bill.Free() {
		charge, ticket := q.bill.PrimaryForLog()
		e.Budget = charge.To.Budget
		e.Class = charge.To.Name
		e.Tenant = ticket.Request.Name
		e.Cost = charge.Cost
		if why := ticket.Cause(); why != cause.None && !q.keyRefused {
			e.Cause = why.String()
		}
	} else if c := &q.calls[0]; !q.list && (q.outcome != done || c.has(fieldCost)) {
		e.Cost = c.cost
	}
	q.check.Outcome().Log(e)
	if q.calls[0].CountsRefused {
		e.KeyRemaining = max(0, q.answers[0].remaining)
	}
	switch {
	case q.outcome == refused:
	case q.outcome == allowed && e.Cause != "":
		e.Decision = accesslog.Shadowed
	default:
		e.Decision, e.Cause = accesslog.Admitted, ""
	}
}

// Decisions visits the cumulative counts of the requests that were allowed or refused.
func (h *Handler) Decisions(visit func(observe.Decision, int64)) {
	for _, rt := range h.routes {
		visit(observe.Decision{}, rt.counts[allowed].Load())
		visit(observe.Decision{Cause: observe.Refused}, rt.counts[refused].Load())
	}
}
