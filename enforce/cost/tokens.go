package cost

import (
	"cmp"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/gateway/llm"
)

// A call to a language model has two costs. The budget mirrors the provider's rate limit, so it is
// charged the tokens that the provider counts, which may include an unused max_tokens. The caller
// is charged only the tokens actually used. That second amount counts against allowances and key
// limits, and appears on bills.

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

// llmRequest returns the parsed language model request, or nil unless the estimate is ByModel.
func (m *Meter) llmRequest() *llm.Request {
	if m.tariff.rule.Estimate != ByModel {
		return nil
	}
	return m.bill.Call.Request
}

// revise replaces the estimated prompt by the stated one, and reports whether it has just done so.
// Anthropic states it in the first event of a stream, long before the end.
func (m *Meter) revise() bool {
	req, t := m.llmRequest(), &m.bill.Call.SoFar
	if req == nil || m.revised || !t.Usage.InputStated || req.API == llm.Session {
		return false
	}
	m.revised, m.estimate = true, m.tariff.byModel(req, t.Input)
	return true
}

// endTokens returns the final charge to the budget (paid), and the charge to the caller (spent).
func (m *Meter) endTokens(now int64, e Ending) (paid, spent int64, o Outcome) {
	rule := &m.tariff.rule
	a := m.response
	call := &m.bill.Call
	call.Unseen = 0
	a.Trailer(e.Trailer)
	complete := e.Whole || a.Ended() && m.status != 0
	if unserved, outage := m.unserved(e.Sent, complete); unserved {
		call.Usage, call.Outage = llm.Usage{}, outage && (e.Sent || call.Interrupted)
		return 0, 0, Unserved
	}
	input, output, sum := a.Reports()
	t, req := a.Reported(), m.llmRequest()
	paid, o = rule.Measure.of(t.Input, t.Output), Measured
	if !complete || !sum {
		t = m.estimateUsage(now, e, complete)
	}
	if known := [...]bool{sum, input, output}[rule.Measure-Tokens]; !complete || !known {
		paid, o = m.fallback(e, &t), Broken
		if complete {
			o = Unreported
		}
	}
	t.Usage.Tier = a.Tier()
	call.Usage = t.Usage
	if !complete && m.mayHideOutput() && !call.Request.Background {
		call.Unseen = max(call.Request.MostOutput()-t.Output, 0)
	}
	call.Outage = false // clear any outage recorded for an earlier backend
	spent = paid
	if req != nil {
		paid = max(paid, m.counted(req, &t, o))
	}
	// If the backend failed before the caller received any output, do not charge the caller, even
	// though the provider may have done work. A caller that received the ID of a background job is
	// charged, because it can still fetch the result.
	queued := call.Request != nil && call.Request.Background
	backendFailed := o == Broken && call.Interrupted
	gotOtherOutput := m.bytes != 0 && (!m.streams || queued) // part of a body that is no stream, or the job's ID
	if backendFailed && !a.HasText() && !gotOtherOutput {
		call.Usage = llm.Usage{}
		call.Outage = true
		spent = 0
	}
	return paid, spent, o
}

// unserved reports whether the request ran no inference, and if so, whether a backend failure was
// the reason. A call that failed through such an outage counts in no allowance or key limit.
func (m *Meter) unserved(sent, complete bool) (is, outage bool) {
	switch a := m.response; {
	case !sent, a.Failed() && m.status < http.StatusMultipleChoices:
		return true, true
	case a.HasUsage():
		return false, false
	case declined(m.status), m.status >= http.StatusMultipleChoices && !a.HasText():
		return true, m.status >= http.StatusInternalServerError || m.status == http.StatusTooManyRequests || m.status == http.StatusRequestTimeout
	case complete && a.IsTokenCountOnly():
		return true, false
	default:
		req := m.llmRequest()
		return req != nil && req.Free && !a.HasText(), false
	}
}

// estimateUsage estimates the tokens of a response that did not report its complete usage.
//
// Counts that the response has stated are kept. Anthropic states the prompt and its cached part at
// the start of a stream, but OpenAI only at the end, so a cancelled OpenAI stream pays for the
// prompt of its forecast. Only received text can exceed the request's max_tokens.
func (m *Meter) estimateUsage(now int64, e Ending, complete bool) llm.Tally {
	req := m.bill.Call.Request
	if req == nil {
		t := m.response.Estimate(m.tariff.rule.unitsOf(e.RequestBytes - e.OpaqueBytes))
		t.Usage.Estimated = true
		return t
	}
	t := m.response.Estimate(req.Prompt)
	t.AssumeCached(req)
	if req.Background {
		t.Raise(0, cmp.Or(req.MaxOutput, llm.BackgroundOutput))
	}
	if !complete || !m.response.HasText() {
		t.Raise(0, req.Output(m.likelyOutput(now, req, complete)))
	}
	if !complete {
		t.Raise(0, req.Output(m.hiddenOutput(&t)))
	}
	t.Usage.Estimated = true
	return t
}

