package limitapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/bearer"
)

const (
	secret = "sk-4f9a"
	sms    = `"name":"sms","key":"` + secret + `"`
	stated = `"name":"own","key":"` + secret + `","limit":"2/60s"`
)

var badCalls = []struct {
	route, body string
	status      int
	want        string
}{
	{"limit", ``, 400, "not valid JSON"},
	{"limit", `{` + sms + `}{}`, 400, "not valid JSON"},
	{"limit", `{"name":"sms","key":"` + "\xff" + `"}`, 400, "UTF-8"},
	{"limit", `"` + secret + `"`, 400, "must be a JSON object"},
	{"limit", `{"name":"sms"}`, 400, `lacks "key"`},
	{"limit", `{"name":"sms","key":null}`, 400, `lacks "key"`},
	{"limit", `{"name":"sms","key":" "}`, 400, "not blank"},
	{"limit", `{"name":"sms","key":42}`, 400, `"key" must be a string`},
	{"limit", `{"name":"sms","key":"` + strings.Repeat("k", maxKeyBytes+1) + `"}`, 400, "4096 bytes"},
	{"limit", `{"name":"pair","key":"` + secret + `"}`, 400, "client and header User"},
	{"limit", `{"name":"pair","key":["` + secret + `","b"]}`, 400, "IP address"},
	{"limit", `{"name":"` + secret + `","key":"sms"}`, 404, "export, pair, sms"},
	{"limit", `{` + sms + `,"Cost":2}`, 400, `"Cost" is unknown`},
	{"limit", `{"` + secret + `":1}`, 400, "a field is unknown"},
	{"limit", `{` + sms + `,"cost":1,"c\u006fst":0}`, 400, `"cost" is given twice`},
	{"limit", `{` + sms + `,"cost":1.5}`, 400, "whole number"},
	{"limit", `{` + sms + `,"cost":-1}`, 400, "whole number"},
	{"limit", `{` + sms + `,"cost":"1"}`, 400, "whole number"},
	{"limit", `{` + sms + `,"cost":9223372036854775807}`, 400, "whole number"},
	{"limit", `{` + sms + `,"wait":10}`, 400, `such as "10s"`},
	{"limit", `{` + sms + `,"ttl":"2h"}`, 400, "at most 1h"},
	{"limit", `{` + sms + `,"limit":"99/1s"}`, 400, "is configured"},
	{"limit", `{` + sms + `,"window":"sliding"}`, 400, `only be used with "limit"`},
	{"limit", `{` + sms + `,"budget":"origin"}`, 400, "a list of two calls"},
	{"limit", `{` + sms + `}` + strings.Repeat(" ", maxBodyBytes), 413, "64 KiB"},
	{"limit", `{"name":"own","key":"k","limit":"many"}`, 400, `"limit" is not valid`},
	{"limit", `{` + stated + `,"count_refused":true,"wait":"1s"}`, 400, `"count_refused" needs`},
	{"limit", `{"budget":"none"}`, 404, "no budget"},
	{"limit", `{"budget":"origin"}`, 400, "high, low"},
	{"limit", `{"budget":"origin","class":"none"}`, 404, "high, low"},
	{"limit", `[]`, 400, "empty"},
	{"limit", `[{` + sms + `},{"name":"none","key":"k"},{` + sms + `}]`, 404, "call 2 of the list"},
	{"limit", `[{` + sms + `},{` + stated + `,"count_refused":true}]`, 400, "send this call alone"},
	{"limit", `[` + strings.Repeat(`{`+sms+`},`, maxCalls) + `{` + sms + `}]`, 400, "more than 32"},
	{"limit?cost=0", `{` + sms + `}`, 400, "query"},
	{"reset", `[{` + sms + `}]`, 400, "must be a JSON object"},
	{"reset", `{` + sms + `,"cost":1}`, 400, `"cost" is unknown`},
	{"block", `{` + sms + `}`, 400, `lacks "ttl"`},
	{"block", `{"name":"pair","key":["192.0.2.1","b"],"ttl":"1s"}`, 400, "give it a ban"},
	{"settle", `{"hold":"` + secret + `"}`, 400, "hold"},
	{"settle", `{"hold":"h","cost":1,"status":200}`, 400, "not both"},
	{secret, `{}`, 404, "no such route"},
}

