package envoy_test

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func (w *fixture) keyed(cfg envoy.Config, n *keylimittest.Node) *envoy.Service {
	deps := w.deps()
	deps.Keys = &n.Service
	s, err := envoy.New(cfg, deps)
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

func key(value string) *descriptor { return describe(entry("x_api_key", value)) }

func TestADescriptorsStatusHasItsKeysFigures(t *testing.T) {
	s := newFixture(t, 100, 100).keyed(envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow}, keylimittest.New(t, true, keylimittest.Limit(2)))
	res := ask(t, s, edge(web(), key("a"), key("a")))
	wantHeaders(t, res, map[string]string{"ratelimit-policy": `"per-key";q=2;w=60`, "ratelimit": `"per-key";r=1;t=60`})
	if st := res.GetStatuses()[1]; st.GetLimitRemaining() != 1 || st.GetCurrentLimit().GetName() != "per-key" ||
		st.GetCurrentLimit().GetRequestsPerUnit() != 2 || st.GetCurrentLimit().GetUnit().String() != "MINUTE" {
		t.Errorf("status %v", st)
	}
	wantCodes(t, ask(t, s, edge(hits(key("a"), 0))), "+ +") // zero hits check without charging
	wantCodes(t, ask(t, s, edge(key("a"))), "+ +")
	res = ask(t, s, edge(key("b"), key("a")))
	wantCodes(t, res, "- +-")
	if header(res, "retry-after") != "60" || !strings.Contains(string(res.GetRawBody()), `"key_limit":"per-key"`) {
		t.Errorf("refusal %v", res)
	}
	wantCodes(t, ask(t, s, edge(hits(key("b"), 2))), "+ +") // key b has not been charged so far
	wantCodes(t, ask(t, s, edge(hits(web(), 2))), "+ +")    // all descriptors that lack the key's entry share one counter
	wantCodes(t, ask(t, s, edge(key(""))), "- -")
	wantCodes(t, ask(t, s, edge()), "- ")
	res = ask(t, s, edge(describe(entry("x-api-key", "c"), entry("x-api-key", "d"))))
	wantCodes(t, res, "- -")
	if header(res, "retry-after") != "" {
		t.Errorf("a key given twice: %v", res)
	}
}

func TestACallPaysItsKeysAndBudgetsAllOrNothing(t *testing.T) {
	w, cfg := newFixture(t, 5, 100), rules()
	cfg.Domains[0].Rules = append(cfg.Domains[0].Rules, envoy.Rule{Match: map[string]string{"path": "/health"}, Allow: true})
	l := keylimittest.Limit(7)
	l.CostOf = "origin"
	s := w.keyed(cfg, keylimittest.New(t, true, l))
	wantCodes(t, ask(t, s, edge(pay())), "+ +")
	wantCodes(t, ask(t, s, edge(vip())), "- -") // refused by its class
	wantCodes(t, ask(t, s, edge(hits(web(), 2))), "+ +")
	wantCodes(t, ask(t, s, edge(web())), "- -") // refused by its key limit
	w.wantLeft(0, 98)
	wantCodes(t, ask(t, s, edge(describe(entry("path", "/health")))), "+ +")
}

func TestEnvoysPathsAndAddressesAreReadAsAListenerReadsThem(t *testing.T) {
	l := keylimittest.Limit(1, policy.Source{From: policy.Client}, policy.Source{From: policy.Query, Name: "user"})
	l.Match = policy.Match{Methods: []string{"POST"}, Path: "/login"}
	n := keylimittest.New(t, true, l)
	s := newFixture(t, 100, 100).keyed(rules(), n)
	for _, c := range [][4]string{
		{"POST", "/login?user=a", "2001:db8::1", "+ +"},
		{"POST", "//%4cogin/?x&user=%61", "2001:db8::2", "- -"},
		{"POST", "/login%zz?user=a", "2001:db8::3", "- -"},
		{"POST", "/login?user=b", "2001:db8::1", "+ +"},
		{"POST", "/other?user=a", "2001:db8::1", "+ +"},
		{"GET", "/login?user=a", "2001:db8::1", "+ +"},
	} {
		wantCodes(t, ask(t, s, edge(describe(entry(":method", c[0]), entry("path", c[1]), entry("remote_address", c[2])))), c[3])
	}
}

func TestAFrontendInShadowModeCountsWhatKeysWouldRefuse(t *testing.T) {
	cfg, n := rules(), keylimittest.New(t, true, keylimittest.Limit(1))
	cfg.Shadow = true
	s := newFixture(t, 100, 100).keyed(cfg, n)
	wantCodes(t, ask(t, s, edge(key("a"))), "+ +")
	wantCodes(t, ask(t, s, edge(key("a"))), "+ +")
	if n.Count(keylimit.Shadowed) != 1 || n.Count(keylimit.Refused) != 0 {
		t.Errorf("counted %d shadowed and %d refused", n.Count(keylimit.Shadowed), n.Count(keylimit.Refused))
	}
}

