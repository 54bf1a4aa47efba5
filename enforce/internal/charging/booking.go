package charging

import (
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// startBookingLocked reports the cost so far of a model call to its key limits until the call ends.
// If this node crashes, they keep that cost and free the rest of the estimate. The timer is not among
// m.timers, because it must outlast a failover.
func (m *Measurement) startBookingLocked() {
	if m.booking != nil || !m.keys.Reserves() {
		return
	}
	m.bookBudgetsLocked() // the prompt's price was booked on admission
	m.booking = time.AfterFunc(keycheck.BookInterval, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if !m.ended {
			m.bookBudgetsLocked()
			m.keys.Book(policy.Priced, m.costMeter.priceOf(new(m.soFarLocked().Usage)))
			m.booking.Reset(keycheck.BookInterval)
		}
	})
}

func (m *Measurement) bookBudgetsLocked() {
	t := m.soFarLocked()
	eachBudget(m.charges, func(i int) int64 {
		paid := m.tickets[i].Request.Cost
		switch v := m.charges[i].Variable; {
		case v == nil || !countsTokens(&v.terms):
			return paid
		case v.terms.Measure == cost.InputTokens:
			return min(t.Input, paid)
		case v.terms.Measure == cost.OutputTokens:
			return min(t.Output, paid)
		}
		return min(t.Input+t.Output, paid)
	}, m.keys.Book)
}

// soFarLocked returns the tokens that the response has shown, with the estimated prompt unless the
// response has stated it.
func (m *Measurement) soFarLocked() (t llm.Tally) {
	for _, one := range m.meters {
		if countsTokens(&one.variable.terms) {
			t = one.call.SoFar
		}
	}
	if t.Usage.Prompt() == 0 && m.llmRequest != nil {
		t.Raise(m.llmRequest.Prompt, 0)
	}
	return t
}

// priceOf returns the price of a usage in microdollars.
func (t *CostMeter) priceOf(u *llm.Usage) int64 {
	if t == nil || t.price == nil {
		return 0
	}
	c := spending.CallOf(t.list, t.price, &t.llmRequest, u)
	return c.Cost().CeilMicro()
}
