package charging

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/adapt"
)

// A backend's own budgets are notified of every response from that backend. Budgets that apply to
// the entire request are notified only of the final response. If one backend rejects a request and
// another serves it, the overall limit was not too high and must not be lowered.

// Watch reports the outcome of a request to the budgets that have an adaptive limit. It is nil if
// the request is charged to no such budget, and End then does nothing.
type Watch struct {
	x       *proxy.Exchange
	caller  uint64
	scope   adapt.Scope
	charges []watched
	// The last response, kept for the charges that are reported only when its body ends.
	out adapt.Outcome
	res *http.Response
}

// watched is a charge to a budget with an adaptive limit.
type watched struct {
	origin    *adapt.Origin
	variable  *VariableCost
	paid      int64
	mirrored  int64 // see adapt.Outcome
	class     int
	ofBackend bool       // the charge belongs to a backend
	call      adapt.Call // zero once the outcome has been reported
}

// end reports an outcome, with the origin's limit that applies to this charge.
func (c *watched) end(out adapt.Outcome) {
	out.Class, out.Mirrored = c.class, c.mirrored
	s := &out.Signals
	switch {
	case c.variable == nil:
	case c.variable.terms.Measure == cost.InputTokens:
		s.Select(s.Input, s.Output)
	case c.variable.terms.Measure == cost.OutputTokens:
		s.Select(s.Output, s.Input)
	}
	c.call.End(out)
}

// Watch starts tracking an admitted bill for adaptive limits, before the request is sent. After a
// failover, call it again with moved set and with the previous result as w; it then adds only the
// new backend's charges.
func (bill *Bill) Watch(w *Watch, x *proxy.Exchange, f *match.Request, moved bool) *Watch {
	tickets := bill.tickets()
	for i := range tickets {
		t, own := &tickets[i], i >= len(tickets)-bill.backendCharges
		origin := t.Limiter.Origin()
		if !origin.Adapts() || moved && !own {
			continue
		}
		if w == nil {
			w = &Watch{x: x, scope: x.Scope(t.Request.Name)}
			w.caller = callerID(t.Request.Name, f)
			if t.Request.Name == "" {
				w.caller = adapt.WithCredentials(w.caller, &w.scope)
			}
			x.Watch()
		}
		origin.Follow(t.Admitted())
		w.charges = append(w.charges, watched{origin, bill.charges[i].Variable, t.Request.Cost, t.PeriodLimit(), t.Request.Class, own, origin.Begin()})
	}
	return w
}

// callerID identifies a caller as a backend's rate limiter might, by tenant and model, so that the
// throttling of one caller does not slow down the others.
func callerID(tenant string, f *match.Request) uint64 {
	return adapt.HashCaller(cmp.Or(tenant, f.ClientName()), f.Model)
}

// OnBackendResponse reports a backend's response status and headers to that backend's own budgets.
// res is nil if there was no response.
func (bill *Bill) OnBackendResponse(w *Watch, res *http.Response, now func() int64) {
	tickets := bill.tickets()
	bill.recordThrottled(len(tickets)-bill.backendCharges, len(tickets), res, now)
	w.onResponse(res, true)
}

// OnResponse reports the final response, which the client receives, to the budgets that do not
// belong to a backend.
func (bill *Bill) OnResponse(w *Watch, res *http.Response, now func() int64) {
	tickets := bill.tickets()
	bill.recordThrottled(0, len(tickets)-bill.backendCharges, res, now)
	w.onResponse(res, false)
}

// recordThrottled handles a throttling response for the charges with indexes in [from, to). A
// budget without an adaptive limit only counts the response, so that the status output can suggest
// enabling an adaptive limit.
func (bill *Bill) recordThrottled(from, to int, res *http.Response, now func() int64) {
	if res == nil || !proxy.Throttles(res) {
		return
	}
	for i := from; i < to; i++ {
		t := &bill.tickets()[i]
		switch origin := t.Limiter.Origin(); {
		case !origin.Adapts():
			origin.Throttled(t.Admitted())
		// A throttled call's variable cost is refunded, so charge the buckets separately, or they
		// would never run empty. A 504 is not refunded and needs no such charge.
		case bill.charges[i].Variable != nil && res.StatusCode != http.StatusGatewayTimeout:
			t.Forfeit(now(), cmp.Or(origin.UsualCost(), t.Request.Cost))
		}
	}
}

// onResponse reports the outcome for the backend's charges if own is set, and otherwise for all
// other charges. A charge is deferred to End if its cost or gRPC status is known only at the end of
// the body. An event stream may last for minutes, so it is instead reported at once, with the
// typical cost.
func (w *Watch) onResponse(res *http.Response, own bool) {
	if w == nil {
		return
	}
	w.out, w.res = w.x.Outcome(), res
	w.out.CallerHash, w.out.Scope = w.caller, w.scope
	if res == nil && w.out.Verdict == adapt.Served { // the proxy rejected the response
		w.out.Verdict = adapt.Nothing
	}
	out, served := w.out, w.out.Verdict == adapt.Served
	if served && strings.HasPrefix(res.Header.Get("Content-Type"), "application/grpc") {
		return
	}
	for i := range w.charges {
		c := &w.charges[i]
		out.Cost = c.paid
		if c.ofBackend != own {
			continue
		}
		if served && c.variable != nil {
			if out.Cost = c.origin.UsualCost(); out.Cost == 0 || !proxy.IsEventStream(res.Header) {
				continue
			}
		}
		c.end(out)
		c.call = adapt.Call{}
	}
	if !served { // drop these charges, because a failover may replace the backend
		w.charges = slices.DeleteFunc(w.charges, func(c watched) bool { return c.ofBackend == own })
	}
}

// End reports the outcome for the remaining charges. Call it after the request's measurement m has
// ended.
func (w *Watch) End(m *Measurement) {
	if w == nil {
		return
	}
	out := w.out
	if out.Verdict == adapt.Served {
		proxy.ReadGRPCStatus(&out, w.res.Trailer)
	}
	for _, c := range w.charges {
		out.Cost = c.paid
		if c.variable != nil && out.Verdict == adapt.Served {
			out.Cost = m.paidBy(c.variable)
			if c.call == (adapt.Call{}) {
				c.origin.NoteCost(out.Cost)
			}
		}
		c.end(out)
	}
}

// paidBy returns the amount paid so far by the charge with the variable cost t.
func (m *Measurement) paidBy(t *VariableCost) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if at := slices.IndexFunc(m.meters, func(one chargeMeter) bool { return one.variable == t }); at >= 0 {
		return m.meters[at].Paid()
	}
	return 0
}

// Probed reports the outcome of a health probe to the budgets of all classes in use.
func (b *Biller) Probed(out adapt.Outcome) {
	reported := map[*adapt.Origin]bool{}
	for _, c := range b.classes {
		if origin := c.limiter.Origin(); !reported[origin] {
			reported[origin] = true
			origin.Probed(out)
		}
	}
}
