package modelcall_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/modelcall"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
)

const (
	chat  = "POST /v1/chat/completions"
	usage = `"usage":{"input_tokens":100,"output_tokens":900}`

	batchLine = `{"custom_id":"a","url":"/v1/responses","body":{"model":"lark","max_output_tokens":2000}}` + "\n"
	batchForm = "--B\r\nContent-Disposition: form-data; name=purpose\r\n\r\nbatch\r\n" +
		"--B\r\nContent-Disposition: form-data; name=file; filename=in.jsonl\r\n\r\n" + batchLine + batchLine + "\r\n--B--\r\n"
)

func state(status, more string) string {
	return `{"id":"resp_1","object":"response","status":"` + status + `",` + more + `}`
}

func event(name, state string) string {
	return `data: {"type":"response.` + name + `","response":` + state + "}\n\n"
}

// A background response without a limit on its output is estimated at 16,000 tokens, and a batch has half
// the price.
func TestWorkIsBilledOnceAtItsStatedUsageOrElseAtItsEstimate(t *testing.T) {
	queued, completed := state("queued", `"usage":null`), state("completed", usage)
	background := func(status int, response string) exchange {
		return exchange{route: "POST /v1/responses", body: `{"model":"lark","background":true}`, status: status, response: response}
	}
	poll := func(status int, response string) exchange {
		return exchange{route: "GET /v1/responses/resp_1", team: "support", status: status, response: response}
	}
	allowed := func(body string, status int, response string) exchange {
		return exchange{route: "POST /v1/responses", body: body, exempt: true, status: status, response: response}
	}
	const batch = `{"id":"batch_1","object":"batch","status":`
	upload := exchange{route: "POST /v1/files", body: batchForm, header: http.Header{"Content-Type": {"multipart/form-data; boundary=B"}}, response: `{"id":"file-1"}`}
	byFile := exchange{route: "POST /v1/batches", body: `{"input_file_id":"file-1"}`, response: batch + `"validating"}`}
	finished := exchange{route: "GET /v1/batches/batch_1", response: batch + `"completed","output_file_id":"file-2","request_counts":{"completed":1}}`}
	file := exchange{route: "GET /v1/files/file-2/content", response: `{"response":{"status_code":200,"body":{"model":"lark",` + usage + "}}}\n"}
	inline := exchange{
		route: "POST /v1/messages/batches", body: `{"requests":[{"params":{"model":"lark","max_tokens":4000}}]}`,
		response: `{"id":"msgbatch_1","type":"message_batch","processing_status":"in_progress"}`,
	}
	results := func(model string, cut int) exchange {
		line := `{"result":{"type":"succeeded","message":{"model":"` + model + `",` + usage + "}}}\n"
		return exchange{route: "GET /v1/messages/batches/msgbatch_1/results", response: line[:len(line)-cut]}
	}
	stated, estimated := totals{10_000, 0, 0, 10_000, 1000}, totals{160_000, 1, 0, 160_000, 16_000}
	for name, c := range map[string]struct {
		trips []exchange
		want  totals
	}{
		"still running":       {[]exchange{background(200, queued), poll(200, state("in_progress", usage))}, estimated},
		"polled twice":        {[]exchange{background(200, queued), poll(200, completed), poll(200, completed)}, stated},
		"a failed poll":       {[]exchange{background(200, queued), poll(404, completed)}, estimated},
		"done at once":        {[]exchange{background(200, completed), poll(200, completed)}, stated},
		"streamed":            {[]exchange{background(200, event("created", queued)+event("completed", completed)), poll(200, completed)}, stated},
		"accepted unreadably": {[]exchange{background(200, "ok")}, estimated},
		"rejected":            {[]exchange{background(400, queued)}, totals{}},
		"an outage":           {[]exchange{background(500, "")}, totals{}},
		"unreachable":         {[]exchange{background(-1, "")}, totals{}},
		"an unknown job":      {[]exchange{poll(200, completed)}, totals{}},

		"a batch in a file":    {[]exchange{upload, byFile}, totals{20_000, 2, 0, 20_000, 4000}},
		"and its output":       {[]exchange{upload, byFile, finished, file, file}, totals{5000, 0, 0, 5000, 1000}},
		"an inline batch":      {[]exchange{inline, results("lark", 5)}, totals{20_000, 1, 0, 20_000, 4000}},
		"and its results":      {[]exchange{inline, results("lark", 0)}, totals{5000, 0, 0, 5000, 1000}},
		"of an unlisted model": {[]exchange{inline, results("other", 0)}, totals{0, 0, 1, 0, 1000}},

		"an allowed call":    {[]exchange{allowed(`{"model":"lark"}`, 200, completed)}, totals{10_000, 0, 0, 10_000, 0}},
		"that fails":         {[]exchange{allowed(`{"model":"lark"}`, 400, completed)}, totals{}},
		"that is never sent": {[]exchange{allowed(`{"model":"lark"}`, -1, "")}, totals{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGateway(t)
			for _, x := range c.trips {
				status := g.send(&x)
				if x.forwarded == nil {
					t.Errorf("%s: %s gets %d", name, x.route, status)
				}
			}
			if got := g.totals(); got != c.want {
				t.Errorf("%s: got %+v, want %+v", name, got, c.want)
			}
		})
	}
}

