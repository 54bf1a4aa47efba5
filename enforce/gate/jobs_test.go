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
	contentType           string // of the request
	leaves                bool   // the client disconnects once it has the response so far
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
	for name, micro := range map[string]pricing.Rate{"lark": 10, "wren": 2, "free": 0} {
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
	if call.leaves {
		body = io.MultiReader(body, leaver{r.Context()})
	}
	if call.cut {
		body = io.MultiReader(body, iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	return &http.Response{StatusCode: cmp.Or(call.status, 200), Header: h, Body: io.NopCloser(body), ContentLength: -1, Request: r}, nil
}

type leaveKey struct{}

// leaver ends a body by disconnecting the client of the request that has the context.
type leaver struct{ request context.Context }

func (l leaver) Read([]byte) (int, error) {
	l.request.Value(leaveKey{}).(context.CancelFunc)()
	return 0, context.Canceled
}

func (c *jobCluster) send(node int, call jobCall, want int) {
	c.t.Helper()
	defer func() {
		if p := recover(); p != nil && !call.cut && !call.leaves {
			panic(p)
		}
	}()
	method, path, _ := strings.Cut(call.route, " ")
	ctx, leave := context.WithCancel(context.WithValue(c.t.Context(), jobCallKey{}, call))
	defer leave()
	r := httptest.NewRequestWithContext(context.WithValue(ctx, leaveKey{}, leave), method, path, strings.NewReader(call.body))
	if call.contentType != "" {
		r.Header.Set("Content-Type", call.contentType)
	}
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
	if c.members[node].Limits() == nil {
		want.money, want.tokens = 0, 0
	}
	if got := c.totals(node); got != want {
		c.t.Errorf("got %+v, want %+v", got, want)
	}
}

func (c *jobCluster) totals(node int) (got jobTotals) {
	time.Sleep(time.Second)
	_, lines := c.bill.Team(time.Now(), "search")
	for _, l := range lines {
		got.billed = got.billed + l.Cost().Micro
		got.pending = got.pending + l.Pending
		got.unpriced = got.unpriced + l.Unpriced
	}
	for i, used := range []*int64{&got.money, &got.tokens} {
		if limits := c.members[node].Limits(); limits != nil {
			e := limits.Entries[i]
			charges, _ := e.AppendCharges(nil, e.Hash([]byte("search")), "", 0)
			limits.Inspect(c.t.Context(), charges)
			*used = 10_000_000 - charges[0].Remaining
		}
	}
	return got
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

// uploadBatch uploads file-1, with some calls that each allow this much output.
func uploadBatch(model string, calls, output int) jobCall {
	line := fmt.Sprintf(`{"custom_id":"a","url":"/v1/responses","body":{"model":%q,"max_output_tokens":%d}}`+"\n", model, output)
	form := "--B\r\nContent-Disposition: form-data; name=purpose\r\n\r\nbatch\r\n" +
		"--B\r\nContent-Disposition: form-data; name=file; filename=in.jsonl\r\n\r\n" + strings.Repeat(line, calls) + "\r\n--B--\r\n"
	return jobCall{route: "POST /v1/files", body: form, contentType: "multipart/form-data; boundary=B", response: `{"id":"file-1"}`}
}

func startBatch() jobCall {
	return jobCall{route: "POST /v1/batches", body: `{"input_file_id":"file-1"}`, response: fileBatch}
}

// A token of lark costs 5 microdollars in a batch, so the team's $10 pay for 2M.
func TestABatchStartsOnlyIfItsInputFileFitsTheMoneyThatIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newJobCluster(t, jobOptions{})
		c.send(0, startBatch(), 403)
		c.send(0, uploadBatch("lark", 120, 10_000), 200)
		c.send(1, startBatch(), 200)
		c.expect(2, jobTotals{6_000_000, 120, 0, 6_000_000, 1_200_000})
		c.send(2, startBatch(), 429)
	})
	for want, upload := range map[int]jobCall{429: uploadBatch("lark", 300, 10_000), 403: uploadBatch("unlisted", 1, 10)} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{})
			c.send(0, upload, 200)
			c.send(1, startBatch(), want)
		})
	}
}

