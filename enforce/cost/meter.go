package cost

import (
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/billstate"
	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// Meter keeps the charge of one admitted request in step with its answer. Call Head, then
// Count, Write and Progress for each piece of the body, and End in any case.
type Meter struct {
	tariff   *Tariff
	bill     *Bill
	index    int           // of its charge
	ticket   *admit.Ticket // likewise
	start    int64
	estimate int64
	paid     int64

	status  int // 0 without an answer
	bytes   int64
	report  reportedCost    // for all measures but tokens
	body    jsonscan.Writer // reads into report or answer
	cutFrom int64           // the document after the one that took the cost above Max

	response *llm.ResponseReader // nil unless the measure is tokens
	provider llm.Provider
	streams  bool
}

func (m *Meter) init() {
	if rule := &m.tariff.rule; rule.Measure.CountsTokens() {
		m.response = llm.NewResponseReader(rule.bytesPerUnit())
		m.body = m.response
	} else {
		m.report.init(rule)
		m.body = &m.report.scan
	}
}

// pay sets the whole charge.
func (m *Meter) pay(now, cost int64) {
	if cost = min(max(cost, 1), m.tariff.rule.Max); cost != m.paid {
		m.paid = cost
		m.bill.pay(now, m.index, cost)
	}
}

// Head reads the answer's status and headers.
func (m *Meter) Head(status int, h http.Header) {
	m.status = status
	if m.response != nil {
		m.response.Head(status, h)
		m.provider, m.streams = llm.ProviderOf(h), jsonscan.IsStream(h)
		return
	}
	m.report.readHeader(h)
	m.body = m.report.scan.Framed(status, h)
}

// Count notes bytes of the body as the backend sent them.
func (m *Meter) Count(n int) { m.bytes += int64(n) }

// Write reads a piece of the decompressed body.
func (m *Meter) Write(p []byte) {
	// The messages of a session state only tokens. Other fields there need not be its cost.
	if m.response != nil || m.tariff.rule.Measure.ReadsBody() && m.status != http.StatusSwitchingProtocols {
		m.body.Write(p)
	}
}

// Progress charges what the answer has cost so far, if that is more than it has paid. It
// returns false if the answer should be cut, because its cost is above Max and still rises.
func (m *Meter) Progress(now int64) bool {
	rule, cost := &m.tariff.rule, m.running(now)
	if m.response != nil && m.status == http.StatusSwitchingProtocols && m.response.HasUsage() {
		billstate.CallOf(&m.bill.tickets).Usage = m.response.Reported().Usage
	}
	m.pay(now, max(cost, m.paid))
	switch {
	case cost <= rule.Max || m.ticket.Limiter.Shadow():
		return true
	case rule.Measure == Bytes || rule.Measure == Time:
		return false
	}
	raisedIn, ended := m.report.raisedIn, m.report.ended
	if a := m.response; a != nil {
		// A prompt is spent before the answer begins, so a cut would not save it.
		if rule.Measure.of(0, a.Estimate(0).Output) <= rule.Max {
			return true
		}
		raisedIn, ended = a.RaisedIn(), a.Ended()
	}
	if m.cutFrom == 0 {
		m.cutFrom = raisedIn + 1
	}
	// The first figure above Max may be the final one. Cutting there would only destroy
	// finished work.
	return raisedIn < m.cutFrom || ended
}

func (m *Meter) running(now int64) int64 {
	switch m.tariff.rule.Measure {
	case Bytes:
		return m.bytes
	case Time:
		return (now - m.start + int64(time.Millisecond) - 1) / int64(time.Millisecond)
	case Tokens, InputTokens, OutputTokens:
		t := m.response.Estimate(0)
		return m.tariff.rule.Measure.of(t.Input, t.Output)
	default:
		return m.report.total()
	}
}

// Ending describes how a request ended.
type Ending struct {
	Sent         bool // a backend may have seen the request
	Whole        bool // the answer's body was read to its end
	RequestBytes int64
	OpaqueBytes  int64 // those of them that are not text; see Prompt
	Trailer      http.Header
}

// Outcome says what a request's final cost rests on.
type Outcome uint8

// The outcomes. Their names are label values.
const (
	Measured   Outcome = iota
	Unreported         // the answer was whole and stated no cost
	Broken             // it ended early, or never began
	Unserved           // no backend did the work
	Capped             // the cost was above Max
	Outcomes   = iota
)

// String returns the outcome's name.
func (o Outcome) String() string {
	return [Outcomes]string{"measured", "unreported", "broken", "unserved", "capped"}[o]
}

// End makes the final charge and returns it. Call it once.
func (m *Meter) End(now int64, e Ending) (paid int64, o Outcome) {
	if m.tariff.rule.Estimate == ByBody { // a chunked body had no size at first
		m.estimate = max(m.estimate, m.tariff.byBody(e.RequestBytes))
	}
	var cost, spent int64
	if m.response != nil {
		cost, spent, o = m.endTokens(e)
	} else {
		cost, o = m.final(now, e)
		spent = max(cost, 1)
	}
	if spent > m.tariff.rule.Max {
		o = Capped
	}
	m.pay(now, cost)
	billstate.CallOf(&m.bill.tickets).Spent = min(spent, m.paid)
	if o != Unserved && m.tariff.rule.Estimate == ByRecent {
		m.tariff.updateMean(m.ticket.Request.Tenant, m.paid)
	}
	return m.paid, o
}

func (m *Meter) final(now int64, e Ending) (int64, Outcome) {
	rule, r := &m.tariff.rule, &m.report
	r.readHeader(e.Trailer)
	complete := e.Whole || r.ended
	switch {
	case !e.Sent:
		return 0, Unserved
	case rule.Measure == None:
		return m.estimate, Measured
	case rule.Measure == Bytes || rule.Measure == Time:
		if complete {
			return m.running(now), Measured
		}
		return max(m.running(now), m.estimate), Broken
	case complete && r.seen:
		return r.total(), Measured
	case !r.seen && declined(m.status):
		return 0, Unserved
	}
	// The estimate alone is not enough: a tenant could lower it with cheap requests.
	cost := max(m.estimate, rule.Unreported, r.total())
	if complete {
		return cost, Unreported
	}
	return cost, Broken
}

// statusOverloaded is Anthropic's 503.
const statusOverloaded = 529

// declined reports whether a status says that the backend did not begin the work.
func declined(status int) bool {
	return status/100 == 4 && status != http.StatusRequestTimeout || status == http.StatusServiceUnavailable || status == statusOverloaded
}
