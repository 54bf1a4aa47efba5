package gate_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// jobCluster is three gateways with real key counters and one bill, in virtual time. A token of the
// model lark costs 10 microdollars, and one of wren 2. Each team has $10 and 10M tokens a month.
type jobCluster struct {
	t       *testing.T
	members []*keylimittest.Member
	gates   []*gate.Gate
	bill    *spending.Store
}

type jobOptions struct {
	strict, noLimits bool
	unconserved      bool
	rules            []gate.Rule
	configure        func(*gate.Config)
}

// jobCall is a request, and the provider's response to it.
type jobCall struct {
	route, body, response string
	team                  string // search by default
	status                int    // of the provider; 200 by default
	cut                   bool   // the response breaks off after its last byte
	takes                 time.Duration
}

type jobCallKey struct{}

func newJobCluster(t *testing.T, o jobOptions) *jobCluster {
	c := &jobCluster{t: t, members: keylimittest.Three(t, time.Millisecond), bill: spending.New(spending.Config{Node: "a", Random: rand.Uint64})}
	limit := func(unit, costOf string) policy.Limit {
		return policy.Limit{
			Name: unit, Unit: unit, CostOf: costOf, Strict: o.strict, Unconserved: o.unconserved, Per: []policy.Source{{From: policy.Tenant}},
			Default: policy.Allowed{Amounts: []policy.Amount{{Units: 10_000_000, Calendar: calendar.Month}}},
		}
	}
	prices, list := new(pricing.Prices), &pricing.List{Own: map[string]*pricing.Price{}}
	for name, micro := range map[string]pricing.Rate{"lark": 10, "wren": 2} {
		list.Own[name] = pricing.NewPrice(name, map[pricing.Kind]pricing.Rate{pricing.Input: micro * 1e6, pricing.Output: micro * 1e6})
	}
	prices.Store(list)
	keys, _ := teams.Parse("search sk-search-K8D3VZ6HP2J9YF4A\nsupport sk-support-K8D3VZ6HP2J9YF4A")
	for _, m := range c.members {
		m.SetNotes(m.Counter)
		if !o.noLimits {
			m.Set(keylimit.NewLimits([]policy.Limit{limit(money.Unit, policy.Priced), limit("tokens", "tokens")}, keylimit.Environment{Counter: m.Counter, Wall: time.Now}))
		}
		w, tokens := newFixture(t, 0, 1000), newFixture(t, 0, 1_000_000)
		tokens.limits[0].Name = "tokens"
		w.limits = append(w.limits, tokens.limits...)
		deps := w.deps()
		deps.Keys = &m.Service
		deps.Prices = prices
		deps.Spending = c.bill
		deps.Transport = c
		cfg := gate.Config{
			Name: "gateway", Teams: new(teams.Keys), Backends: to(&url.URL{Scheme: "http", Host: "127.0.0.1:1"}), Rules: o.rules,
			Default: gate.Target{Budget: "origin", Class: "low"}, Charges: []gate.Charge{tokenCharge(cost.Tokens)},
		}
		cfg.Teams.Set(keys)
		if o.configure != nil {
			o.configure(&cfg)
		}
		g, err := gate.New(cfg, deps)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.Close)
		c.gates = append(c.gates, g)
	}
	return c
}

