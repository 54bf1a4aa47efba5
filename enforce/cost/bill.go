package cost

import (
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/billstate"
)

// Bill is all charges of one request. They are corrected together, because a tenant's
// dominant resource depends on all of them. A Bill and its meters are not safe for
// concurrent use.
type Bill struct {
	Charges []enforce.Charge
	// Tariffs has an entry for each charge. nil means that the charge's cost stands.
	Tariffs []*Tariff

	// Admit sets these, by charge. There are meters only for an admitted request's tariffs.
	Verdicts []enforce.Verdict
	Meters   []*Meter

	tickets // made from Charges, or handed in by the HTTP door in their place
	paid    []int64
}

type tickets = billstate.State

// Admit charges all estimates, or nothing. bodyBytes is negative if the size is unknown.
//
// The buckets must contain an estimate only up to Rule.Cost. The rest becomes a debt, so
// that no request is too large for a node's share. Only a joint bucket must contain all of it.
func (b *Bill) Admit(now, bodyBytes int64) bool {
	ts := b.writeTickets()
	b.Verdicts, b.Meters, b.paid = make([]enforce.Verdict, len(b.Charges)), make([]*Meter, len(ts)), make([]int64, len(ts))
	for i, t := range b.Tariffs {
		r := &ts[i].Request
		if b.paid[i] = r.Cost; t != nil {
			b.paid[i] = t.estimate(r.Tenant, bodyBytes, billstate.CallOf(&b.tickets).Request)
			r.Cost = min(b.paid[i], t.rule.Cost)
			ts[i].Extra = b.paid[i] - r.Cost
		}
	}
	admitted := admit.DecideAll(now, ts)
	for i := range b.Charges {
		v := ts[i].Verdict()
		b.Verdicts[i], b.Charges[i].Request.Cost = enforce.Verdict{OK: v.OK, Reason: enforce.Reason(v.Cause.Reason()), From: v.From}, ts[i].Request.Cost
	}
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

func (b *Bill) writeTickets() []admit.Ticket {
	ts := billstate.Tickets(&b.tickets)
	if b.Charges != nil {
		*ts = make([]admit.Ticket, len(b.Charges))
	}
	for i, c := range b.Charges {
		t, r := &(*ts)[i], c.Request
		t.Limiter, t.Peek = admit.Of(c.Limiter), c.Peek
		t.Request = admit.Request{Class: r.Class, Cost: r.Cost, Tenant: r.Tenant, Client: r.Client, Name: r.Name, Flow: uint64(r.Flow)}
	}
	return *ts
}

// pay sets the whole cost of one charge.
func (b *Bill) pay(now int64, index int, cost int64) {
	b.paid[index] = cost
	ts := *billstate.Tickets(&b.tickets)
	admit.AdjustAll(now, ts, b.paid)
	for i := range b.Charges {
		b.Charges[i].Request.Cost = ts[i].Request.Cost
	}
}

// Paid returns what the meter's charge has paid so far.
func (m *Meter) Paid() int64 { return m.bill.paid[m.index] }
