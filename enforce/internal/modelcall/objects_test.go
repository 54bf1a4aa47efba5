package modelcall_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/objects"
)

const storedFile = `{"id":"file-abc","object":"file"}`

func isolating(t *testing.T) *gateway {
	g := newGateway(t)
	g.Objects = &objects.Policy{Isolate: true, Several: true}
	return g
}

// upload stores a file for the team search. It returns the ID that the client gets, and the provider's host.
func (g *gateway) upload() (id, host string) {
	x := &exchange{route: "POST /v1/files", body: "--B--", header: http.Header{"Content-Type": {"multipart/form-data; boundary=B"}}, response: storedFile}
	status := g.send(x)
	var file struct{ ID string }
	if err := json.Unmarshal([]byte(x.delivered), &file); err != nil || x.relayed.ContentLength != int64(len(x.delivered)) {
		g.t.Fatalf("got %d %s", status, x.delivered)
	}
	return file.ID, x.forwarded.URL.Host
}

func TestOnlyItsTeamReachesAnObjectAndAlwaysAtItsBackend(t *testing.T) {
	g := isolating(t)
	id, host := g.upload()
	for _, request := range []exchange{
		{route: "GET /v1/files/" + id},
		{route: "POST /v1/responses", body: `{"model":"lark","input":[{"role":"user","content":[{"type":"input_file","file_id":"` + id + `"}]}]}`},
	} {
		for range 3 {
			own, other := request, request
			other.team = "support"
			if status := g.send(&own); status != 200 || own.forwarded.URL.Host != host {
				t.Fatalf("%s: got %d", request.route, status)
			}
			if sent := own.forwarded.URL.RequestURI() + own.received; !strings.Contains(sent, "file-abc") || strings.Contains(sent, id) {
				t.Errorf("the provider gets %s", sent)
			}
			if status := g.send(&other); status != 404 || !other.call.Isolated {
				t.Errorf("%s: another team gets %d", request.route, status)
			}
		}
	}
}

func TestOnlyAFetchFollowsItsObjectToTheBackendOfAnotherRule(t *testing.T) {
	g := isolating(t)
	id, host := g.upload()
	former := g.backends
	g.setBackends("c.invalid")
	if status := g.send(&exchange{route: "GET /v1/files/" + id}); status != 404 {
		t.Errorf("without the backend: got %d", status)
	}
	g.BackendSets = []charging.BackendSet{g.backends, former}
	for want, x := range map[string]*exchange{
		host:        {route: "GET /v1/files/" + id},
		"c.invalid": {route: "POST /v1/responses", body: `{"model":"lark","input":[{"role":"user","content":[{"type":"input_file","file_id":"` + id + `"}]}]}`},
	} {
		if status := g.send(x); status != 200 || x.forwarded.URL.Host != want {
			t.Errorf("%s: got %d, want 200 from %s", x.route, status, want)
		}
	}
}

func TestIsolationRefusesOrRemovesWhatItCannotCheck(t *testing.T) {
	for isolate, want := range map[bool]int{true: 400, false: 200} {
		g := newGateway(t)
		g.Objects.Isolate = isolate
		if got := g.admit(&exchange{route: chat, body: `{"model":"lark"}`, header: http.Header{"X-Http-Method-Override": {"GET"}}}); got != want {
			t.Errorf("isolate %t: an override gets %d", isolate, got)
		}
		x := &exchange{route: "POST /v1/responses", body: `{"model":"lark"}`, header: http.Header{"Anthropic-Workspace-Id": {"w"}, "Range": {"bytes=5-"}}}
		g.send(x)
		if h := x.forwarded.Header; (h["Anthropic-Workspace-Id"] == nil) != isolate || (h["Range"] == nil) != isolate {
			t.Errorf("isolate %t: the provider gets %v", isolate, h)
		}
	}
	g, x := isolating(t), &exchange{route: "POST /v1/responses", body: `{"model":"lark"}`}
	g.TagKeys = nil
	if got := g.admit(x); got != 503 || !x.in.Problem.Retry {
		t.Errorf("without the cluster's secret: got %d", got)
	}
}

