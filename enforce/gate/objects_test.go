package gate_test

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/gateway/objects"
)

// objectGateway is a gateway with the teams search and support.
type objectGateway struct {
	t    testing.TB
	url  *url.URL
	keys objects.CurrentKeys
}

func newObjectGateway(t *testing.T, cfg gate.Config) *objectGateway {
	o, deps := &objectGateway{t: t}, newFixture(t, 1e9, 1e9).deps()
	o.keys.Store(&objects.Keys{List: []*objects.Key{objects.NewKey([]byte("secret"))}})
	cfg.Teams = twoTeams(t)
	cfg.Default = gate.Target{Budget: "origin", Class: "low"}
	deps.TagKeys = &o.keys
	cfg.Charges = []gate.Charge{{Budget: "origin", Class: "high", AskUsage: true, Rule: cost.Rule{Cost: 100, Max: 1e7, Estimate: cost.ByModel, Measure: cost.Tokens}}}
	g, err := gate.New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	o.url = serve(t, g)
	return o
}

func (o *objectGateway) open(team, route string, body io.Reader, kind string) *http.Response {
	method, target, _ := strings.Cut(route, " ")
	r, _ := http.NewRequest(method, o.url.String()+target, body)
	r.Header = http.Header{"Authorization": {"Bearer key-of-" + team}, "Content-Type": {kind}}
	res, err := (&http.Client{Timeout: 30 * time.Second}).Do(r)
	if err != nil {
		o.t.Fatal(err)
	}
	return res
}

func (o *objectGateway) expect(status int, team, route, body string) (text string) {
	o.t.Helper()
	kind, from := "application/json", io.Reader(strings.NewReader(body))
	if strings.HasPrefix(body, "--B") {
		kind, from = "multipart/form-data; boundary=B", io.MultiReader(from) // of unknown length
	}
	res := o.open(team, route, from, kind)
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != status {
		o.t.Fatalf("%s %.200s: got %d %s (%v), want %d", route, body, res.StatusCode, b, err, status)
	}
	return string(b)
}

func (o *objectGateway) create(route, body string) string {
	o.t.Helper()
	var created struct{ ID string }
	json.Unmarshal([]byte(o.expect(200, "search", route, body)), &created)
	return created.ID
}

func uploadOf(purpose, content string) string {
	const head = "--B\r\nContent-Disposition: form-data; name="
	return head + "file; filename=\"a\"\r\n\r\n" + content + "\r\n" + head + "purpose\r\n\r\n" + purpose + "\r\n--B--\r\n"
}

// storeNamed is a backend that gives each object the ID obj_NAME, and knows no other.
func storeNamed(t *testing.T, name string) *url.URL {
	ids := regexp.MustCompile(`obj_\w+`)
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		for _, id := range ids.FindAllString(r.RequestURI+" "+string(body), -1) {
			if id != "obj_"+name || len(body) > 0 && body[0] == '{' && !json.Valid(body) {
				http.Error(w, `{"id":"`+id+`"}`, http.StatusGone)
				return
			}
		}
		fmt.Fprintf(w, `{"id":"obj_%s","results_url":"https://provider.example/v1/messages/batches/obj_%[1]s/results"}`, name)
	}))
}

