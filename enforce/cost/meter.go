package cost

import (
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// Meter updates one charge of an admitted request while the response arrives. Call Head, and then
// Count, Write and Progress for each chunk of the body. Always call End.
type Meter struct {
	tariff   *Tariff
	bill     *Bill
	index    int             // index of the meter's charge in the bill
	ticket   *enforce.Ticket // admission ticket of that charge
	start    int64
	estimate int64
	paid     int64

	status int // 0 until a response arrives
	bytes  int64
	report reportedCost    // used unless the measure counts tokens
	body   jsonscan.Writer // receives the response body, and passes it to the field report or response
	// Set once the cost exceeds Max: if this JSON document or a later one raises the cost again,
	// the response is aborted.
	cutFrom int64

	response *llm.ResponseReader // nil unless the measure is tokens
	provider llm.Provider
	streams  bool
	revised  bool // the estimate includes the input that the response has stated
	// The output tokens that the response has shown, and when they last increased.
	output, outputAt int64
	// The same when its first text arrived.
	firstOutput, firstOutputAt int64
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

// pay sets the total cost of the charge, clamped to the range from 1 to Max.
func (m *Meter) pay(now, cost int64) {
	if cost = min(max(cost, 1), m.tariff.rule.Max); cost != m.paid {
		m.paid = cost
		m.bill.pay(now, m.index, cost)
	}
}

// Head reads the response's status and headers.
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

// Count adds n to the size of the response body, measured before decompression.
func (m *Meter) Count(n int) { m.bytes += int64(n) }

// Write reads a chunk of the decompressed body.
func (m *Meter) Write(p []byte) {
	// Read WebSocket messages only for token counts. A JSON field that the rule names might not
	// hold the cost of the entire session.
	if m.response != nil || m.tariff.rule.Measure.ReadsBody() && m.status != http.StatusSwitchingProtocols {
		m.body.Write(p)
	}
}

// Progress raises the charge to the cost of the response so far. It returns false if the response
// should be aborted, because its cost exceeds Max and is still rising.
func (m *Meter) Progress(now int64) bool {
	rule, cost := &m.tariff.rule, m.running(now)
	if m.response != nil && m.status == http.StatusSwitchingProtocols && m.response.HasUsage() {
		m.bill.Call.Usage = m.response.Reported().Usage
	}
	least := m.paid
	if m.revise() {
		least = m.estimate
	}
	m.pay(now, max(cost, least))
	switch {
	case cost <= rule.Max || m.ticket.Limiter.Shadow():
		return true
	case rule.Measure == Bytes || rule.Measure == Time:
		return false
	}
	raisedIn, ended := m.report.raisedIn, m.report.ended
	if a := m.response; a != nil {
		// Input tokens are consumed before the response begins, so only excessive output justifies
		// aborting it.
		if rule.Measure.of(0, a.Estimate(0).Output) <= rule.Max {
			return true
		}
		raisedIn, ended = a.RaisedIn(), a.Ended()
	}
	if m.cutFrom == 0 {
		m.cutFrom = raisedIn + 1
	}
	// The first reported cost above Max may be the response's final cost. Aborting at that point
	// would only discard finished work, so abort only if a later document raises the cost again.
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
		m.bill.Call.SoFar = t
		if t.Output > m.output {
			m.output, m.outputAt = t.Output, now
		}
		if m.firstOutput == 0 && m.response.HasText() {
			m.firstOutput, m.firstOutputAt = t.Output, now
		}
		return m.tariff.rule.Measure.of(t.Input, t.Output)
	default:
		return m.report.total()
	}
}

// Ending describes how a request ended.
type Ending struct {
	Sent         bool // a backend may have received the request
	Whole        bool // the response body was read to its end
	RequestBytes int64
	OpaqueBytes  int64 // the part of RequestBytes that is not text; see Prompt
	Trailer      http.Header
}

// Outcome describes how a request's final cost was determined.
type Outcome uint8

// The outcomes. Their names are used as metric label values.
const (
	Measured   Outcome = iota
	Unreported         // the response was complete, but reported no cost
	Broken             // the response ended early, or never began
	Unserved           // no backend did the work
	Capped             // the cost was above Max
	Outcomes   = iota
)

// String returns the outcome's name.
func (o Outcome) String() string {
	return [Outcomes]string{"measured", "unreported", "broken", "unserved", "capped"}[o]
}

// End makes the final charge, and returns its amount and outcome. Call it exactly once.
func (m *Meter) End(now int64, e Ending) (paid int64, o Outcome) {
	if m.tariff.rule.Estimate == ByBody { // the size of a chunked request body was unknown at admission
		m.estimate = max(m.estimate, m.tariff.byBody(e.RequestBytes, m.bill.Call.Request))
	}
	var cost, spent int64
	if m.response != nil {
		cost, spent, o = m.endTokens(now, e)
	} else {
		cost, o = m.final(now, e)
		spent = max(cost, 1)
	}
	if spent > m.tariff.rule.Max {
		o = Capped
	}
	m.pay(now, cost)
	m.bill.Call.Spent = min(spent, m.paid)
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
	// The response did not report its full cost. Charge at least Rule.Unreported: the estimate
	// alone is not safe, because a tenant could lower its estimate by sending cheap requests.
	cost := max(m.estimate, rule.Unreported, r.total())
	if complete {
		return cost, Unreported
	}
	return cost, Broken
}

// statusOverloaded is Anthropic's equivalent of HTTP 503.
const statusOverloaded = 529

// declined reports whether an HTTP status means that the backend did not start processing the
// request.
func declined(status int) bool {
	if status/100 == 4 {
		return status != http.StatusRequestTimeout
	}
	return status == http.StatusServiceUnavailable || status == statusOverloaded
}