func TestASuccessfulResponseIsTaggedOrNotDelivered(t *testing.T) {
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write([]byte(state("completed", usage)))
	w.Close()
	for name, c := range map[string]struct {
		status             int
		encoding, response string
		want               int
		tagged, sized      bool
	}{
		"small":      {200, "", state("completed", usage), 200, true, true},
		"large":      {200, "", state("completed", `"a":"`+strings.Repeat("a", 40_000)+`"`), 200, true, false},
		"a stream":   {200, "", event("created", state("queued", usage)), 200, true, false},
		"compressed": {200, "gzip", zipped.String(), 200, true, false},
		"unreadable": {200, "br", "a", 502, false, false},
		"empty":      {200, "br", "", 200, false, true},
		"an error":   {400, "", state("failed", usage), 400, false, true},
	} {
		x := &exchange{route: "POST /v1/responses", body: `{"model":"lark"}`, status: c.status, response: c.response, responseHeader: http.Header{"Content-Encoding": {c.encoding}}}
		got := isolating(t).send(x)
		tagged := strings.Contains(x.delivered, `"resp_1`) && !strings.Contains(x.delivered, `"resp_1"`)
		if got != c.want || tagged != c.tagged || got != 502 && (x.relayed.ContentLength == int64(len(x.delivered))) != c.sized {
			t.Errorf("%s: got %d %.100s", name, got, x.delivered)
		}
	}
}

func TestOnlyAForbiddenWebSocketForResponsesIsToldToUseHTTP(t *testing.T) {
	for _, c := range []struct {
		path, upgrade string
		status, want  int
	}{{"responses", "WebSocket", 403, 426}, {"responses", "h2c", 403, 403}, {"realtime", "websocket", 403, 403}, {"responses", "websocket", 429, 429}} {
		x := &exchange{route: "GET /v1/" + c.path, header: http.Header{"Upgrade": {c.upgrade}}}
		newGateway(t).admit(x)
		if got := x.call.WithFallback(x.r, &proxy.Problem{Status: c.status}).Status; got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestABodyIsReadOnlyIfSomethingNeedsIt(t *testing.T) {
	for name, c := range map[string]struct {
		change                      func(*gateway)
		buffered, parsed, failsOver bool
	}{
		"nothing does": {func(*gateway) {}, false, false, false},
		"a rule for a model": {func(g *gateway) {
			g.ByModel, g.Rules = true, match.NewRules([]match.Rule{match.Compile(match.Pattern{Model: "lark"})})
		}, true, true, true},
		"a rule for another path": {func(g *gateway) {
			g.ByModel, g.Rules = true, match.NewRules([]match.Rule{match.Compile(match.Pattern{Model: "lark", Path: "/other"})})
		}, false, false, false},
		"a token budget":           {func(g *gateway) { g.charges = g.Charges }, true, true, true},
		"a backend's token budget": {func(g *gateway) { g.backends.Charges = [][]charging.Charge{nil, g.Charges} }, true, true, true},
		"backends with budgets":    {func(g *gateway) { g.backends.Charges = make([][]charging.Charge, 2) }, true, false, false},
		"several accounts":         {func(g *gateway) { g.backends.Accounts = true }, true, false, true},
		"one backend": {func(g *gateway) {
			g.setBackends("a.invalid")
			g.charges = g.Charges
		}, true, true, false},
	} {
		g, x := newGateway(t), &exchange{route: chat, body: `{"model":"lark","prompt_cache_key":"a"}`}
		g.Objects, g.Prices, g.Spending, g.Bills, g.charges = nil, nil, nil, false, nil
		c.change(g)
		status := g.send(x)
		if status != 200 || x.received != x.body || (x.in.Body != nil) != c.buffered || (x.in.Parsed.Model == "lark") != c.parsed || x.options.Failover != c.failsOver {
			t.Errorf("%s: got %d for the model %q, with %+v", name, status, x.in.Parsed.Model, x.options)
		}
		if follows := x.in.Placement != (proxy.Placement{}); follows != (c.buffered && g.backends.Several) {
			t.Errorf("%s: it follows its conversation: %t", name, follows)
		}
	}
}
