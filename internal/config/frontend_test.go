package config

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

// frontend is the gate built from a file's only listener. Its clock is stopped, and every class has
// tokens for two requests.
type frontend struct {
	t    *testing.T
	cfg  *Config
	gate *gate.Gate
	keys *keylimittest.Node
	// For a request to /hold, the backend signals on held, and responds once release is closed.
	held, release chan struct{}
}

// fileWith returns a complete configuration. limits is the YAML for its budgets and key limits.
func fileWith(limits, listener string) string {
	return fmt.Sprintf("cluster: {name: t, single: true, data_dir: d}\nnode: {name: a}\nnodes: [{name: a}]\ngossip: {listen: '127.0.0.1:7946'}\n"+
		"%s\nlisteners: [{name: w, listen: '127.0.0.1:8080', %s}]\n", limits, listener)
}

func newFrontend(t *testing.T, limits, listener string) *frontend {
	t.Helper()
	f := &frontend{t: t, held: make(chan struct{}), release: make(chan struct{})}
	backend := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hold" {
			f.held <- struct{}{}
			<-f.release
		}
	}))
	t.Cleanup(backend.Close)
	var err error
	if f.cfg, err = Parse("f", []byte(fileWith(limits, "backends: [{url: '"+backend.URL+"'}], "+listener))); err != nil {
		t.Fatal(err)
	}
	var budgets gate.Budgets
	for _, b := range f.cfg.Budgets {
		limiter, step := enforce.NewLimiter(enforce.LimiterConfig{Classes: len(b.Classes)}, 0), bucket.Step{Until: math.MaxInt64}
		for range b.Classes {
			step.Total, step.Classes = step.Total+2*allocator.Unit, append(step.Classes, 2*allocator.Unit)
		}
		limiter.Schedule().Set(0, []bucket.Step{step})
		budgets = append(budgets, gate.Budget{Name: b.Name, Classes: namesOf(b.Classes), Limiter: limiter})
	}
	gc, err := f.cfg.Listeners[0].Gate()
	if err != nil {
		t.Fatal(err)
	}
	f.keys = keylimittest.New(t, true, f.cfg.KeyPolicy()...)
	f.gate, err = gate.New(gc, gate.Deps{Limits: budgets, Keys: &f.keys.Service, Now: func() int64 { return int64(time.Minute) }, Rand: func() uint64 { return 1 }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.gate.Close)
	return f
}

// send sends a request written as "METHOD TARGET" and header lines, separated by |. "From: IP" sets
// the peer's address.
func (f *frontend) send(request string) *httptest.ResponseRecorder {
	lines := strings.Split(request, "|")
	method, target, _ := strings.Cut(lines[0], " ")
	r, w := httptest.NewRequestWithContext(f.t.Context(), method, target, nil), httptest.NewRecorder()
	for _, line := range lines[1:] {
		switch name, value, _ := strings.Cut(line, ": "); {
		case name != "From":
			r.Header.Add(name, value)
		case strings.Contains(value, ":"):
			r.RemoteAddr = "[" + value + "]:1"
		default:
			r.RemoteAddr = value + ":1"
		}
	}
	f.gate.ServeHTTP(w, r)
	return w
}

func (f *frontend) want(status int, requests ...string) {
	f.t.Helper()
	for _, request := range requests {
		if got := f.send(request).Code; got != status {
			f.t.Errorf("%s: got %d, want %d", request, got, status)
		}
	}
}

func overridesToDelete() []string {
	return []string{
		"POST /a|X-HTTP-Method-Override: DELETE", "POST /a|X-HTTP-Method: delete", "GET /a|X-Method-Override: PUT, Delete",
		"POST /a|X_HTTP_METHOD_OVERRIDE: DELETE", "POST /a|X-HTTP-Method: PUT|X-HTTP-Method: DELETE",
		"POST /a?_method=DELETE", "POST /a?x=1&%5Fmethod=%64elete", "POST /a?_method=PUT&_method=DELETE", "POST /a?x;.method=DELETE", "POST /a?_method[]=DELETE",
	}
}

