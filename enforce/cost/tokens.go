package cost

import (
	"cmp"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/billstate"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// A call to a language model has two costs. Its budget stands for the provider's limit, and pays
// what the provider counts, which may include a max_tokens that was never generated. Its caller
// spends what was used: that is what allowances, key limits and bills get.

// queuedOutput stands for work without a bound that is done in the background, which is for long tasks.
const queuedOutput = 16_000

// of returns the part of a call's tokens that the measure counts.
func (m Measure) of(input, output int64) int64 {
	switch m {
	case InputTokens:
		return input
	case OutputTokens:
		return output
	default:
		return input + output
	}
}

// ask returns nil unless the estimate follows what the request asks of a model.
func (m *Meter) ask() *llm.Ask {
	if m.tariff.rule.Estimate != ByModel {
		return nil
	}
	return billstate.CallOf(&m.bill.tickets).Ask
}

// endTokens returns what the budget pays in the end and what the caller has spent.
func (m *Meter) endTokens(e Ending) (paid, spent int64, o Outcome) {
	rule, a, call := &m.tariff.rule, m.answer, billstate.CallOf(&m.bill.tickets)
	a.Trailer(e.Trailer)
	whole := e.Whole || a.Ended() && m.status != 0
	if unserved, outage := m.unserved(e.Sent, whole); unserved {
		call.Used, call.Outage = llm.Used{}, outage && (e.Sent || call.Stranded)
		return 0, 0, Unserved
	}
	input, output, sum := a.States()
	t, ask := a.Stated(), m.ask()
	paid, o = rule.Measure.of(t.Input, t.Output), Measured
	if !whole || !sum {
		t = m.guess(e, whole)
	}
	if known := [...]bool{sum, input, output}[rule.Measure-Tokens]; !whole || !known {
		if paid, o = m.fallback(e, &t), Broken; whole {
			o = Unreported
		}
	}
	t.Used.Tier = a.Tier()
	call.Used, call.Outage, spent = t.Used, false, paid // an earlier backend may have had one
	if ask != nil {
		paid = max(paid, m.counted(ask, &t, o))
	}
	// The provider may have worked, but the caller has got nothing and could not help it. With the
	// id of queued work, it can still fetch the result.
	queued := call.Ask != nil && call.Ask.Queued
	if o == Broken && call.Stranded && !a.HasText() && (m.bytes == 0 || m.streams && !queued) {
		call.Used, call.Outage, spent = llm.Used{}, true, 0
	}
	return paid, spent, o
}

// unserved reports whether no model has worked, and if so whether that is the fault of the backend.
func (m *Meter) unserved(sent, whole bool) (is, outage bool) {
	switch a := m.answer; {
	case !sent, a.Failed() && m.status < http.StatusMultipleChoices:
		return true, true
	case a.HasUsage():
		return false, false
	case declined(m.status), m.status >= http.StatusMultipleChoices && !a.HasText():
		return true, m.status >= http.StatusInternalServerError || m.status == http.StatusTooManyRequests || m.status == http.StatusRequestTimeout
	default:
		return whole && a.Quotes() || m.ask() != nil && m.ask().Free && !a.HasText(), false
	}
}

// guess returns the tokens of an answer that has not stated them all.
func (m *Meter) guess(e Ending, whole bool) llm.Tally {
	ask := billstate.CallOf(&m.bill.tickets).Ask
	if ask == nil {
		t := m.answer.Evident(m.tariff.rule.unitsOf(e.RequestBytes - e.OpaqueBytes))
		t.Used.Guessed = true
		return t
	}
	t := m.answer.Evident(ask.Prompt)
	if ask.Queued {
		t.Raise(0, cmp.Or(ask.MaxOutput, queuedOutput))
	}
	if !whole || !m.answer.HasText() { // reasoning is hidden, so leaving early must not be cheap
		t.Raise(0, ask.Output(max(m.tariff.output(m.ticket.Request.Tenant), firstOutput)))
	}
	t.Used.Guessed = true
	return t
}

// fallback returns what the caller spends on such an answer.
func (m *Meter) fallback(e Ending, guess *llm.Tally) int64 {
	rule := &m.tariff.rule
	if m.ask() != nil {
		return max(rule.Measure.of(guess.Input, guess.Output), rule.Unreported, 1)
	}
	// The estimate alone is not enough: a tenant could lower it with cheap requests.
	t := m.answer.Evident(rule.unitsOf(e.RequestBytes - e.OpaqueBytes))
	return max(m.estimate, cmp.Or(rule.Unreported, rule.Cost), rule.Measure.of(t.Input, t.Output))
}

// counted returns what the provider has taken from its limit, and learns from the answer.
func (m *Meter) counted(ask *llm.Ask, t *llm.Tally, o Outcome) (tokens int64) {
	if o == Measured && ask.Output(1) > 0 && ask.API != llm.Session {
		m.tariff.learn(m.ticket.Request.Tenant, min(t.Output, m.tariff.rule.Max))
	}
	provider := cmp.Or(ask.Provider, m.provider)
	if o == Measured {
		m.tariff.provider.Store(uint32(provider))
	}
	if m.tariff.rule.Measure == Tokens {
		tokens = ask.Counted(provider, t.Input, t.Output)
	}
	if o == Broken { // the provider may still be at work
		tokens = max(tokens, m.estimate)
	}
	return tokens
}
