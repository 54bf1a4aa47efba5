package charging

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/gateway/llm"
)

var (
	errOverMax = &proxy.Cut{Counts: proxy.CutByCharge, Why: "the request has reached the max of its charge"}
	errTimeout = &proxy.Cut{Counts: proxy.CutByCharge, Why: "the request has reached the timeout of its charge"}
)

// timeChargedEvery is how often elapsed time is charged while the backend sends no data.
const timeChargedEvery = time.Second

// Measurement observes one proxied request and its response, and corrects the variable charges
// accordingly. It is nil if all costs are fixed, and its exported methods then do nothing.
type Measurement struct {
	meters         []chargeMeter
	charges        []Charge
	tickets        []enforce.Ticket // one admission ticket per charge
	llmRequest     *llm.Request     // nil unless the request was parsed as a language model call
	client         context.Context  // canceled when the client disconnects
	common         int              // how many of the leading tickets do not belong to a backend
	backendTickets []enforce.Ticket // the tickets of the backend that currently serves the request
	keys           *keycheck.Check  // nil unless key limits are charged too
	pricer         Pricer           // nil unless the request calls a language model
	forecast       *forecast.Call   // likewise
	sentAt         int64
	now            func() int64
	log            *slog.Logger
	x              *proxy.Exchange
	path           string
	usageRequested bool // the gate added include_usage to the client's request
	usageSkipped   bool // the gate omitted include_usage, because the model rejects it
	tapped         bool // the streamed request body is already being copied to the field prompt; this stays true after a failover
	response       *http.Response
	prediction     *tokenwait.Prediction // see Bill.Prediction
	inflater       *inflater             // nil unless the body is compressed

	mu          sync.Mutex // guards meters and the fields below, which the timers and the transport also access
	prompt      cost.Prompt
	timers      []*time.Timer
	booking     *time.Timer // nil unless key limits hold the estimate; see model.go
	ended       bool
	turns       llm.Usage // the usage of a WebSocket session that has been charged to its key limits
	overdrawn   bool      // the WebSocket session's usage has exhausted a key limit
	interrupted bool      // see cost.Call.Interrupted
}

// chargeMeter measures the cost of one charge.
type chargeMeter struct {
	*cost.Meter
	variable *VariableCost
	ticket   *enforce.Ticket
	call     *cost.Call // the call state of the cost.Bill that admitted this charge
}

// measure makes the admission decision for a bill from its estimates, and returns nil if the bill
// is refused. The measurement gets a copy of the tickets, because timers update them while the
// handler reads the bill's tickets.
func (b *Biller) measure(bill *Bill, r *http.Request) *Measurement {
	own, tickets := &cost.Bill{Tariffs: make([]*cost.Tariff, len(bill.charges))}, slices.Clone(bill.tickets())
	own.Tickets, own.Call.Request = tickets, bill.Model.Request
	for i, c := range bill.charges {
		if c.Variable != nil {
			own.Tariffs[i] = c.Variable.estimates
		}
	}
	admitted := own.Admit(bill.Decided, r.ContentLength)
	copy(bill.tickets(), tickets)
	if !admitted {
		return nil
	}
	m := &Measurement{charges: bill.charges, tickets: tickets, llmRequest: bill.Model.Request, pricer: bill.Model.Pricer, client: r.Context(), now: b.now, log: b.cfg.Log}
	m.forecast = bill.Model.Forecast
	m.common = len(tickets) - bill.backendCharges
	m.backendTickets = tickets[m.common:]
	for i, meter := range own.Meters {
		if meter != nil {
			m.meters = append(m.meters, chargeMeter{meter, bill.charges[i].Variable, &tickets[i], &own.Call})
		}
	}
	return m
}

func (m *Measurement) any(is func(*Terms) bool) bool {
	return slices.ContainsFunc(m.meters, func(one chargeMeter) bool { return is(&one.variable.terms) })
}

func readsBody(c *Terms) bool { return c.Measure.ReadsBody() }

func countsTokens(c *Terms) bool { return c.Measure.CountsTokens() }

func estimatesBySize(c *Terms) bool { return c.Measure.CountsTokens() && c.Estimate != cost.ByModel }

