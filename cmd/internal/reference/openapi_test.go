package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
	"github.com/subak-io/subak/internal/sim/rig"
)

const budgets = `
budgets:
  - name: api
    limit: %d/s
    allowances: [1M/month]
    tenants: {named: [{name: acme, limit: 50/s, allowances: [1000/day]}]}
key_limits: [{name: each, per: {header: X-Tenant}, limit: [1M/s, 1M/month]}]
`

// startNodes runs two real nodes with tenants, allowances and steering, and sends one a request.
func startNodes(t *testing.T) (admin, limitAPI string) {
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(service.Close)
	at, err := rig.FreePorts("127.0.0.1", 8)
	must(t, err)
	for name, own := range map[string][]string{"one": at[:4], "two": at[4:]} {
		cfg, err := config.Parse("subak.yaml", fmt.Appendf(nil, `
cluster: {name: shop, state: new}
node: {name: %s}
nodes: [{name: one}, {name: two}]
gossip: {listen: %q, seeds: [%q, %q], term: 2s}
admin: {listen: %q}
limit_api: {listen: %q}
listeners:
  - {name: web, listen: %q, budget: api, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, steering: price, backends: [{name: a, url: %q, capacity: 1000/s}]}`+budgets,
			name, own[0], at[0], at[4], own[1], own[3], own[2], service.URL, 100))
		must(t, err)
		ended := make(chan error)
		go func() { ended <- node.Run(t.Context(), cfg, node.Options{Log: slog.New(slog.DiscardHandler)}) }()
		t.Cleanup(func() { must(t, <-ended) })
	}
	patience, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, rig.Await(patience, 50*time.Millisecond, func() bool {
		return responds("http://"+at[1]+"/readyz", "") && responds("http://"+at[5]+"/readyz", "") && responds("http://"+at[2], "") &&
			responds("http://"+at[1]+"/v1/history?budget=api", "") && responds("http://"+at[1]+"/v1/tenants", `"refused`)
	}))
	return "http://" + at[1], "http://" + at[3]
}

func responds(url, with string) bool {
	r, _ := http.NewRequest(http.MethodGet, url, nil)
	r.Header.Set("X-Tenant", "acme")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return answer.StatusCode == http.StatusOK && strings.Contains(string(body), with)
}

func TestARealNodeMatchesTheOpenAPIDescription(t *testing.T) {
	p := openAPI(root + "/internal/model/api")
	doc, err := openapi3.NewLoader().LoadFromData([]byte(p.text.String()))
	must(t, err)
	must(t, doc.Validate(t.Context()))
	// Forbid undocumented fields in this test, although the published schema allows them.
	for _, schema := range doc.Components.Schemas {
		schema.Value.AdditionalProperties.Has = new(false)
	}
	admin, limitAPI := startNodes(t)
	succeeded := map[string]bool{}
	call := func(method, target, body string, want int) {
		path, _, _ := strings.Cut(target, "?")
		server := admin
		if len(doc.Paths.Value(path).Servers) > 0 {
			server = limitAPI
		}
		got, answer := validatedCall(t, &routers.Route{Spec: doc, Path: path, Method: method, PathItem: doc.Paths.Value(path), Operation: doc.Paths.Value(path).GetOperation(method)}, server+target, body)
		succeeded[path] = succeeded[path] || got == http.StatusOK
		if got != want {
			t.Errorf("%s %s: got %d, want %d: %s", method, target, got, want, answer)
		}
	}
	change := func(limit int, more string) string {
		return fmt.Sprintf(`{"file": %q%s}`, fmt.Sprintf(budgets, limit), more)
	}
	call("GET", "/v1/explain?budget=api&class=default", "", 200)
	call("GET", "/v1/explain?budget=none&class=default", "", 404)
	call("GET", "/v1/history?budget=api", "", 200)
	call("GET", "/v1/status", "", 200)
	call("GET", "/v1/status?limit=1&order=urgent", "", 200)
	call("GET", "/v1/tenants?by=use&top=3", "", 200)
	call("POST", "/v1/correct", `{"tenant": "acme", "used": 5}`, 200)
	for _, route := range []string{"block", "reset", "show", "unset"} {
		call("POST", "/v1/keys/"+route, `{"name": "each", "key": "other"}`, 200)
	}
	call("POST", "/v1/keys/set", `{"name": "each", "key": "other", "limit": ["5/min"]}`, 200)
	const stated = `"name": "sms", "key": "alice", "limit": "5/min"`
	call("POST", "/v1/limit", `{`+stated+`, "window": "sliding", "cost": 2, "estimate": true, "ttl": "1m", "wait": "1s"}`, 200)
	call("POST", "/v1/limit", `[{"name": "each", "key": ["alice"], "plan": "pro"}, {"budget": "api", "class": "default", "tenant": "acme"}]`, 200)
	call("POST", "/v1/limit", `{"name": "none", "key": "alice"}`, 404)
	openapi3filter.RegisterBodyDecoder("application/x-ndjson", openapi3filter.PlainBodyDecoder)
	call("POST", "/v1/batch", `{"name": "each", "key": "bob"}`+"\n{}", 200)
	hold := takeHold(t, limitAPI, `{`+stated+`, "estimate": true}`)
	call("POST", "/v1/renew", `{"hold": "`+hold+`", "ttl": "1m"}`, 200)
	call("POST", "/v1/settle", `{"hold": "`+hold+`", "cost": 2}`, 200)
	call("POST", "/v1/refund", `{`+stated+`, "cost": 1, "id": "first"}`, 200)
	call("POST", "/v1/block", `{`+stated+`, "count_refused": true, "ttl": "1m", "used": 9}`, 200)
	call("POST", "/v1/reset", `{`+stated+`}`, 200)
	call("POST", "/v1/keys/usage", `{"name": "each", "keys": ["acme"]}`, 200)
	call("POST", "/v1/keys/usage.csv?name=each", "acme", 200)
	call("POST", "/v1/losses/accept", `{"all": true}`, 200)
	call("POST", "/v1/losses/accept", `{"ids": ["none"]}`, 400)
	snapshot := savedSnapshot(t, admin)
	call("POST", "/v1/snapshot/verify", snapshot, 200)
	call("POST", "/v1/snapshot/restore", snapshot, 200)
	call("POST", "/v1/apply", change(90, `, "dry_run": true`), 200)
	call("POST", "/v1/apply", `{"file": "budgets: 1"}`, 400)
	call("POST", "/v1/promote", "", 409)
	call("POST", "/v1/apply", change(90, `, "canary": "one", "canary_seconds": 600`), 200)
	call("POST", "/v1/abandon", "", 200)
	call("POST", "/v1/apply", change(80, `, "canary": "one", "canary_seconds": 600, "replace": true`), 200)
	call("POST", "/v1/promote", "", 200)
	// The remaining routes need no parameters. A new route that needs some fails here, and must be
	// added above.
	for _, path := range doc.Paths.InMatchingOrder() {
		for method := range doc.Paths.Value(path).Operations() {
			if !succeeded[path] {
				call(method, path, "", 200)
			}
		}
	}
}