func TestAKeyLimitMatchesAnOverriddenMethod(t *testing.T) {
	f := newFrontend(t, "key_limits: [{name: k, per: {client: true}, match: {method: [DELETE]}, limit: 1/hour}]",
		"check: {enabled: true, refusal_status: 429}, trusted_hops: 1, free_preflights: true, rules: [{match: {method: [GET]}, allow: true}]")
	f.want(200, "DELETE /a")
	f.want(429, overridesToDelete()...)
	f.want(429, "DELETE /a|X-HTTP-Method-Override: GET", "OPTIONS /a?_method=DELETE|Origin: o|Access-Control-Request-Method: GET",
		"GET /v1/check|X-Original-Method: POST|X-Original-Uri: /a?_method=DELETE", "GET /v1/check|X-Forwarded-Method: POST|X-Forwarded-Uri: /a|X-HTTP-Method: DELETE")
	f.want(200, "POST /a", "POST /a?payment_method=DELETE&method=DELETE", "POST /a|X-HTTP-Method-Override: PUT", "GET /a")
}

func TestRulesChargeBothMethodsAndAnOverrideGainsNothing(t *testing.T) {
	const budgets = "budgets: [{name: rest, limit: 2/s}, {name: deletes, limit: 2/s}, {name: puts, limit: 2/s}]"
	const rules = "budget: rest, retry_by: off, debug: true, rules: [{match: {method: [DELETE]}, budget: deletes}, {match: {method: [PUT]}, budget: puts}, {match: {method: [GET]}, allow: true}]"
	f := newFrontend(t, budgets, rules)
	f.want(200, "DELETE /a", "DELETE /a")
	f.want(429, overridesToDelete()...)
	// The first charge determines the request's priority, and the debug header shows that charge.
	if got := f.send("POST /a?_method=PUT").Header().Get("X-Subak-Decision"); !strings.Contains(got, `budget="rest"`) {
		t.Errorf("a POST that says PUT is ranked as %s", got)
	}
	f.want(200, "POST /a", "PUT /a")
	f.want(429, "PUT /a", "POST /a|X-HTTP-Method-Override: GET", "GET /a|X-HTTP-Method-Override: PATCH")
	f.want(200, "GET /a", "GET /a|X-HTTP-Method-Override: get")
}

func TestAnOverrideChoosesNoTenantForARequestThatMatchesNoRule(t *testing.T) {
	const (
		budget   = "budgets: [{name: deletes, limit: 2/s}]"
		listener = anyPeer + ", on_unknown: allow, tenant: {client: true}, rules: [{match: {method: [DELETE]}, budget: deletes, tenant: {header: X-User}}]"
	)
	f := newFrontend(t, budget+"\nkey_limits: [{name: k, per: {tenant: true}, limit: 1/hour}]", listener)
	f.want(200, "POST /a", "DELETE /a|X-User: ada")
	f.want(429, "POST /a", "POST /a?_method=DELETE|X-User: invented", "DELETE /a|X-User: ada")

	f = newFrontend(t, budget, listener+", concurrency: {per_tenant: 1}")
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.want(200, "POST /hold")
	}()
	<-f.held
	f.want(429, "POST /a", "POST /a?_method=DELETE|X-User: invented")
	f.want(200, "DELETE /a|X-User: ada")
	close(f.release)
	<-done
}

func TestAMethodIsReadInAnyCase(t *testing.T) {
	f := newFrontend(t, "budgets: [{name: puts, limit: 2/s}]\nkey_limits: [{name: k, per: {client: true}, match: {method: [delete]}, limit: 1/hour}]",
		"on_unknown: allow, retry_by: off, rules: [{match: {method: [Put]}, budget: puts}]")
	f.want(200, "DELETE /a", "PUT /a", "PUT /a", "GET /a")
	f.want(429, "DELETE /a", "PUT /a")
	if got := f.cfg.KeyPolicy()[0].Match.Methods; got[0] != "DELETE" {
		t.Errorf("other nodes would get the methods %q", got)
	}
}

