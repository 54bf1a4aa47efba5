package charging

import (
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// ModelCall is what package modelcall adds to the bill of a call to a language model.
type ModelCall struct {
	Request  *llm.Request   // nil unless the request was parsed
	NoTokens bool           // the request pays no charge that measures tokens, whatever its estimate
	Pricer   Pricer         // may be nil
	Forecast *forecast.Call // learns from the response; may be nil
}

// Pricer converts the tokens that a [Measurement] finds into money.
type Pricer interface {
	// SentTo records the backend's host, because a regional endpoint may cost more.
	SentTo(host string)
	// PriceOf returns the price of a usage in microdollars.
	PriceOf(u llm.Usage) int64
	// Settle adds the usage of a call to the monthly bill, and replaces the estimate on its key
	// limits with the actual cost. Only the limits count the unseen output; see cost.Call.Unseen.
	Settle(keys *keycheck.Check, tenant string, u llm.Usage, unseen int64)
}

// CountsTokens reports whether the charge is for the tokens of a language model.
func (c Charge) CountsTokens() bool { return c.Variable != nil && countsTokens(&c.Variable.terms) }

// Measure returns what a variable charge measures.
func (c Charge) Measure() cost.Measure { return c.Variable.terms.Measure }

func (c Charge) byModel() bool { return c.Variable != nil && c.Variable.terms.Estimate == cost.ByModel }

// payable drops the token charges of a request that uses no tokens, so that the request is admitted
// even if the token budget is exhausted.
func (m *ModelCall) payable(charges []Charge) []Charge {
	if m.NoTokens {
		return slices.DeleteFunc(slices.Clone(charges), Charge.CountsTokens)
	}
	if m.Request != nil && m.Request.Free && slices.ContainsFunc(charges, Charge.byModel) {
		return slices.DeleteFunc(slices.Clone(charges), Charge.byModel)
	}
	return charges
}

// spentByKey returns what the meter's charge costs in key limits. The meter must just have ended.
func (one chargeMeter) spentByKey() int64 {
	terms := &one.variable.terms
	if !countsTokens(terms) || terms.Measure == cost.InputTokens {
		return one.call.Spent
	}
	return min(one.call.Spent+one.call.Unseen, max(terms.Max, one.call.Spent))
}

var errSpent = &proxy.Cut{Counts: proxy.CutByCharge, Why: "the session has spent what its key had left"}

// payTurnsLocked charges the usage of a WebSocket session to its key limits after each turn of the
// conversation. A session is admitted only once, and could otherwise spend many times a team's
// monthly limit. The message that exhausts a limit is still delivered, since it is paid for. The
// next message aborts the session, and the result is then false.
func (m *Measurement) payTurnsLocked() bool {
	if m.keys == nil || m.response.StatusCode != http.StatusSwitchingProtocols {
		return true
	}
	if m.overdrawn {
		m.x.Cut(errSpent)
		return false
	}
	for _, one := range m.meters {
		if used := one.call.Usage; used != m.turns && used != (llm.Usage{}) {
			m.turns = used
			eachBudget(m.charges, func(i int) int64 { return m.tickets[i].Request.Cost }, m.keys.Meter().Settle)
			m.keys.Meter().Settle(policy.Priced, m.priceOf(used))
			m.overdrawn = m.keys.Meter().Exhausted()
		}
	}
	return true
}

// startBookingLocked reports the cost so far of a model call to its key limits until the call ends.
// If this node crashes, they keep that cost and free the rest of the estimate. The timer is not among
// m.timers, because it must outlast a failover.
func (m *Measurement) startBookingLocked() {
	if m.booking != nil || !m.keys.Meter().Reserves() {
		return
	}
	m.bookBudgetsLocked() // the prompt's price was booked on admission
	m.booking = time.AfterFunc(keycheck.BookInterval, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if !m.ended {
			m.bookBudgetsLocked()
			m.keys.Meter().Book(policy.Priced, m.priceOf(m.soFarLocked().Usage))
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
	}, m.keys.Meter().Book)
}

// soFarLocked returns the tokens that the response has shown, with the forecast of the prompt and of
// its cached part unless the response has stated them.
func (m *Measurement) soFarLocked() llm.Tally {
	t := *m.shownLocked()
	if m.llmRequest == nil {
		return t
	}
	if t.Usage.Prompt() == 0 {
		t.Raise(m.llmRequest.Prompt, 0)
	}
	t.AssumeCached(m.llmRequest)
	return t
}

// shownLocked returns the tokens that the response has stated or shown.
func (m *Measurement) shownLocked() *llm.Tally {
	for _, one := range slices.Backward(m.meters) {
		if countsTokens(&one.variable.terms) {
			return &one.call.SoFar
		}
	}
	return new(llm.Tally)
}

func (m *Measurement) priceOf(u llm.Usage) int64 {
	if m.pricer == nil {
		return 0
	}
	return m.pricer.PriceOf(u)
}
