package gate_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
)

const (
	tokensAtFirst = 10_000
	usageEvent    = `data: {"choices":[],"usage":{"total_tokens":42}}` + "\n\n"
	textEvent     = `data: {"choices":[{"delta":{"content":"forty bytes of text, which is ten tokens"}}]}` + "\n\n"
)

// metered is a proxy that charges requests to one budget, and tokens to another.
type metered struct {
	calls, tokens *fixture
	gate          *gate.Gate
	url           *url.URL
	done          chan struct{} // gets a value when a request has ended
}

func tokenCharge(m cost.Measure, fields ...string) gate.Charge {
	return gate.Charge{Budget: "tokens", Class: "low", Rule: cost.Rule{Cost: 100, Max: 5000, Measure: m, Fields: fields}}
}

func newMetered(t *testing.T, c gate.Charge, backend http.HandlerFunc) *metered {
	m := &metered{calls: newFixture(t, 0, 10), tokens: newFixture(t, 0, tokensAtFirst), done: make(chan struct{}, 20)}
	m.tokens.limits[0].Name = "tokens"
	m.calls.limits = append(m.calls.limits, m.tokens.limits...)
	m.gate = m.calls.gate(gate.Config{Backends: to(serve(t, backend)), Charges: []gate.Charge{c}, Check: gate.Check{Enabled: true}, RewriteHost: true})
	m.url = serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { m.done <- struct{}{} }()
		m.gate.ServeHTTP(w, r)
	}))
	return m
}

func (w *fixture) tokensLeft() int64 { return w.lim.Quota(w.now.Load(), 1).Tokens }

func (m *metered) wantPaid(t *testing.T, want int64, outcome string) {
	t.Helper()
	<-m.done
	counted := metric(t, collector(m.gate), "budget_gate_measured_units_total", "outcome="+outcome)
	if got := tokensAtFirst - m.tokens.tokensLeft(); got != want || counted != float64(want) {
		t.Errorf("paid %d, and %v counted as %s; want %d", got, counted, outcome, want)
	}
}

func stream(w http.ResponseWriter, text string) error {
	w.Header().Set("Content-Type", "text/event-stream")
	io.WriteString(w, text)
	return http.NewResponseController(w).Flush()
}

func TestTheResponseSetsTheCostAndPassesUnchanged(t *testing.T) {
	const usage = `{"usage":{"total_tokens":420}}`
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	io.WriteString(z, strings.Repeat(" ", 100_000)+usage)
	z.Close()
	for name, tc := range map[string]struct {
		charge             gate.Charge
		field, value, body string
		paid               int64
		outcome            string
	}{
		"bytes":            {tokenCharge(cost.Bytes), "X", "", "12345", 5, "measured"},
		"header":           {tokenCharge(cost.Header, "x-cost"), "X-Cost", "7", "", 7, "measured"},
		"huge header":      {tokenCharge(cost.Header, "x-cost"), "X-Cost", "7000000", strings.Repeat("x", 100_000), 5000, "capped"},
		"trailer":          {tokenCharge(cost.Header, "x-cost"), http.TrailerPrefix + "X-Cost", "700", "x", 700, "measured"},
		"client's header":  {tokenCharge(cost.Header, "x-cost"), "X", "", "x", 100, "unreported"},
		"Bedrock's header": {tokenCharge(cost.Tokens), "X-Amzn-Bedrock-Input-Token-Count", "7", "{}", 7, "measured"},
		"JSON":             {tokenCharge(cost.JSON, "usage.total_tokens"), "X", "", usage, 420, "measured"},
		"gzip":             {tokenCharge(cost.Tokens), "Content-Encoding", "gzip", zipped.String(), 420, "measured"},
		"half of a gzip":   {tokenCharge(cost.Tokens), "Content-Encoding", "gzip", zipped.String()[:50], 100, "broken"},
		"unknown encoding": {tokenCharge(cost.Tokens), "Content-Encoding", "br", zipped.String(), 100, "unreported"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMetered(t, tc.charge, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set(tc.field, tc.value)
				io.WriteString(w, tc.body)
			})
			if a := send(t, "GET", m.url, "/", "Accept-Encoding: gzip", "X-Cost: 1"); a.body != tc.body {
				t.Errorf("the body changed: %.50q", a.body)
			}
			m.wantPaid(t, tc.paid, tc.outcome)
		})
	}
}