// likelyOutput returns the output of a response that has not shown all of it. Reasoning is not streamed,
// so the text received would let a client avoid the cost by disconnecting early.
//
// A stream has generated for as long as it ran. Time after the last text does not count, since the
// provider may have stalled. Any other response has the caller's usual output.
func (m *Meter) likelyOutput(now int64, req *llm.Request, complete bool) int64 {
	usual, choices := max(req.Forecast.Output, defaultOutput), max(req.Choices, 1)
	switch {
	case complete || !req.Stream || req.API == llm.Session:
		return usual
	case m.response.HasText():
		return (m.outputAt - m.start) * choices / m.pace(req)
	}
	return min((now-m.start)/m.pace(req), usual) * choices
}

// pace returns the nanoseconds for each token of one choice. The stream's own text and the caller's
// earlier responses can both appear slower than the model is, so the faster of them counts.
func (m *Meter) pace(req *llm.Request) int64 {
	pace := int64(req.Forecast.PerToken)
	if span, tokens := m.outputAt-m.firstOutputAt, m.output-m.firstOutput; tokens > 0 && m.firstOutput > 0 && span >= int64(paceSpanMin) {
		own := max(span*max(req.Choices, 1)/tokens, 1)
		pace = min(cmp.Or(pace, own), own)
	}
	return min(cmp.Or(pace, int64(usualTimePerToken)), int64(timePerToken))
}

const (
	// timePerToken is the slowest pace that is assumed for a stream that its client cancels. Most hosted
	// models are faster, so the estimate is rarely too high. usualTimePerToken is assumed if nothing is known.
	timePerToken, usualTimePerToken = 40 * time.Millisecond, 20 * time.Millisecond
	// paceSpanMin is the time for which text must have arrived to show a pace, since it comes in bursts.
	paceSpanMin = time.Second
)

// mayHideOutput reports whether an incomplete response was left by its client before the output was stated.
func (m *Meter) mayHideOutput() bool {
	call := &m.bill.Call
	if call.Request == nil || call.Request.API == llm.Session { // a session is charged turn by turn
		return false
	}
	return !call.Interrupted && !m.response.HasStatedOutput()
}

// hiddenOutput returns the least output to assume if a client has disconnected before the output was
// stated, whatever its earlier calls were like. A client could otherwise let a model reason for
// minutes, read the short answer, and leave before the usage arrives.
func (m *Meter) hiddenOutput(t *llm.Tally) (tokens int64) {
	if !m.mayHideOutput() {
		return 0
	}
	if m.response.HasText() {
		tokens = (m.outputAt - m.start) / int64(timePerToken)
	}
	// An operator's minimum applies to the price too. Except with ByModel, Cost is only its default.
	if rule := &m.tariff.rule; rule.Measure != InputTokens && (rule.Estimate == ByModel || rule.Unreported > rule.Cost) {
		tokens = max(tokens, rule.Unreported-rule.Measure.of(t.Input, 0))
	}
	return tokens
}

// fallback returns the charge to the caller for a response that did not report its complete usage.
func (m *Meter) fallback(e Ending, guess *llm.Tally) int64 {
	rule := &m.tariff.rule
	if m.llmRequest() != nil {
		return max(rule.Measure.of(guess.Input, guess.Output), rule.Unreported, 1)
	}
	// Charge at least Rule.Unreported. The estimate alone is not safe, because a tenant could lower
	// its estimate by sending cheap requests.
	t := m.response.Estimate(rule.unitsOf(e.RequestBytes - e.OpaqueBytes))
	return max(m.estimate, cmp.Or(rule.Unreported, rule.Cost), rule.Measure.of(t.Input, t.Output))
}

// counted returns the tokens that the provider counted against its rate limit. It also records the
// provider, for later estimates.
func (m *Meter) counted(req *llm.Request, t *llm.Tally, o Outcome) (tokens int64) {
	provider := cmp.Or(req.Provider, m.provider)
	if o == Measured {
		m.tariff.provider.Store(uint32(provider))
	}
	if m.tariff.rule.Measure == Tokens {
		tokens = req.Counted(provider, t.Input, t.Output)
	}
	if o == Broken { // the provider may still be generating
		tokens = max(tokens, m.estimate)
	}
	return tokens
}