func (c *jobCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		io.Copy(io.Discard, r.Body)
		r.Body.Close()
	}
	call := r.Context().Value(jobCallKey{}).(jobCall)
	time.Sleep(call.takes)
	body, h := io.Reader(strings.NewReader(call.response)), http.Header{"Content-Type": {"application/json"}}
	if strings.HasPrefix(call.response, "data:") {
		h.Set("Content-Type", "text/event-stream")
	}
	if call.cut {
		body = io.MultiReader(body, iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	return &http.Response{StatusCode: cmp.Or(call.status, 200), Header: h, Body: io.NopCloser(body), ContentLength: -1, Request: r}, nil
}

func (c *jobCluster) send(node int, call jobCall, want int) {
	c.t.Helper()
	defer func() {
		if p := recover(); p != nil && !call.cut {
			panic(p)
		}
	}()
	method, path, _ := strings.Cut(call.route, " ")
	r := httptest.NewRequestWithContext(context.WithValue(c.t.Context(), jobCallKey{}, call), method, path, strings.NewReader(call.body))
	r.Header.Set("Authorization", "Bearer sk-"+cmp.Or(call.team, "search")+"-K8D3VZ6HP2J9YF4A")
	res := httptest.NewRecorder()
	c.gates[node].ServeHTTP(res, r)
	if res.Code != want {
		c.t.Errorf("%s: got %d %s, want %d", call.route, res.Code, res.Body, want)
	}
}

// sendEverywhere sends a call twice to each node at once, and then once more.
func (c *jobCluster) sendEverywhere(call jobCall) {
	var all sync.WaitGroup
	for i := range 2 * len(c.gates) {
		all.Go(func() { c.send(i/2, call, 200) })
	}
	all.Wait()
	c.send(1, call, 200)
}

// jobTotals is the team search's current month: on the bill, and in its two limits.
type jobTotals struct{ billed, pending, unpriced, money, tokens int64 }

func (c *jobCluster) expect(node int, want jobTotals) {
	c.t.Helper()
	time.Sleep(time.Second)
	var got jobTotals
	_, lines := c.bill.Team(time.Now(), "search")
	for _, l := range lines {
		got.billed = got.billed + l.Cost().Micro
		got.pending = got.pending + l.Pending
		got.unpriced = got.unpriced + l.Unpriced
	}
	for i, used := range []*int64{&got.money, &got.tokens} {
		if limits := c.members[node].Limits(); limits == nil {
			want.money, want.tokens = 0, 0
		} else {
			e := limits.Entries[i]
			charges, _ := e.AppendCharges(nil, e.Hash([]byte("search")), "", 0)
			limits.Inspect(c.t.Context(), charges)
			*used = 10_000_000 - charges[0].Remaining
		}
	}
	if got != want {
		c.t.Errorf("got %+v, want %+v", got, want)
	}
}

func jobResponse(status string, output int) string {
	usage := "null"
	if output > 0 {
		usage = fmt.Sprintf(`{"input_tokens":100,"output_tokens":%d}`, output)
	}
	return fmt.Sprintf(`{"id":"resp_1","object":"response","status":%q,"model":"behind-an-alias","usage":%s}`, status, usage)
}

func jobEvent(name, response string) string {
	return fmt.Sprintf("data: {\"type\":\"response.%s\",\"response\":%s}\n\n", name, response)
}

func startBackground(response string) jobCall {
	return jobCall{route: "POST /v1/responses", body: `{"model":"lark","background":true}`, response: response}
}

func pollBackground(status string, output int) jobCall {
	return jobCall{route: "GET /v1/responses/resp_1", response: jobResponse(status, output)}
}

const (
	fileBatch    = `{"id":"batch_1","object":"batch","status":"validating","usage":{"input_tokens":0}}`
	messageBatch = `{"requests":[{"params":{"model":"lark","max_tokens":1000}},{"params":{"model":"wren","max_tokens":1000}}]}`
)

func TestABackgroundInteractionIsBilledLikeABackgroundResponse(t *testing.T) {
	const (
		path  = "/v1beta/interactions"
		usage = `,"usage":{"total_input_tokens":100,"total_output_tokens":80000,"total_thought_tokens":11900,"total_tokens":92000}`
	)
	state := func(status, more string) string {
		return `{"id":"v1_a","object":"interaction","status":"` + status + `"` + more + `}`
	}
	event := func(name, state string) string {
		return `data: {"event_type":"interaction.` + name + `","interaction":` + state + "}\n\n"
	}
	start := func(response string) jobCall {
		return jobCall{route: "POST " + path, body: `{"model":"lark","background":true}`, response: response}
	}
	poll := func(status, more string) jobCall {
		return jobCall{route: "GET " + path + "/v1_a", response: state(status, more)}
	}
	begun, done := start(state("in_progress", "")), poll("completed", usage)
	short := poll("completed", `,"usage":{"total_input_tokens":100,"total_output_tokens":900}`)
	created, completed := event("created", begun.response), event("completed", done.response)
	stated, estimated := jobTotals{920_000, 0, 0, 920_000, 92_000}, jobTotals{160_000, 1, 0, 160_000, 16_000}
	for name, row := range map[string]struct {
		start jobCall
		then  []jobCall
		want  jobTotals
	}{
		"polled":             {begun, []jobCall{poll("in_progress", `,"usage":{"total_input_tokens":5}`), done}, stated},
		"of an agent":        {jobCall{route: begun.route, body: `{"agent":"lark","background":true}`, response: begun.response}, []jobCall{done}, stated},
		"calls a function":   {begun, []jobCall{poll("requires_action", usage)}, stated},
		"exceeds its budget": {begun, []jobCall{poll("budget_exceeded", usage)}, stated},
		"streamed":           {start(created + completed), []jobCall{done}, stated},
		"resumed":            {start(created), []jobCall{{route: done.route + "?stream=true&last_event_id=1", response: completed}}, stated},
		"cancelled":          {begun, []jobCall{{route: "POST " + path + "/v1_a/cancel", response: state("cancelled", usage)}}, stated},
		"cancelled without usage": {
			begun, []jobCall{poll("cancelled", `,"usage":{"total_input_tokens":0},"steps":[{"content":[{"text":"a"}]}]`)}, estimated,
		},
		"failed": {begun, []jobCall{poll("failed", "")}, jobTotals{}},
		"ordinary": {
			jobCall{route: begun.route, body: `{"model":"lark"}`, response: short.response}, []jobCall{short}, jobTotals{10_000, 0, 0, 10_000, 1000},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newJobCluster(t, jobOptions{})
				c.send(0, row.start, 200)
				for _, call := range row.then {
					c.sendEverywhere(call)
				}
				c.expect(2, row.want)
			})
		})
	}
}

