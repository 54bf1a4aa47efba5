package cost

import (
	"net/http"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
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

	status int // 0 without an answer
	bytes  int64
	report report
	body   interface{ write(p []byte) } // the scanner, or what finds JSON for it
	beyond int64                        // the document after the one that took the cost above Max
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
	m.report.readHeader(h)
	switch kind, scan := strings.ToLower(h.Get("Content-Type")), &m.report.scan; {
	case strings.HasPrefix(kind, "text/event-stream"):
		m.body = &events{to: scan}
	case strings.HasPrefix(kind, "application/vnd.amazon.eventstream"):
		m.body = &frames{to: scan}
	}
}

// Count notes bytes of the body as the backend sent them.
func (m *Meter) Count(n int) { m.bytes += int64(n) }

// Write reads a piece of the decompressed body.
func (m *Meter) Write(p []byte) {
	if m.tariff.rule.Measure.ReadsBody() {
		m.body.write(p)
	}
}

// Progress charges what the answer has cost so far, if that is more than it has paid. It
// returns false if the answer should be cut, because its cost is above Max and still rises.
func (m *Meter) Progress(now int64) bool {
	rule, cost := &m.tariff.rule, m.running(now)
	m.pay(now, max(cost, m.paid))
	switch {
	case cost <= rule.Max || m.ticket.Limiter.Shadow():
		return true
	case rule.Measure == Bytes || rule.Measure == Time:
		return false
	case m.report.avoidable() <= rule.Max:
		return true
	case m.beyond == 0:
		m.beyond = m.report.raisedIn + 1
	}
	// The first figure above Max may be the final one. Cutting there would only destroy
	// finished work.
	return m.report.raisedIn < m.beyond || m.report.ended
}

func (m *Meter) running(now int64) int64 {
	switch m.tariff.rule.Measure {
	case Bytes:
		return m.bytes
	case Time:
		return (now - m.start + int64(time.Millisecond) - 1) / int64(time.Millisecond)
	default:
		return m.report.evident(0)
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
	m.report.readHeader(e.Trailer)
	if m.tariff.rule.Estimate == ByBody { // a chunked body had no size at first
		m.estimate = max(m.estimate, m.tariff.byBody(e.RequestBytes))
	}
	cost, o := m.final(now, e)
	if cost > m.tariff.rule.Max {
		o = Capped
	}
	m.pay(now, cost)
	if o != Unserved {
		m.tariff.learn(m.ticket.Request.Tenant, m.paid)
	}
	return m.paid, o
}

func (m *Meter) final(now int64, e Ending) (int64, Outcome) {
	rule, r := &m.tariff.rule, &m.report
	whole := e.Whole || r.ended
	switch {
	case !e.Sent:
		return 0, Unserved
	case rule.Measure == None:
		return m.estimate, Measured
	case rule.Measure == Bytes || rule.Measure == Time:
		if whole {
			return m.running(now), Measured
		}
		return max(m.running(now), m.estimate), Broken
	case whole && r.complete():
		return r.stated(), Measured
	case !r.seen && declined(m.status), whole && !r.seen && r.quotes && !r.saysMore:
		return 0, Unserved
	}
	// The estimate alone is not enough: a tenant could lower it with cheap requests.
	cost := max(m.estimate, rule.Unreported, r.evident(e.RequestBytes-e.OpaqueBytes))
	if whole {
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
