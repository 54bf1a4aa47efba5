package charging

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/adapt"
)

// The budgets of a backend hear how it has answered. Those of the whole request hear the last
// answer only: while another backend serves what one refuses, they are not too high.

// Watch tells the budgets with adapt how a request went. It is nil if the request pays to none,
// and End then does nothing.
type Watch struct {
	x       *proxy.Exchange
	caller  uint64
	scope   adapt.Scope
	charges []watched
	// The last answer, for the charges that wait for its end.
	out adapt.Outcome
	res *http.Response
}

// watched is a charge to a budget with adapt.
type watched struct {
	origin    *adapt.Origin
	variable  *VariableCost
	paid      int64
	ofBackend bool       // of the backend
	call      adapt.Call // zero once it has ended
}

// Watch begins to watch an admitted bill, before its exchange is sent. If the bill has moved to
// another backend, w is the result of the call before, and only that backend's charges are new.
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
			if w.caller = callerID(t.Request.Name, f); t.Request.Name == "" {
				w.caller = adapt.WithCredentials(w.caller, &w.scope)
			}
			x.Watch()
		}
		origin.Follow(t.Admitted())
		w.charges = append(w.charges, watched{origin, bill.charges[i].Variable, t.Request.Cost, own, origin.Begin()})
	}
	return w
}

// callerID tells callers apart as an origin might, so that one's refusals do not slow the others.
func callerID(tenant string, f *match.Request) uint64 {
	model := ""
	if f.Ask != nil {
		model = f.Ask.Model
	}
	return adapt.Who(cmp.Or(tenant, f.ClientName()), model)
}

// OnBackendResponse tells the budgets of a backend the head of its answer, which is nil if there was none.
func (bill *Bill) OnBackendResponse(w *Watch, res *http.Response, now func() int64) {
	tickets := bill.tickets()
	bill.recordThrottled(len(tickets)-bill.backendCharges, len(tickets), res, now)
	w.onResponse(res, true)
}

// OnResponse is OnBackendResponse for the other budgets, and the answer that the client gets.
func (bill *Bill) OnResponse(w *Watch, res *http.Response, now func() int64) {
	tickets := bill.tickets()
	bill.recordThrottled(0, len(tickets)-bill.backendCharges, res, now)
	w.onResponse(res, false)
}

// recordThrottled deals with a throttled answer for some of the charges. A budget without adapt
// counts it, so that the status can suggest that.
func (bill *Bill) recordThrottled(from, to int, res *http.Response, now func() int64) {
	if res == nil || proxy.VerdictOf(res) != adapt.Throttled {
		return
	}
	for i := from; i < to; i++ {
		t := &bill.tickets()[i]
		switch origin := t.Limiter.Origin(); {
		case !origin.Adapts():
			origin.Throttled(t.Admitted())
		case bill.charges[i].Variable != nil && res.StatusCode != http.StatusGatewayTimeout: // which gets no refund
			t.Forfeit(now(), cmp.Or(origin.UsualCost(), t.Request.Cost))
		}
	}
}

// onResponse ends some charges. One waits for the end of the answer if only that shows its cost or
// its gRPC status. A stream may last minutes, and its head is news now, so it counts with the
// usual cost.
func (w *Watch) onResponse(res *http.Response, own bool) {
	if w == nil {
		return
	}
	w.out, w.res = w.x.Outcome(), res
	if w.out.Who, w.out.Scope = w.caller, w.scope; res == nil && w.out.Verdict == adapt.Served { // the proxy has rejected the answer
		w.out.Verdict = adapt.Nothing
	}
	out, served := w.out, w.out.Verdict == adapt.Served
	if served && strings.HasPrefix(res.Header.Get("Content-Type"), "application/grpc") {
		return
	}
	for i := range w.charges {
		c := &w.charges[i]
		if out.Cost = c.paid; c.ofBackend != own {
			continue
		}
		if served && c.variable != nil {
			if out.Cost = c.origin.UsualCost(); out.Cost == 0 || !proxy.IsEventStream(res.Header) {
				continue
			}
		}
		c.call.End(out)
		c.call = adapt.Call{}
	}
	if !served { // a backend that has failed may be replaced
		w.charges = slices.DeleteFunc(w.charges, func(c watched) bool { return c.ofBackend == own })
	}
}

// End ends the remaining charges. It must follow the end of the request's measurement m.
func (w *Watch) End(m *Measurement) {
	if w == nil {
		return
	}
	out := w.out
	if out.Verdict == adapt.Served {
		out.Verdict, out.OverQuota = proxy.VerdictOf(w.res), proxy.OverQuota(w.res) // now with its trailers
	}
	for _, c := range w.charges {
		if out.Cost = c.paid; c.variable != nil && out.Verdict == adapt.Served {
			if out.Cost = m.paidBy(c.variable); c.call == (adapt.Call{}) {
				c.origin.NoteCost(out.Cost)
			}
		}
		c.call.End(out)
	}
}

// paidBy returns what the charge with a tariff has paid so far.
func (m *Measurement) paidBy(t *VariableCost) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if at := slices.IndexFunc(m.meters, func(one chargeMeter) bool { return one.variable == t }); at >= 0 {
		return m.meters[at].Paid()
	}
	return 0
}

// Probed shows the outcome of a probe to the budgets of all classes in use.
func (b *Biller) Probed(out adapt.Outcome) {
	reported := map[*adapt.Origin]bool{}
	for _, c := range b.classes {
		if origin := c.limiter.Origin(); !reported[origin] {
			reported[origin] = true
			origin.Probed(out)
		}
	}
}