func takeHold(t *testing.T, limitAPI, call string) string {
	response, err := http.Post(limitAPI+"/v1/limit", "application/json", strings.NewReader(call))
	must(t, err)
	defer response.Body.Close()
	var answer struct{ Hold string }
	must(t, json.NewDecoder(response.Body).Decode(&answer))
	return answer.Hold
}

func savedSnapshot(t *testing.T, admin string) string {
	answer, err := http.Get(admin + "/v1/snapshot")
	must(t, err)
	defer answer.Body.Close()
	file, err := io.ReadAll(answer.Body)
	must(t, err)
	return string(file)
}

// validatedCall sends a request, validates it and the response against the route's schema, and
// returns the status and the body of an error.
func validatedCall(t *testing.T, route *routers.Route, url, body string) (status int, problem []byte) {
	r, err := http.NewRequestWithContext(t.Context(), route.Method, url, strings.NewReader(body))
	must(t, err)
	r.Header.Set("Content-Type", "application/json")
	if described := route.Operation.RequestBody; described != nil {
		for kind := range described.Value.Content { // each route accepts one media type
			r.Header.Set("Content-Type", kind)
		}
	}
	options := &openapi3filter.Options{IncludeResponseStatus: true, MultiError: true, AuthenticationFunc: openapi3filter.NoopAuthenticationFunc}
	request := &openapi3filter.RequestValidationInput{Request: r, Route: route, Options: options}
	must(t, openapi3filter.ValidateRequest(t.Context(), request))
	answer, err := http.DefaultClient.Do(r)
	must(t, err)
	defer answer.Body.Close()
	if kind := answer.Header.Get("Content-Type"); kind == "text/event-stream" { // an event stream never ends
		options.ExcludeResponseBody = route.Operation.Responses.Status(200).Value.Content.Get(kind) != nil
	}
	if answer.StatusCode != http.StatusOK {
		problem, err = io.ReadAll(answer.Body)
		must(t, err)
		answer.Body = io.NopCloser(bytes.NewReader(problem))
	}
	if err := openapi3filter.ValidateResponse(t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: request, Status: answer.StatusCode, Header: answer.Header, Body: answer.Body, Options: options,
	}); err != nil {
		t.Errorf("%s %s: %.2000v", route.Method, url, err)
	}
	return answer.StatusCode, problem
}