func TestWorkOfUnknownPriceStartsOnlyOutsideLimitsInDollars(t *testing.T) {
	for noLimits, want := range map[bool]int{false: 403, true: 200} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{noLimits: noLimits, rules: []gate.Rule{{Match: matchspec.Match{Path: "/v1/evals*"}, Allow: true}}})
			c.send(0, jobCall{route: "POST /v1/fine_tuning/jobs", body: `{"model":"wren"}`, response: `{}`}, want)
			c.send(0, jobCall{route: "POST /v1/evals/eval_1/runs", body: `{}`, response: `{}`}, want)
			c.send(0, jobCall{route: "POST /v1/evals/eval_1/runs", body: `{"model":"unlisted"}`, response: `{}`}, want)
			c.send(0, jobCall{route: "POST /v1/vector_stores", body: `{}`, response: `{}`}, want)
			c.send(0, startBatch(), want)
		})
	}
}

func TestAClientThatLeavesBeforeTheUsageSpendsAllTheOutputThatItAllowed(t *testing.T) {
	const text = `data: {"choices":[{"delta":{"content":"yes"}}]}` + "\n\n"
	allowed := []gate.Rule{{Match: matchspec.Match{Path: "/v1/*"}, Allow: true}}
	for name, row := range map[string]struct {
		fields string
		rules  []gate.Rule
		leaves bool
		output int64 // that the limit in dollars counts, or 0 for what the bill has
	}{
		"with max_tokens":       {`,"max_tokens":50000`, nil, true, 50_000},
		"without":               {"", nil, true, 16_000},
		"under a rule":          {`,"max_tokens":50000`, allowed, true, 50_000},
		"the provider hangs up": {`,"max_tokens":50000`, nil, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{rules: row.rules})
			c.send(0, jobCall{route: "POST " + chatPath, body: `{"model":"lark","stream":true` + row.fields + "}", response: text, leaves: row.leaves, cut: !row.leaves}, 200)
			got := c.totals(0)
			if got.billed == 0 || got.billed > 10_000 || got.money/1000 != max(10*row.output, got.billed)/1000 || row.rules == nil && got.tokens < min(row.output, tokenCharge(cost.Tokens).Max) {
				t.Errorf("%s: got %+v, want a small estimate on the bill, and %d tokens in the limits", name, got, row.output)
			}
		})
	}
}

func TestAClientThatLeavesAtTheLastEventSpendsOnlyWhatTheBillHas(t *testing.T) {
	const stream = `data: {"choices":[{"delta":{"content":"yes"}}]}` + "\n\ndata: [DONE]\n\n"
	for _, rules := range [][]gate.Rule{nil, {{Match: matchspec.Match{Path: "/v1/*"}, Allow: true}}} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{rules: rules})
			c.send(0, jobCall{route: "POST " + chatPath, body: `{"model":"lark","stream":true}`, response: stream, leaves: true}, 200)
			if got := c.totals(0); got.billed == 0 || got.billed > 10_000 || got.money != got.billed {
				t.Errorf("with %d rules: got %+v", len(rules), got)
			}
		})
	}
}

// A call of 1,000 tokens costs 10,000 microdollars at lark, and 2,000 at wren.
func TestACallPaysForTheModelThatServesIt(t *testing.T) {
	for name, row := range map[string]struct {
		path, requested, served string
		want                    int64
	}{
		"a deployment":              {"/openai/deployments/wren", "wren", "lark-2031-05-06", 10_000},
		"behind a free model":       {"/openai/deployments/wren", "free", "lark", 10_000},
		"a response without a name": {"/model/lark", "free", "", 10_000},
		"a cheaper model":           {"", "lark", "wren", 2000},
		"an unlisted name":          {"", "wren", "behind-an-alias", 2000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newJobCluster(t, jobOptions{configure: func(cfg *gate.Config) { cfg.Backends[0].URL.Path = row.path }})
				response := fmt.Sprintf(`{"model":%q,"choices":[],"usage":{"prompt_tokens":100,"completion_tokens":900}}`, row.served)
				c.send(0, jobCall{route: "POST /chat/completions", body: `{"model":"` + row.requested + `"}`, response: response}, 200)
				c.expect(1, jobTotals{row.want, 0, 0, row.want, 1000})
			})
		})
	}
}

