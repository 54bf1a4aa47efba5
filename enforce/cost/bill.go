package cost

import (
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// Bill holds all charges of one request. They are corrected together, because a tenant's dominant
// resource (for fair sharing) depends on all of them. A Bill and its meters are not safe for
// concurrent use.
type Bill struct {
	// Tickets has one entry per charge.
	Tickets []enforce.Ticket
	// Tariffs has one entry per charge. A nil entry means that the charge has a fixed cost.
	Tariffs []*Tariff
	// Meters is set by Admit, with one entry per charge. A meter is non-nil only if the request was
	// admitted and the charge has a tariff.
	Meters []*Meter
	Call   Call

	paid []int64
}

// Call holds the data that the HTTP frontend and the meters of a bill exchange.
type Call struct {
	// Request is nil unless the frontend has parsed the request as a language model call.
	Request *llm.Request
	// Interrupted is set if the response broke off while the client was still connected.
	Interrupted bool
	// SoFar has the tokens that the response has stated or shown, as of the last Progress.
	SoFar llm.Tally

	// The remaining fields are set by the meter that ended last. In a WebSocket session, Usage
	// grows with each turn.
	Spent  int64 // the part of the meter's charge that the caller actually used
	Usage  llm.Usage
	Outage bool // the backend failed before producing any output
	// Unseen is the output beyond that in Usage which the request allows, if its client has left before the
	// output was stated. Key limits count it, because no estimate can see how fast a model has reasoned.
	Unseen int64
}

// Admit charges the estimated costs to all budgets or to none, and reports whether the request is
// admitted. bodyBytes is negative if the size is unknown.
//
// A token bucket needs to hold only min(estimate, Rule.Cost). The rest becomes a debt, so that no
// request is too large for a node's share of the budget. The exception is a budget with a shared
// bucket (one bucket divided among the nodes), which must hold the entire estimate.
func (b *Bill) Admit(now, bodyBytes int64) bool {
	ts := b.Tickets
	b.Meters = make([]*Meter, len(ts))
	b.paid = make([]int64, len(ts))
	for i, t := range b.Tariffs {
		r := &ts[i].Request
		b.paid[i] = r.Cost
		if t != nil {
			ask := b.Call.Request
			b.paid[i] = t.estimate(r.Tenant, bodyBytes, ask)
			r.Cost = min(b.paid[i], t.rule.Cost)
			ts[i].Extra = b.paid[i] - r.Cost
			t.markGuesses(&ts[i], ask)
		}
	}
	admitted := enforce.DecideAll(now, ts)
	for i, t := range b.Tariffs {
		if admitted && t != nil {
			m := &Meter{tariff: t, bill: b, index: i, ticket: &ts[i], start: now, estimate: b.paid[i]}
			m.init()
			m.pay(now, m.estimate)
			b.Meters[i] = m
		}
	}
	return admitted
}

// pay sets the total cost of one charge, and adjusts the token buckets by the difference.
func (b *Bill) pay(now int64, index int, cost int64) {
	b.paid[index] = cost
	enforce.AdjustAll(now, b.Tickets, b.paid)
}

// Paid returns the amount charged by this meter so far.
func (m *Meter) Paid() int64 { return m.bill.paid[m.index] }