// Begin starts the timers, and edits the outgoing request so that the gate can read the cost from
// the response.
func (m *Measurement) Begin(x *proxy.Exchange, path string) {
	if m == nil {
		return
	}
	m.mu.Lock() // the timers and the upload for an earlier backend may still be running
	defer m.mu.Unlock()
	m.x, m.path = x, path
	m.sentAt = m.now()
	m.startTimersLocked(x)
	m.startBookingLocked()
	m.requestUsage()
	out := x.Out()
	switch body := x.Body(); {
	case m.llmRequest != nil && !m.any(estimatesBySize):
	case body != nil:
		m.prompt = cost.Prompt{}
		m.prompt.Write(body)
	case out.Body != nil && m.any(countsTokens) && !m.tapped:
		out.Body = promptBody{out.Body, m}
		m.tapped = true
	}
	if m.any(readsBody) {
		// Restrict Accept-Encoding. Otherwise a client could hide the cost by requesting an
		// encoding that the gate cannot read.
		accepted := "identity"
		if !m.usageRequested && acceptsGzip(out.Header["Accept-Encoding"]) {
			accepted = "gzip"
		}
		out.Header.Set("Accept-Encoding", accepted)
	}
	if m.any(countsTokens) {
		delete(out.Header, "Sec-WebSocket-Extensions") // prevents compression of WebSocket messages
	}
}

func (m *Measurement) startTimersLocked(x *proxy.Exchange) {
	for _, one := range m.meters {
		if c := &one.variable.terms; c.Timeout > 0 && c.Measure != cost.None {
			m.timers = append(m.timers, time.AfterFunc(c.Timeout, func() { x.Cut(errTimeout) }))
		}
	}
	if !m.any(func(c *Terms) bool { return c.Measure == cost.Time }) {
		return
	}
	var tick *time.Timer
	tick = time.AfterFunc(timeChargedEvery, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if !m.ended && m.progressLocked() {
			tick.Reset(timeChargedEvery)
		}
	})
	m.timers = append(m.timers, tick)
}

// OnResponse reads the response's status and headers, and wraps its body so that the meters see it.
func (m *Measurement) OnResponse(res *http.Response) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.response = res
	if m.pricer != nil {
		m.pricer.SentTo(m.x.Out().URL.Hostname())
	}
	if res.StatusCode == http.StatusTooManyRequests {
		m.forecast.Refused(m.now())
	}
	for _, one := range m.meters {
		one.Head(res.StatusCode, res.Header)
	}
	if res.StatusCode == http.StatusSwitchingProtocols {
		res.Body = measuredBody{res.Body, m}
		return
	}
	if res.ContentLength == 0 || m.x.Out().Method == http.MethodHead {
		m.endLocked(true)
		return
	}
	m.progressLocked()
	encoding := res.Header.Get("Content-Encoding")
	if m.any(readsBody) {
		m.inflater = newInflater(encoding, m.writeLocked)
	}
	res.Body = measuredBody{res.Body, m}
	if m.usageRequested && encoding == "" && proxy.IsEventStream(res.Header) {
		hideUsage(res)
	}
}

type promptBody struct {
	io.ReadCloser
	m *Measurement
}

func (b promptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.m.mu.Lock()
	defer b.m.mu.Unlock()
	b.m.prompt.Write(p[:n])
	return n, err
}

type measuredBody struct {
	io.ReadCloser
	m *Measurement
}

func (b measuredBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	return n, b.m.observeRead(p[:n], err)
}

// observeRead meters the result of one read of the response body, and returns the error that the
// read should return. The final charge is made before the client receives the last byte, so it
// already applies to the client's next request.
func (m *Measurement) observeRead(p []byte, err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ended {
		return err
	}
	for _, one := range m.meters {
		one.Count(len(p))
	}
	if m.inflater != nil {
		m.inflater.write(p)
	} else {
		m.writeLocked(p)
	}
	if errors.Is(err, io.EOF) {
		m.endLocked(true)
	} else if !m.progressLocked() {
		return errOverMax
	} else if !m.payTurnsLocked() {
		return errSpent
	}
	return err
}

func (m *Measurement) writeLocked(p []byte) {
	for _, one := range m.meters {
		one.Write(p)
	}
}