func TestABadCallGetsAClearErrorWithoutItsKeyAndSpendsNothing(t *testing.T) {
	n := single(t)
	n.post("limit", `{`+sms+`}`)
	for _, c := range badCalls {
		for _, length := range []int64{int64(len(c.body)), -1} {
			r := newRequest(c.route, c.body)
			r.ContentLength = length
			if got := n.send(r); got.status != c.status || !strings.Contains(got.Error, c.want) || strings.Contains(got.text, secret) {
				t.Errorf("%s %.100s: got %d %s, want %d %s", c.route, c.body, got.status, got.Error, c.status, c.want)
			}
		}
	}
	n.expect("limit", `{`+sms+`,"cost":0}`, `"used":1`)
}

func TestOnlyAuthorizedProgramsSpendAtAReadyNode(t *testing.T) {
	header := func(name, value string) func(*testNode, *http.Request) {
		return func(_ *testNode, r *http.Request) { r.Header.Set(name, value) }
	}
	token := func(given string, valid ...string) func(*testNode, *http.Request) {
		return func(n *testNode, r *http.Request) {
			n.tokens = bearer.New(valid)
			n.required = true
			r.Host = "subak.example"
			r.Header.Set("Authorization", given)
		}
	}
	n := single(t)
	for name, c := range map[string]struct {
		change func(*testNode, *http.Request)
		want   int
	}{
		"fetch in Node.js":      {header("Sec-Fetch-Mode", "cors"), 200},
		"a page's own origin":   {header("Origin", "http://localhost"), 403},
		"a page without Origin": {header("Sec-Fetch-Site", "same-origin"), 403},
		"a form":                {header("Content-Type", "text/plain; application/json"), 415},
		"a link":                {func(_ *testNode, r *http.Request) { r.Method = http.MethodGet }, 405},
		"DNS rebinding":         {func(_ *testNode, r *http.Request) { r.Host = "rebound.example:7900" }, 421},
		"the second token":      {token("Bearer new", "old", "new"), 200},
		"a wrong token":         {token("Bearer other", "old"), 401},
		"an unread token file":  {token("Bearer "), 401},
		"not ready":             {func(n *testNode, _ *http.Request) { n.unready = "starting" }, 503},
	} {
		call := fmt.Sprintf(`{"name":"sms","key":%q`, name)
		r := newRequest("limit", call+"}")
		c.change(n, r)
		got := n.send(r)
		n.required, n.unready = false, ""
		if used := n.post("limit", call+`,"cost":0}`).Used; got.status != c.want || (used == 1) != (c.want == 200) {
			t.Errorf("%s: got %d and %d used, want %d", name, got.status, used, c.want)
		}
	}
}

// FuzzParse checks that whatever the parser accepts means the same to encoding/json.
func FuzzParse(f *testing.F) {
	for _, c := range badCalls {
		f.Add([]byte(c.body[:min(len(c.body), 200)]))
	}
	f.Add([]byte(` [ {"name" : "a", "key":["\"\\", "\u00e9}"], "cost":2.0 , "plan":null,"estimate":false}, {"budget":"b","w\u0061it":"1s"} ] `))
	f.Add([]byte(`{"hold":"h","status":401}`))
	routes := newRoutes()
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, rt := range routes {
			calls, list, p := parse(nil, body, rt)
			if p != nil {
				continue
			}
			text := string(body)
			if !list {
				text = "[" + text + "]"
			}
			var want []struct {
				Name, Hold string
				Key        any
				Cost       *float64
				Estimate   bool
			}
			if err := json.Unmarshal([]byte(text), &want); err != nil || len(want) != len(calls) {
				t.Fatalf("%d calls, want %d: %v", len(calls), len(want), err)
			}
			for i, c := range calls {
				w, cost := want[i], 1.0
				parts, isList := w.Key.([]any)
				if !isList && w.Key != nil {
					parts = []any{w.Key}
				}
				if w.Cost != nil {
					cost = *w.Cost
				}
				sameKey := slices.EqualFunc(c.key(), parts, func(a string, b any) bool { return a == b })
				if !sameKey || c.Name != w.Name || c.hold != w.Hold || c.estimate != w.Estimate || float64(c.cost) != cost || cost < 0 {
					t.Errorf("got %+v, want %+v", c, w)
				}
			}
		}
	})
}