// The request's model is only a claim there, and a free one would hold nothing of a limit in dollars.
func TestADeploymentWithoutAPriceIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newJobCluster(t, jobOptions{configure: func(cfg *gate.Config) { cfg.Backends[0].URL.Path = "/openai/deployments/prod" }})
		for _, model := range []string{"free", "wren"} {
			c.send(0, jobCall{route: "POST /chat/completions", body: `{"model":"` + model + `"}`, response: chatUsage}, 403)
		}
	})
}

func TestAnOptionOrAToolWithoutAPriceIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newJobCluster(t, jobOptions{noLimits: true})
		for fields, want := range map[string]int{
			`"service_tier":"priority"`: 403, `"speed":"fast"`: 403, `"inference_geo":"us"`: 403, `"web_search_options":{}`: 403,
			`"tools":[{"type":"function"},{"type":"web\u005fsearch_20250305"}]`: 403, `"tools":{"googleSearch":{}}`: 403,
			`"tools":[{"type":"file_search","vector_store_ids":[]}]`: 403, `"tools":[{"type":"code_interpreter"}]`: 403,
			`"service_tier":"flex"`: 200, `"service_tier":"auto","inference_geo":"global"`: 200, `"tools":null`: 200,
			`"tools":[{"type":"function","name":"web_search","parameters":{"type":"web_search"}}]`: 200,
		} {
			c.send(0, jobCall{route: "POST " + chatPath, body: `{"model":"lark",` + fields + "}", response: chatUsage}, want)
			c.send(0, jobCall{route: "POST " + chatPath, body: `{"model":"free",` + fields + "}", response: chatUsage}, 200)
		}
		c.send(0, jobCall{route: "POST /v1/responses", body: `{"model":"lark","background":true,"tools":[{"type":"web_search"}]}`}, 403)
	})
}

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
			c.send(0, uploadBatch("lark", 2, 1000), 200)
			c.send(0, jobCall{route: "POST /v1/responses", body: `{"model":"lark"}`, response: jobResponse("completed", 900)}, 200)
			if rules != nil {
				c.expect(0, jobTotals{10_000, 0, 0, 10_000, 0})
			} else {
				c.send(0, jobCall{route: "POST /v1/messages/batches", body: strings.Replace(messageBatch, "wren", "unlisted", 1)}, 403)
				c.send(0, jobCall{route: "POST /v1/conversations/conv_1", body: `{"inputs":"hi"}`}, 403)
				c.expect(0, jobTotals{10_000, 0, 0, 10_000, 1000})
			}
			c.send(0, startBackground(jobResponse("completed", 998_500)), 200) // leaves $0.004

			c.send(1, jobCall{route: "POST /v1/conversations/conv_1/items", body: `{"items":[]}`}, 200)
			c.send(1, jobCall{route: "POST /v1/chat/completions/chatcmpl-1", body: `{"metadata":{}}`}, 200)
			c.send(1, jobCall{route: "POST /v1/videos/video_1/remix", body: `{"prompt":"hi"}`}, 403)
			c.send(1, startBackground(""), 429)
			c.send(1, jobCall{route: "POST /v1/batches", body: `{"input_file_id":"file-1"}`}, 429)
			c.send(1, jobCall{route: "POST /v1/messages/batches", body: messageBatch}, 429)
			if rules != nil {
				c.send(1, jobCall{route: "POST /v1/videos", body: `{"model":"unlisted"}`}, 403)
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