func TestAnEmbeddedIPv4AddressIsTheClient(t *testing.T) {
	for name, per := range map[string][2]string{"key": {"client", "debug: false"}, "tenant": {"tenant", "tenant: {client: true}"}} {
		t.Run(name, func(t *testing.T) {
			f := newFrontend(t, "key_limits: [{name: k, per: {"+per[0]+": true}, limit: 1/hour}]", per[1])
			f.want(200, "GET /|From: 64:ff9b::192.0.2.1", "GET /|From: 64:ff9b::192.0.2.2", "GET /|From: 2001:db8::1")
			f.want(429, "GET /|From: 192.0.2.1", "GET /|From: ::ffff:192.0.2.2", "GET /|From: 64:ff9b:1:fffe::192.0.2.1",
				"GET /|From: 2002:c000:201:7::1", "GET /|From: 2001:0:4136:e378:8000:63bf:3fff:fdfe", "GET /|From: 2001:db8::2")
		})
	}
}

func TestIPv6PrefixSaysHowMuchOfAnAddressIsTheClient(t *testing.T) {
	f := newFrontend(t, "key_limits: [{name: k, per: {client: true, ipv6_prefix: 56}, limit: 1/hour, keys: {'2001:db8:0:200::/56': blocked}}]", "debug: false")
	f.want(200, "GET /|From: 2001:db8:0:1::1", "GET /|From: 2001:db8:0:100::1", "GET /|From: 192.0.2.1", "GET /|From: 64:ff9b::192.0.2.2")
	f.want(429, "GET /|From: 2001:db8:0:2ff::1", "GET /|From: 2001:db8:0:ff::2")
	if got := f.keys.LastRefused(); got != "2001:db8::/56" {
		t.Errorf("the refused key is %q", got)
	}
	for per, want := range map[string]string{
		"header: A, ipv6_prefix: 56": "add client: true", "client: true, ipv6_prefix: 0": "between", "client: true, ipv6_prefix: 129": "between",
	} {
		if _, err := Parse("f", []byte(fileWith("key_limits: [{name: k, per: {"+per+"}, limit: 1/s}]", "debug: false"))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", per, err, want)
		}
	}
}

func TestTrustedHopsAutoSkipsTrustedPeers(t *testing.T) {
	const limit = "key_limits: [{name: k, per: {client: true}, limit: blocked}]"
	f := newFrontend(t, limit, "trusted_hops: Auto, trusted_peers: [10.0.0.0/8, 198.51.100.0/24]")
	for request, want := range map[string]string{
		"From: 10.0.0.1|X-Forwarded-For: 192.0.2.1":                                         "192.0.2.1",
		"From: 10.0.0.1|X-Forwarded-For: 192.0.2.1, 198.51.100.7":                           "192.0.2.1",
		"From: 10.0.0.1|X-Forwarded-For: 10.9.9.9, 192.0.2.1|X-Forwarded-For: 198.51.100.7": "192.0.2.1",
		"From: 10.0.0.1|X-Forwarded-For: 203.0.113.9, 192.0.2.1":                            "192.0.2.1",
		"From: 10.0.0.1|X-Forwarded-For: 10.0.0.3, 10.0.0.2":                                "10.0.0.3",
		"From: 10.0.0.1|X-Forwarded-For: 192.0.2.1, unknown, 10.0.0.2":                      "10.0.0.2",
		"From: 10.0.0.1": "10.0.0.1",
		"From: 192.0.2.1|X-Forwarded-For: 10.0.0.2": "192.0.2.1",
	} {
		f.want(429, "GET /|"+request)
		if f.keys.LastRefused() != want {
			t.Errorf("%s: the client is %s, want %s", request, f.keys.LastRefused(), want)
		}
	}
	if printed, err := f.cfg.YAML(); err != nil || !strings.Contains(string(printed), "trusted_hops: auto") {
		t.Errorf("printed %s, %v", printed, err)
	}
	if _, err := Parse("f", []byte(fileWith(limit, "trusted_hops: auto"))); !strings.Contains(fmt.Sprint(err), "trusted_peers") {
		t.Errorf("without trusted_peers: %v", err)
	}
}

func TestAPlanIsNamedInAnyCase(t *testing.T) {
	f := newFrontend(t, "key_limits: [{name: k, per: {client: true}, limit: blocked, plans: {header: X-Plan, limits: {pro: unlimited, Gold: unlimited, gold: blocked}}}]", anyPeer)
	f.want(200, "GET /|X-Plan: Pro", "GET /|X-Plan: PRO", "GET /|X-Plan: Gold")
	f.want(429, "GET /|X-Plan: gold", "GET /|X-Plan: GOLD", "GET /|X-Plan: professional")
}
