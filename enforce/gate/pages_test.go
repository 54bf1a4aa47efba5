package gate_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestAPageBlamesTheVisitorOnlyForAKeyOfTheirOwn(t *testing.T) {
	const you, site = "<h1>You have reached your limit", "<h1>This site is very busy"
	client, host, session := policy.Source{From: policy.Client}, policy.Source{From: policy.Host}, policy.Source{From: policy.Cookie, Name: "session"}
	for name, c := range map[string]struct {
		per          []policy.Source
		tenant, want string
	}{
		"address":              {per: []policy.Source{client}, want: you},
		"address at a host":    {per: []policy.Source{client, host}, want: you},
		"cookie":               {per: []policy.Source{session}, want: you},
		"tenant":               {per: []policy.Source{{From: policy.Tenant}}, tenant: "X-User", want: you},
		"host and path":        {per: []policy.Source{host, {From: policy.Path}}, want: site},
		"Host header":          {per: []policy.Source{{From: policy.Header, Name: "Host"}}, want: site},
		"tenant that's a host": {per: []policy.Source{{From: policy.Tenant}}, tenant: "Host", want: site},
		"absent header":        {per: []policy.Source{{From: policy.Header, Name: "X-Api-Key"}}, want: site},
	} {
		k := newKeyed(t, gate.Config{RefusalPage: true, Tenant: charging.TenantSource{Header: c.tenant}}, keylimittest.Limit(1, c.per...))
		headers := []string{navigation, "Cookie: session=1", "X-User: ann"}
		wantStatus(t, k.do("/", headers...), 200)
		if a := k.do("/", headers...); !strings.Contains(a.body, c.want) {
			t.Errorf("%s: got %d %s, want %s", name, a.StatusCode, a.body, c.want)
		}
	}
	if a := newWebEdge(newFixture(t, 0, 0), gate.Config{RefusalPage: true}).get("/", navigation); !strings.Contains(a.body, site) {
		t.Errorf("a budget: got %s", a.body)
	}
}

func TestAProxyGetsTheDefaultPageOnlyIfItSaysThatItCan(t *testing.T) {
	for _, c := range []struct {
		isDefault         bool
		query, want, keep string
	}{
		{true, "?timeout=1500ms", "429", "1.000"},
		{true, "?timeout=1500ms&page", "retry", "1.000"},
		{false, "?timeout=1500ms", "retry", "0.000"},
	} {
		k := newKeyed(t, gate.Config{RefusalPage: true, PageIsDefault: c.isDefault}, keylimittest.Limit(1))
		wantStatus(t, k.do("/"), 200)
		wantKind(t, k.do("/", navigation), "retry")
		wantKind(t, k.do("/v1/check"+c.query, navigation), c.want)
		if a := k.do("/v1/check"+c.query, navigation, "X-Original-URI: /"); (a.Header.Get("X-Subak-Page") == "") != (c.want == "429") {
			t.Errorf("%+v: a check in nginx's form gets %v", c, a.Header)
		}

		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/quota/ask"+c.query, strings.NewReader("192.0.2.1\nGET\n/\nexample.com\n"+navigation))
		r.Header.Set("Content-Type", "application/octet-stream")
		k.ServeAsk(w, r, gate.OwnProxy, true)
		a := response{w.Result(), w.Body.String()}
		wantKind(t, a, c.want)
		wantHeader(t, a, "X-Subak-Keep", c.keep)
	}
}