// progressLocked raises the charges to the cost so far. It returns false if it aborted the request.
func (m *Measurement) progressLocked() bool {
	now, goOn := m.now(), true
	for _, one := range m.meters {
		goOn = one.Progress(now) && goOn
	}
	if m.forecast != nil {
		m.forecast.Progress(now, &m.shownLocked().Usage)
	}
	if !goOn {
		m.x.Cut(errOverMax)
	}
	return goOn
}

// End makes the final charges, unless they were already made at the end of the body.
func (m *Measurement) End() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.ended {
		m.interrupted = m.client.Err() == nil
		m.endLocked(false)
	}
	if m.prediction != nil {
		m.prediction.Correct(m.tickets, m.now)
	}
}

func (m *Measurement) endLocked(complete bool) {
	m.ended = true
	if m.booking != nil {
		m.booking.Stop()
	}
	for _, t := range m.timers {
		t.Stop()
	}
	if m.inflater != nil {
		complete = m.inflater.close() && complete
	}
	e := cost.Ending{Sent: m.x.Sent(), Whole: complete, RequestBytes: m.x.BodyBytes(), OpaqueBytes: m.prompt.OpaqueBytes()}
	if complete {
		e.Trailer = m.response.Trailer
	}
	m.settleLocked(e)
}

// settleLocked makes the final charges to the budgets, and charges the caller's limits for the
// actual usage. After a backend outage the caller pays nothing, not even the fixed cost per
// request.
func (m *Measurement) settleLocked(e cost.Ending) {
	now := m.now()
	outage := false
	spent := make([]int64, len(m.tickets))
	for i := range m.tickets {
		spent[i] = m.tickets[i].Request.Cost
	}
	var used llm.Usage
	var unseen int64
	for _, one := range m.meters {
		outcome := m.endMeter(now, one, e)
		for i := range m.tickets {
			if one.ticket == &m.tickets[i] {
				spent[i] = one.spentByKey()
			}
		}
		if countsTokens(&one.variable.terms) {
			used, unseen, outage = one.call.Usage, one.call.Unseen, one.call.Outage
			m.updateUsageSupport(one.variable, outcome)
		}
	}
	m.forecast.End(now, &used, time.Duration(now-m.sentAt))
	if outage {
		m.waiveFixed(now, m.tickets[:m.common])
		m.waiveFixed(now, m.backendTickets)
		m.keys.Waive()
	} else if !m.x.Connected() {
		m.unbillFixed(now, m.tickets[:m.common])
		m.unbillFixed(now, m.backendTickets)
	}
	eachBudget(m.charges, func(i int) int64 { return spent[i] }, m.keys.Meter().Settle)
	if m.pricer != nil {
		m.pricer.Settle(m.keys, m.tickets[0].Request.Name, used, unseen)
	}
}

func (m *Measurement) endMeter(now int64, one chargeMeter, e cost.Ending) cost.Outcome {
	one.call.Interrupted = m.interrupted
	paid, outcome := one.End(now, e)
	one.ticket.Waive(now, paid-one.call.Spent)
	if !m.x.Connected() {
		one.ticket.Unbill(now, one.call.Spent)
	}
	counts := &one.variable.outcomes[outcome]
	counts.Units.Add(one.call.Spent)
	counts.Requests.Add(1)
	reportsLater := m.llmRequest != nil && m.llmRequest.Background
	if outcome == cost.Unreported && m.response != nil && !reportsLater && !one.variable.warned.Swap(true) {
		m.log.Warn("a response did not report its cost and was charged an estimate; further cases are only counted",
			"budget", one.variable.terms.Budget, "path", m.path, "status", m.response.StatusCode,
			"fix", "check measure and fields; OpenAI's chat streams need ask_usage: true")
	}
	return outcome
}

// waiveFixed waives the caller's charge for each ticket that has a fixed cost, and therefore no
// meter.
func (m *Measurement) waiveFixed(now int64, tickets []enforce.Ticket) {
	for i := range tickets {
		if t := &tickets[i]; !m.measures(t) {
			t.Waive(now, t.Request.Cost)
		}
	}
}

// measures reports whether a ticket has a meter. m may be nil.
func (m *Measurement) measures(t *enforce.Ticket) bool {
	return m != nil && slices.ContainsFunc(m.meters, func(one chargeMeter) bool { return one.ticket == t })
}
