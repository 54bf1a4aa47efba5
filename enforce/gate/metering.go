package gate

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
)

var (
	errCostly  = errors.New("the request has reached the max of its charge")
	errTimeout = errors.New("the request has reached the timeout of its charge")
)

// timeChargedEvery is how often a request pays for its time while the backend is silent.
const timeChargedEvery = time.Second

// metering shows one exchange to the meters of its charges. It is nil if all costs are
// fixed, and the methods that an exchange calls then do nothing.
type metering struct {
	meters   []meter
	x        *exchange
	sent     bool // a backend may have seen the request
	asked    bool // the client did not ask for the usage, but the gate did
	response *http.Response
	inflater *inflater // nil unless the body is compressed

	mu     sync.Mutex // guards the meters and what follows against the timers and the transport
	prompt cost.Prompt
	timers []*time.Timer
	ended  bool
}

type meter struct {
	*cost.Meter
	tariff *tariff
}

// admit makes all charges or none. all describes them.
func admit(now int64, f *facts, all []charge, charges []enforce.Charge) ([]enforce.Verdict, *metering) {
	if f.proxied == nil || !slices.ContainsFunc(all, func(c charge) bool { return c.tariff != nil }) {
		verdicts := make([]enforce.Verdict, len(all))
		enforce.DecideAll(now, charges, verdicts)
		return verdicts, nil
	}
	b := &cost.Bill{Charges: charges, Tariffs: make([]*cost.Tariff, len(all))}
	for i, c := range all {
		if c.tariff != nil {
			b.Tariffs[i] = c.tariff.Tariff
		}
	}
	if !b.Admit(now, f.proxied.ContentLength) {
		return b.Verdicts, nil
	}
	m := &metering{}
	for i, one := range b.Meters {
		if one != nil {
			m.meters = append(m.meters, meter{one, all[i].tariff})
		}
	}
	return b.Verdicts, m
}

func (m *metering) any(is func(*Charge) bool) bool {
	return slices.ContainsFunc(m.meters, func(one meter) bool { return is(&one.tariff.cfg) })
}

func readsBody(c *Charge) bool { return c.Measure.ReadsBody() }

func countsTokens(c *Charge) bool { return c.Measure.CountsTokens() }

// begin starts the timers, and changes the outgoing request so that its answer can be read.
func (m *metering) begin(x *exchange) {
	if m == nil {
		return
	}
	m.x = x
	m.startTimers()
	m.asked = m.any(func(c *Charge) bool { return c.AskUsage }) && x.askUsage()
	if x.out.Body != nil && m.any(countsTokens) {
		x.out.Body = promptBody{x.out.Body, m}
	}
	if m.any(readsBody) {
		// Otherwise a client could hide the cost behind an encoding that the gate cannot read.
		accepted := "identity"
		if !m.asked && acceptsGzip(x.out.Header["Accept-Encoding"]) {
			accepted = "gzip"
		}
		x.out.Header.Set("Accept-Encoding", accepted)
	}
}

func (m *metering) startTimers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, one := range m.meters {
		if c := &one.tariff.cfg; c.Timeout > 0 && c.Measure != cost.None {
			m.timers = append(m.timers, time.AfterFunc(c.Timeout, func() { m.x.idle.end(errTimeout) }))
		}
	}
	if !m.any(func(c *Charge) bool { return c.Measure == cost.Time }) {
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

// attempted takes the result of one attempt, and puts the meters into the answer's body.
func (m *metering) attempted(res *http.Response, err error) {
	if m == nil {
		return
	}
	if err != nil {
		m.sent = !neverConnected(err) && m.x.body.read.Load() >= m.x.in.ContentLength
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent, m.response = true, res
	for _, one := range m.meters {
		one.Head(res.StatusCode, res.Header)
	}
	if res.StatusCode == http.StatusSwitchingProtocols {
		return // see exchange.downstream
	}
	if res.ContentLength == 0 || m.x.in.Method == http.MethodHead {
		m.endLocked(true)
		return
	}
	m.progressLocked()
	encoding := res.Header.Get("Content-Encoding")
	if m.any(readsBody) {
		m.inflater = newInflater(encoding, m.writeLocked)
	}
	res.Body = meteredBody{res.Body, m}
	if m.asked && encoding == "" && eventStream(res.Header) {
		hideUsage(res)
	}
}

type promptBody struct {
	io.ReadCloser
	m *metering
}

func (b promptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.m.mu.Lock()
	defer b.m.mu.Unlock()
	b.m.prompt.Write(p[:n])
	return n, err
}

type meteredBody struct {
	io.ReadCloser
	m *metering
}

func (b meteredBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	return n, b.m.saw(p[:n], err)
}

// saw meters the result of one read, and returns the error to go on with. The final charge
// is made before the client has the last byte, so its next request finds it.
func (m *metering) saw(p []byte, err error) error {
	if m == nil {
		return err
	}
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
	} else if m.response.StatusCode != http.StatusSwitchingProtocols {
		m.writeLocked(p)
	}
	if errors.Is(err, io.EOF) {
		m.endLocked(true)
	} else if !m.progressLocked() {
		return errCostly
	}
	return err
}

func (m *metering) writeLocked(p []byte) {
	for _, one := range m.meters {
		one.Write(p)
	}
}

// progressLocked makes the running charges. It returns false if it has cut the exchange.
func (m *metering) progressLocked() bool {
	now, goOn := m.x.pool.gate.deps.Now(), true
	for _, one := range m.meters {
		goOn = one.Progress(now) && goOn
	}
	if !goOn {
		m.x.idle.end(errCostly)
	}
	return goOn
}

// end makes the final charges, unless the end of the body has done so.
func (m *metering) end() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.ended {
		m.endLocked(false)
	}
}

func (m *metering) endLocked(whole bool) {
	m.ended = true
	for _, t := range m.timers {
		t.Stop()
	}
	if m.inflater != nil {
		whole = m.inflater.close() && whole
	}
	e := cost.Ending{Sent: m.sent, Whole: whole, RequestBytes: m.x.body.read.Load(), OpaqueBytes: m.prompt.OpaqueBytes()}
	if whole {
		e.Trailer = m.response.Trailer
	}
	now := m.x.pool.gate.deps.Now()
	for _, one := range m.meters {
		paid, outcome := one.End(now, e)
		counts := &one.tariff.counts[outcome]
		counts.units.Add(paid)
		if counts.requests.Add(1) == 1 && outcome == cost.Unreported {
			m.x.pool.log.Warn("an answer did not state its cost and paid an estimate; further ones are only counted",
				"listener", m.x.pool.gate.cfg.Name, "budget", one.tariff.cfg.Budget, "path", m.x.in.URL.Path, "status", m.response.StatusCode,
				"fix", "check measure and fields; OpenAI's chat streams need ask_usage: true")
		}
	}
}