func TestAProviderGetsItsOwnHostAndOnlyReadableEncodings(t *testing.T) {
	m := newMetered(t, tokenCharge(cost.Tokens), echo)
	for sent, want := range map[string]string{"br, zstd": "identity", "br, GZIP;q=0.5": "gzip", "gzip;q=0.0, *": "identity"} {
		got := send(t, "GET", m.url, "/", "Accept-Encoding: "+sent, "Host: gateway").echoed(t)
		if got.Header.Get("Accept-Encoding") != want || !strings.HasPrefix(got.Host, "127.0.0.1:") {
			t.Errorf("%s: the backend got %+v", sent, got)
		}
	}
}

func TestARefusalByOneBudgetTakesNothingFromTheOther(t *testing.T) {
	m := newMetered(t, tokenCharge(cost.Header, "X-Cost"), func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Cost", "5000") })
	wantStatus(t, send(t, "GET", m.url, "/v1/check"), 200)
	if left := m.tokens.tokensLeft(); left != tokensAtFirst-100 {
		t.Errorf("a check left %d tokens", left)
	}
	for _, want := range []int{200, 200, 429, 429} {
		wantStatus(t, send(t, "GET", m.url, "/"), want)
	}
	if left := m.calls.tokensLeft(); left != 7 {
		t.Errorf("%d calls left, want 7", left)
	}
}

func TestClientsOfLanguageModelsFindTheCauseInTheMemberError(t *testing.T) {
	m := newMetered(t, tokenCharge(cost.Tokens), func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for i := range 11 {
		want := `"error":{"message":"the backend could not be reached","type":"api_error"}`
		if i == 10 {
			want = `at this node","type":"rate_limit_error","code":"rate_limit_exceeded"}`
		}
		if got := send(t, "GET", m.url, "/").body; !strings.Contains(got, want) {
			t.Errorf("request %d: got %s, want %s", i, got, want)
		}
	}
}

func TestAStreamPaysAsItGoesAndKeepsThatIfTheClientLeaves(t *testing.T) {
	m := newMetered(t, tokenCharge(cost.Tokens), func(w http.ResponseWriter, r *http.Request) {
		stream(w, strings.Repeat(textEvent, 30)+"!")
		<-r.Context().Done()
	})
	c, answer := raw(t, m.url, "GET / HTTP/1.1\nHost: x\n\n")
	if _, err := answer.ReadString('!'); err != nil || m.tokens.tokensLeft() != tokensAtFirst-300 {
		t.Errorf("%v; %d tokens left", err, m.tokens.tokensLeft())
	}
	c.(*net.TCPConn).SetLinger(0)
	c.Close()
	m.wantPaid(t, 300, "broken")
}

func TestOnlyTheTextOfAPromptCountsByItsSize(t *testing.T) {
	data := "iVBOR" + strings.Repeat("A", 15_995)
	for body, want := range map[string]int64{
		`{"images":["` + data + `"]}`: 1504,
		`{"prompt":["` + data + `"]}`: 4004,
		"--boundary\r\n" + data:       100,
	} {
		m := newMetered(t, tokenCharge(cost.Tokens), func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
		res, err := http.Post(m.url.String(), "", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		m.wantPaid(t, want, "unreported")
	}
}

func TestAnEndlessResponseIsCutAtMax(t *testing.T) {
	for _, measure := range []cost.Measure{cost.Tokens, cost.Bytes} {
		m := newMetered(t, tokenCharge(measure), func(w http.ResponseWriter, _ *http.Request) {
			for err := error(nil); err == nil; {
				err = stream(w, textEvent)
			}
		})
		_, answer := raw(t, m.url, "GET / HTTP/1.1\nHost: x\n\n")
		io.Copy(io.Discard, answer)
		m.wantPaid(t, 5000, "capped")
		if n := metric(t, collector(m.gate), "budget_gate_responses_cut_total", "by=charge"); n != 1 {
			t.Errorf("%v cuts counted", n)
		}
	}
}

func TestATunnelPaysForItsBytes(t *testing.T) {
	m := newMetered(t, tokenCharge(cost.Bytes), func(w http.ResponseWriter, _ *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		io.WriteString(c, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"+strings.Repeat("x", 700))
		c.Close()
	})
	raw(t, m.url, "GET / HTTP/1.1\nHost: x\nConnection: Upgrade\nUpgrade: tcp\n\n")
	m.wantPaid(t, 700, "measured")
}

func TestAskedUsageIsHiddenFromClientsThatDidNotAsk(t *testing.T) {
	c := tokenCharge(cost.Tokens)
	c.AskUsage = true
	long := ": " + strings.Repeat("x", 10_000) + "\n" + textEvent
	for _, tc := range []struct {
		request, answer string
		paid            int64
		outcome         string
	}{
		{`{"stream": true}`, long, 42, "measured"},
		{`{"stream":true,"stream_options":null}`, long, 42, "measured"},
		{`{"stream":true,"stream_options":{"include_usage":false}}`, long, 42, "measured"},
		{`{"stream":true,"stream_options":{"include_usage":true}}`, long + usageEvent, 42, "measured"},
		{`{"stream":false}`, long, 100, "unreported"},
		{`{"stream":true`, long, 100, "unreported"},
		{`{"stream":true}` + strings.Repeat(" ", 5<<20), long, 42, "measured"},
	} {
		m := newMetered(t, c, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			stream(w, long)
			if bytes.Contains(body, []byte(`"stream_options":{"include_usage":true}`)) {
				stream(w, usageEvent)
			} else if string(body) != tc.request {
				t.Errorf("%.50s became %.50s", tc.request, body)
			}
		})
		conn, _ := raw(t, m.url, fmt.Sprintf("POST /v1/chat/completions HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\n\n%x\n%s\n0\n\n", len(tc.request), tc.request))
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(res.Body); string(got) != tc.answer {
			t.Errorf("%.50s: got %d bytes, want %d", tc.request, len(got), len(tc.answer))
		}
		res.Body.Close()
		m.wantPaid(t, tc.paid, tc.outcome)
	}
}

// backendFunc is a fake transport to all backends, for use in a synctest bubble.
type backendFunc func(*http.Request) (time.Duration, error)

func (f backendFunc) RoundTrip(r *http.Request) (*http.Response, error) {
	takes, err := f(r)
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(takes):
		return &http.Response{StatusCode: 200, Header: http.Header{}, Body: http.NoBody}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

var errNoConnection = &net.OpError{Op: "dial", Err: io.ErrClosedPipe}

// bubbleGate has the backends a and b, and opens no socket.
func (w *fixture) bubbleGate(cfg *gate.Config, backend backendFunc) *gate.Gate {
	began := time.Now()
	cfg.Name, cfg.Default = "edge", gate.Target{Budget: "origin", Class: "low"}
	cfg.Backends = to(&url.URL{Scheme: "http", Host: "a"}, &url.URL{Scheme: "http", Host: "b"})
	g, err := gate.New(*cfg, gate.Deps{Limits: w.limits, Transport: backend, Now: func() int64 { return w.now.Load() + int64(time.Since(began)) }})
	if err != nil {
		w.t.Fatal(err)
	}
	return g
}

func statusFor(g *gate.Gate, path, team string) int {
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
	r.Header.Set("X-Team", team)
	g.ServeHTTP(w, r)
	return w.Code
}

func TestSlowAndMissingResponses(t *testing.T) {
	for name, tc := range map[string]struct {
		measure     cost.Measure
		takes, ends time.Duration
		err         error
		status      int
		paid        float64
	}{
		"time is the cost": {cost.Time, 2500 * time.Millisecond, 2500 * time.Millisecond, nil, 200, 2500},
		"time beyond max":  {cost.Time, time.Hour, 6 * time.Second, nil, 504, 5000},
		"timeout":          {cost.Tokens, time.Hour, time.Minute, nil, 504, 0},
		"not connected":    {cost.Tokens, 0, 0, errNoConnection, 502, 0},
		"connection lost":  {cost.Tokens, 0, 0, io.ErrUnexpectedEOF, 502, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, began := tokenCharge(tc.measure), time.Now()
			c.Budget, c.Timeout = "origin", time.Minute
			g := newFixture(t, 0, 100).bubbleGate(&gate.Config{Charges: []gate.Charge{c}}, func(*http.Request) (time.Duration, error) { return tc.takes, tc.err })
			status := statusFor(g, "/", "")
			if paid := metric(t, collector(g), "budget_gate_measured_units_total"); status != tc.status || paid != tc.paid || time.Since(began) != tc.ends {
				t.Errorf("%s: %d after %v, paid %v", name, status, time.Since(began), paid)
			}
		})
	}
}