func TestIsolatedTeamsReachOnlyTheirOwnObjects(t *testing.T) {
	o := newObjectGateway(t, gate.Config{Isolate: true, Backends: to(storeNamed(t, "a")), Rules: []gate.Rule{
		{Match: matchspec.Match{Path: "/v1/evals*", Methods: []string{"GET"}}, Allow: true}, {Match: matchspec.Match{Path: "/v1/*"}, Allow: true},
	}})
	id := o.create("POST /v1/files", uploadOf("user_data", "text"))
	for _, route := range []string{"GET /v1/files/", "DELETE /v1/files/", "GET /v1/responses/", "GET /v1/batches/"} {
		o.expect(200, "search", route+id, "")
		o.expect(404, "support", route+id, "")
		o.expect(404, "support", route+"obj_a", "")
	}
	batch := uploadOf("batch", strings.Repeat(`{"custom_id":"1","body":{"file_id":"`+id+`"}}`+"\n", 5000))
	o.expect(404, "support", "POST /v1/files", batch)
	o.expect(200, "search", "POST /v1/files", batch)
	o.expect(403, "search", "GET /v1/files", "")
	o.expect(400, "search", "POST /v1/files?_method=GET", "")
	o.expect(200, "search", "GET /v1/evals", "")
	o.expect(403, "search", "DELETE /v1/evals/1", "")
	if got := o.expect(403, "search", "GET /v1/organization/users", ""); !strings.Contains(got, "match: {path: /v1/organization/*}") {
		t.Errorf("the refusal is %s", got)
	}
	if got := o.expect(410, "search", "POST /v1/responses", `{"input":"obj_other"}`); !strings.Contains(got, `"obj_other"`) {
		t.Errorf("an error has become %s", got)
	}
	if got := o.expect(200, "search", "GET /v1/messages/batches/"+id, ""); !strings.Contains(got, `"`+o.url.String()+"/v1/messages/batches/"+id+`/results"`) {
		t.Errorf("the batch is %s", got)
	}
	wantStatus(t, send(t, "GET", o.url, "/v1/responses", asSearch, "Connection: Upgrade", "Upgrade: websocket"), 426)

	o.keys.Store(nil)
	o.expect(503, "search", "GET /v1/files/"+id, "")
	o.expect(503, "search", "POST /v1/responses", "{}")
	o.expect(200, "search", "POST /v1/chat/completions", "{}")
}

func TestAFollowUpGoesWhereItsObjectIs(t *testing.T) {
	for _, isolate := range []bool{false, true} {
		for _, budgets := range []*gate.BackendBudgets{nil, {Target: gate.Target{Budget: "origin", Class: "low"}}} {
			backends := []gate.Backend{{URL: storeNamed(t, "a"), Budgets: budgets}, {URL: storeNamed(t, "b"), Budgets: budgets}}
			o := newObjectGateway(t, gate.Config{Isolate: isolate, Backends: backends, Rules: []gate.Rule{
				{Match: matchspec.Match{Model: "special"}, Target: gate.Target{Budget: "origin", Class: "low"}, Backends: to(storeNamed(t, "c"))},
			}})
			file, response := o.create("POST /v1/files", uploadOf("user_data", "1")), ""
			for _, model := range []string{"m", "m", "m", "special"} {
				response = o.create("POST /v1/responses", `{"model":"`+model+`"}`)
				for range 2 {
					o.create("POST /v1/responses", `{"model":"`+model+`","previous_response_id":"`+response+`"}`)
					o.create("POST /v1/responses", `{"model":"`+model+`","store":false,"input":[{"id":"`+response+`"}]}`)
					o.create("GET /v1/responses/"+response, "")
				}
				second := o.create("POST /v1/files", uploadOf("user_data", "2"))
				o.create("POST /v1/chat/completions", `{"model":"m","file_ids":["`+file+`","`+second+`"],"stream":true}`)
				both := `{"model":"m","file_id":"` + file + `","previous_response_id":"` + response + `"}`
				if isolate && model == "m" {
					o.create("POST /v1/responses", both)
				} else if isolate {
					o.expect(400, "search", "POST /v1/responses", both)
				}
			}
			if isolate {
				newObjectGateway(t, gate.Config{Isolate: true, Backends: backends}).expect(404, "search", "GET /v1/responses/"+response, "")
			} else {
				o.expect(200, "support", "GET /v1/responses/"+response, "")
				o.keys.Store(nil)
				o.expect(200, "search", "GET /v1/files/"+file, "")
				o.expect(410, "search", "GET /v1/responses/"+response, "") // an unverified tag stays within its rule
			}
		}
	}
}