func TestAJobCannotBeFetchedWithoutSettlingIt(t *testing.T) {
	for _, rules := range [][]gate.Rule{nil, {{Match: matchspec.Match{Path: "/v1/*"}, Allow: true}}} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{rules: rules})
			for _, route := range []string{"GET /v1/responses/resp_1", "GET /v1/files/file-2/content", "GET /v1/messages/batches/msgbatch_1/results"} {
				c.send(0, jobCall{route: route, body: `{"model":"wren"}`, response: `{}`}, 400)
				c.send(0, jobCall{route: route + "?text=a", response: `{}`}, 400)
			}
		})
	}
}

func TestOmittingTheModelDoesNotMakeAVideoFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newJobCluster(t, jobOptions{})
		for _, route := range []string{"POST /v1/videos", "POST /v1/videos/"} {
			c.send(0, jobCall{route: route, body: `{"prompt":"a"}`, response: `{}`}, 403)
		}
	})
}

func TestEscapedKeysCannotHideTheCallsOfABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body := strings.Replace(messageBatch, "params", `p\u0061rams`, 1)
		newJobCluster(t, jobOptions{}).send(0, jobCall{route: "POST /v1/messages/batches", body: body, response: `{}`}, 403)
	})
}

func TestAJobOfLastMonthChargesThisMonthsLimitsOnlyItsExcess(t *testing.T) {
	for output, want := range map[int]jobTotals{900: {20_000, 0, 0, 10_000, 1000}, 19_900: {210_000, 0, 0, 50_000, 5000}} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(31*24*time.Hour - 20*time.Second)
			c := newJobCluster(t, jobOptions{})
			c.send(0, startBackground(jobResponse("queued", 0)), 200)
			time.Sleep(30 * time.Second)
			c.send(0, jobCall{route: "POST /v1/responses", body: `{"model":"lark"}`, response: jobResponse("completed", 900)}, 200)
			c.sendEverywhere(pollBackground("completed", output))
			c.expect(2, want)
		})
	}
}

func TestATeamWithoutMoneyStartsNoPaidWorkUnderAnyRule(t *testing.T) {
	for _, rules := range [][]gate.Rule{nil, {{Match: matchspec.Match{Path: "/v1/*"}, Allow: true}}} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{rules: rules})
			unknown := jobCall{route: "POST /v1/evals/eval_1/runs", body: `{}`, response: `{}`}
			c.send(0, jobCall{route: "POST /v1/responses", body: `{"model":"lark"}`, response: jobResponse("completed", 900)}, 200)
			if rules != nil {
				c.send(0, unknown, 200)
				c.expect(0, jobTotals{10_000, 0, 1, 10_000, 0})
			} else {
				c.send(0, jobCall{route: "POST /v1/messages/batches", body: strings.Replace(messageBatch, "wren", "unlisted", 1)}, 403)
				c.send(0, jobCall{route: "POST /v1/conversations/conv_1", body: `{"inputs":"hi"}`}, 403)
				c.send(0, jobCall{route: "POST /v1/vector_stores", body: `{}`, response: `{}`}, 200)
				c.expect(0, jobTotals{10_000, 0, 1, 10_000, 1000})
			}
			c.send(0, startBackground(jobResponse("completed", 998_500)), 200) // leaves $0.004

			c.send(1, jobCall{route: "POST /v1/conversations/conv_1/items", body: `{"items":[]}`}, 200)
			c.send(1, jobCall{route: "POST /v1/chat/completions/chatcmpl-1", body: `{"metadata":{}}`}, 200)
			c.send(1, jobCall{route: "POST /v1/videos/video_1/remix", body: `{"prompt":"hi"}`}, 429)
			c.send(1, startBackground(""), 429)
			c.send(1, jobCall{route: "POST /v1/batches", body: `{"input_file_id":"file-1"}`}, 429)
			c.send(1, jobCall{route: "POST /v1/messages/batches", body: messageBatch}, 429)
			c.send(1, jobCall{route: "POST /v1/fine_tuning/jobs", body: `{"model":"wren"}`}, 429)
			if rules != nil {
				c.send(1, unknown, 429)
				c.send(1, jobCall{route: "POST /v1/videos", body: `{"model":"unlisted"}`}, 429)
			}
			for _, route := range []string{
				"GET /v1/batches/batch_1", "GET /v1/files/file-2/content", "POST /v1/batches/batch_1/cancel",
				"POST /v1/fine_tuning/jobs/ftjob-1/cancel", "DELETE /v1/responses/resp_1", "DELETE /v1/videos/video_1",
				"POST /v1/fine_tuning/jobs/ftjob-1/pause", "POST /v1/uploads", "POST /v1/conversations",
			} {
				c.send(1, jobCall{route: route, response: `{}`}, 200)
			}
		})
	}
}