func TestAJobChargesAKeyLimitTheTokensThatItsBudgetMeasures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for measure, want := range map[cost.Measure]int64{cost.InputTokens: 100, cost.OutputTokens: 900} {
			g := newGateway(t)
			g.measure(measure)
			g.send(&exchange{route: "POST /v1/responses", body: `{"model":"lark","background":true}`, response: state("completed", usage)})
			if got := g.totals().tokens; got != want {
				t.Errorf("%v: got %d, want %d", measure, got, want)
			}
		}
	})
}

func TestACallNeedsAPriceAndTheMoneyForItsEstimate(t *testing.T) {
	const large = proxy.BodyMax + 1
	upload := http.Header{"Content-Type": {"multipart/form-data; boundary=B"}}
	for name, c := range map[string]struct {
		exchange                     exchange
		usually, limitSpent, noPrice int
	}{
		"a priced model":        {exchange{route: chat, body: `{"model":"lark"}`}, 200, 429, 403},
		"a free model":          {exchange{route: chat, body: `{"model":"free"}`}, 200, 200, 403},
		"an unlisted model":     {exchange{route: chat, body: `{"model":"other"}`}, 403, 403, 403},
		"an unreadable body":    {exchange{route: chat, body: `{"model":"free","model":"lark"}`}, 400, 400, 403},
		"too large to read":     {exchange{route: chat, body: "a", length: large, header: upload}, 413, 413, 403},
		"a large upload":        {exchange{route: "POST /v1/files", body: "a", length: large, header: upload}, 200, 200, 200},
		"counting tokens":       {exchange{route: "POST /v1/messages/count_tokens", body: `{"model":"other"}`}, 200, 200, 200},
		"allowed":               {exchange{route: chat, body: `{"model":"lark"}`, exempt: true}, 200, 429, 200},
		"allowed and unlisted":  {exchange{route: chat, body: `{"model":"other"}`, exempt: true}, 403, 403, 200},
		"paid, without a model": {exchange{route: "POST /v1/vector_stores", body: `{}`}, 403, 403, 403},
		"allowed and free":      {exchange{route: "POST /v1/files", body: "a", exempt: true}, 200, 200, 200},
		"allowed and large":     {exchange{route: chat, body: "a", length: large, exempt: true}, 403, 403, 200},
		"denied":                {exchange{route: chat, body: "a", denied: true}, 200, 200, 200},
		"training":              {exchange{route: "POST /v1/fine_tuning/jobs", body: `{"model":"lark"}`}, 403, 403, 403},
		"an unlisted job":       {exchange{route: "POST /v1/responses", body: `{"model":"other","background":true}`}, 403, 403, 403},
		"an unknown batch":      {exchange{route: "POST /v1/batches", body: `{"input_file_id":"file-9"}`}, 403, 403, 403},
		"a poll":                {exchange{route: "GET /v1/responses/resp_1"}, 200, 200, 200},
		"a poll with a prompt":  {exchange{route: "GET /v1/responses/resp_1", body: `{"model":"free"}`}, 400, 400, 403},
	} {
		for i, want := range []int{c.usually, c.limitSpent, c.noPrice} {
			g, x := newGateway(t), c.exchange
			switch i {
			case 1:
				g.send(&exchange{route: chat, body: `{"model":"lark"}`, exempt: true, response: `{"usage":{"prompt_tokens":1000000,"completion_tokens":0}}`})
			case 2:
				g.Prices = nil
			}
			if got := g.admit(&x); got != want {
				t.Errorf("%s, case %d: got %d, want %d", name, i, got, want)
			}
		}
	}
}