// The node's clock is stopped, so only the call's deadline can end the wait for the unresponsive
// peers.
func TestEnvoyGetsAResponseBeforeItsDeadline(t *testing.T) {
	l := keylimittest.Limit(5)
	l.Strict = true
	s := newFixture(t, 100, 100).keyed(rules(), keylimittest.New(t, false, l))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	began := time.Now()
	res, err := s.ShouldRateLimit(ctx, edge(key("a")))
	if took := time.Since(began); err != nil || took > 3*time.Second || !strings.Contains(string(res.GetRawBody()), "no-majority") {
		t.Errorf("after %v: %v, %v", took, res, err)
	}
}

func TestEnvoyTakesNoSlotAndCountsEveryCallWithoutTheHeader(t *testing.T) {
	l := keylimittest.Limit(2)
	l.Concurrent = 1
	l.CountStatus = []int{401}
	l.Ban = time.Hour
	l.Match.WithoutHeaders = []string{"Cookie"}
	s := newFixture(t, 100, 100).keyed(envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow}, keylimittest.New(t, true, l))
	wantCodes(t, ask(t, s, edge(key("a"))), "+ +")
	wantCodes(t, ask(t, s, edge(key("a"), describe(entry("cookie", " ")))), "+ ++")
	res := ask(t, s, edge(key("a")))
	wantCodes(t, res, "- -")
	if !strings.Contains(string(res.GetRawBody()), `"cause":"banned"`) {
		t.Errorf("refusal %v", res)
	}
	wantCodes(t, ask(t, s, edge(key("a"), describe(entry("cookie", "id=1")))), "+ ++")
}

func TestEnvoysCookiesQueriesAndAddressesAreMatched(t *testing.T) {
	m := policy.Match{Query: map[string]string{"do": "edit"}, Cookies: map[string]string{"tier": "gold"}, ExceptNetworks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	blocked, divided := keylimittest.Limit(1), keylimittest.Limit(10)
	blocked.Match, blocked.Default = m, policy.Allowed{Blocked: true}
	divided.Burst = 10
	divided.Classes = []policy.Class{{Name: "gold", Reserve: policy.Whole / 10 * 9, Matches: []policy.Match{m}}, {Name: "rest", Reserve: policy.Whole / 10}}
	open := envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow}
	byLimit, byClass := newFixture(t, 100, 100).keyed(open, keylimittest.New(t, true, blocked)), newFixture(t, 100, 100).keyed(open, keylimittest.New(t, true, divided))
	for range 10 { // uses up what the last class can get
		ask(t, byClass, edge(describe(entry("path", "/"))))
	}
	for _, c := range []struct{ path, cookie, client, limit, class string }{
		{"/?do=edit", "a=1; tier=gold", "192.0.2.1", "- -", "+ +"},
		{"/?do=edit&do=view", "tier=gold", "192.0.2.1", "- -", "- -"},
		{"/?do=edit", "tier=gold; tier=free", "192.0.2.1", "- -", "- -"},
		{"/?do=edit", "tier=gold", "", "- -", "- -"},
		{"/?do=edit", "tier=gold", "10.0.0.1", "+ +", "- -"},
		{"/?do=edit", "tier=free", "192.0.2.1", "+ +", "- -"},
		{"/?do=view", "tier=gold", "192.0.2.1", "+ +", "- -"},
	} {
		call := edge(describe(entry("path", c.path), entry("cookie", c.cookie), entry("remote_address", c.client)))
		wantCodes(t, ask(t, byLimit, call), c.limit)
		wantCodes(t, ask(t, byClass, call), c.class)
	}
}

func TestAnExceptionNeedsEveryValueOfEnvoysEntriesToMatch(t *testing.T) {
	l := keylimittest.Limit(1)
	l.Match.Except = []policy.Match{
		{Path: "/poll"},
		{Methods: []string{"OPTIONS"}, WithoutHeaders: []string{"X-Token"}},
		{Descriptor: map[string]string{"plan": "staff"}},
		{Headers: map[string]string{"X-Role": "staff"}},
	}
	s := newFixture(t, 100, 100).keyed(envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow}, keylimittest.New(t, true, l))
	wantCodes(t, ask(t, s, edge(describe(entry("path", "/")))), "+ +")
	for _, excepted := range []*descriptor{
		describe(entry("path", "/poll?a")), describe(entry("method", "OPTIONS")), describe(entry("plan", "staff")), describe(entry("x-role", "staff")),
	} {
		wantCodes(t, ask(t, s, edge(excepted)), "+ +")
	}
	for _, counted := range []*descriptor{
		describe(entry("other", "x")),
		describe(entry("path", "/x/../poll")),
		describe(entry("path", "/%zz"), entry("plan", "staff")),
		describe(entry("method", "OPTIONS"), entry("x-token", "a")),
		describe(entry("method", "OPTIONS"), entry("x-http-method-override", "POST")),
		describe(entry("plan", "staff"), entry("plan", "free")),
		describe(entry("x-role", "staff"), entry("x-role", "guest")),
	} {
		wantCodes(t, ask(t, s, edge(counted)), "- -")
	}
}