func TestIsolationOfStreamsSessionsAndLargeBodies(t *testing.T) {
	o := newObjectGateway(t, gate.Config{Isolate: true, Backends: to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		switch path.Base(r.URL.Path) {
		case "files":
			fmt.Fprint(w, n)
		case "models":
			w.Header().Set("Content-Encoding", "gzip")
			z := gzip.NewWriter(w)
			io.WriteString(z, `{"data":[{"id":"ft:gpt:private"},{"id":"gpt"}]}`)
			z.Close()
		case "responses":
			w.Header().Set("Content-Type", "text/event-stream")
			io.WriteString(w, "data: {\"item_id\":\"msg_1\",\"delta\":\"a\"}\n\n")
			http.NewResponseController(w).Flush()
			<-r.Context().Done()
		case "realtime":
			c, from, _ := http.NewResponseController(w).Hijack()
			defer c.Close()
			io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			io.Copy(c, from)
		}
	})))})
	if got := o.expect(200, "search", "GET /v1/models", ""); got != `{"data":[{"id":"gpt"}]}` {
		t.Errorf("the models are %s", got)
	}
	large := uploadOf("user_data", strings.Repeat("a", 65<<20))
	if got := o.expect(200, "search", "POST /v1/files", large); got != fmt.Sprint(len(large)) {
		t.Errorf("%s bytes have arrived", got)
	}
	_, from := raw(t, o.url, "POST /v1/conversations HTTP/1.1\nHost: a\n"+asSearch+"\nContent-Length: 70000000\n\n")
	if line, _ := from.ReadString('\n'); !strings.Contains(line, "413") {
		t.Errorf("a body that is too large to check gets %s", line)
	}

	res := o.open("search", "POST /v1/responses", strings.NewReader(`{"stream":true}`), "application/json")
	defer res.Body.Close()
	if line, _ := bufio.NewReader(res.Body).ReadString('\n'); !regexp.MustCompile(`"msg_1[0-9a-f]{40}"`).MatchString(line) {
		t.Errorf("an open stream begins with %s", line)
	}

	c, from := raw(t, o.url, "GET /v1/realtime HTTP/1.1\nHost: a\n"+asSearch+"\nConnection: Upgrade\nUpgrade: websocket\n\n")
	http.ReadResponse(from, nil)
	for i, message := range []string{`{"type":"a"}`, `{"file_id":"b"}`} {
		frame := append([]byte{0x81, 0x80 | byte(len(message)), 0, 0, 0, 0}, message...)
		c.Write(frame)
		if _, err := io.ReadFull(from, frame); (err == nil) != (i == 0) {
			t.Errorf("after %s: %v", message, err)
		}
	}
}

func TestATeamActsOnlyForASharedUserProfile(t *testing.T) {
	o := newObjectGateway(t, gate.Config{Isolate: true, Backends: to(storeNamed(t, "a")), Rules: []gate.Rule{
		{Match: matchspec.Match{Path: "/v1/user_profiles/uprof_shared"}, Allow: true},
	}})
	const header = "Anthropic-User-Profile-Id: "
	wantStatus(t, send(t, "POST", o.url, "/v1/messages", asSearch, header+"uprof_shared"), 200)
	wantStatus(t, send(t, "POST", o.url, "/v1/messages", asSearch, header+"uprof_other"), 404)
	wantStatus(t, send(t, "POST", o.url, "/v1/messages/batches", asSearch, header+"uprof_shared", header+"uprof_other"), 404)
}

func TestARefusedResponsesWebSocketMakesTheClientUseHTTP(t *testing.T) {
	for name, configure := range map[string]func(*gate.Config){
		"isolation":                     func(cfg *gate.Config) { cfg.Isolate = true },
		"no price for an unnamed model": nil,
		"rules only for models": func(cfg *gate.Config) {
			cfg.Rules = []gate.Rule{{Match: matchspec.Match{Model: "lark"}, Target: cfg.Default, Charges: cfg.Charges}}
			cfg.Default = gate.Target{}
			cfg.Charges = nil
			cfg.OnUnknown = gate.UnknownDeny
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{configure: configure})
			for path, want := range map[string]int{"/v1/responses": 426, "/v1/other": 403} {
				r, res := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
				r.Header = http.Header{"Authorization": {"Bearer sk-search-K8D3VZ6HP2J9YF4A"}, "Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
				c.gates[0].ServeHTTP(res, r)
				if res.Code != want {
					t.Errorf("%s: %s gets %d %s, want %d", name, path, res.Code, res.Body, want)
				}
			}
		})
	}
}