func TestAMeasuredCallIsSettledAtThePricesOfItsArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, x := newGateway(t), &exchange{route: chat, body: `{"model":"lark"}`}
		g.admit(x)
		g.Prices.Store(nil)
		var used llm.Tally
		used.Raise(100, 900)
		bill := x.call.ForBill()
		bill.Pricer.Settle(x.keys, "", used.Usage, 0)
		if got := g.totals(); got.billed != 10_000 || got.money != 10_000 || bill.Pricer.PriceOf(used.Usage) != 10_000 || bill.Forecast == nil || bill.NoTokens {
			t.Errorf("got %+v and %+v", got, bill)
		}
	})
}

func TestATeamReadsItsOwnLimitsAndSpending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, x := newGateway(t), &exchange{route: chat, body: `{"model":"lark"}`, exempt: true, response: `{` + usage + `}`}
		g.send(x)
		g.Charges = append(g.Charges, g.Charges...)
		text, err := json.Marshal(g.TeamLimits(t.Context(), &x.in.Parsed, g.checker.Open()))
		if err != nil {
			t.Fatal(err)
		}
		var got struct {
			Limits []struct{ Limit, Used, Remaining float64 }
			Month  struct {
				USD    float64
				Models []struct{ Tokens map[string]int }
			}
		}
		if err := json.Unmarshal(text, &got); err != nil || fmt.Sprint(got) != "{[{10 0.01 9.99} {1e+07 0 1e+07} {1000 0 1000}] {0.01 [{map[input:100 output:900]}]}}" {
			t.Errorf("got %s", text)
		}
	})
}

func TestATeamsHeadersReplaceTheAccountsUnderTheNamesOfItsSDK(t *testing.T) {
	for version, want := range map[string]string{"": "X-Ratelimit-Limit-Tokens", "2023-06-01": "Anthropic-Ratelimit-Tokens-Limit"} {
		g, x := newGateway(t), &exchange{route: "POST /v1/responses", body: `{"model":"lark","background":true}`}
		if version != "" {
			x.header = http.Header{"Anthropic-Version": {version}}
		}
		g.admit(x)
		h := http.Header{"X-Request-Id": {"1"}}
		for name := range strings.FieldsSeq("Openai-Organization X-Ratelimit-Limit-Requests X-Rate-Limit-Remaining Anthropic-Priority-Input-Tokens-Limit") {
			h.Set(name, "secret")
		}
		modelcall.HideAccount(h)
		x.call.AddTeamHeaders(h, x.r, x.keys, nil)
		if h.Get(want) != fmt.Sprint(monthly) || h.Get("X-Request-Id") != "1" || len(h) != 4 {
			t.Errorf("%q: got %v", version, h)
		}
	}
}
