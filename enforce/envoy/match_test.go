package envoy_test

import (
	"testing"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
)

func TestTheFirstRuleWinsAmongRulesWithAndWithoutAHost(t *testing.T) {
	m, err := envoy.NewMatcher(envoy.Config{OnUnknown: gate.UnknownDeny, Domains: []envoy.Domain{{Name: "edge", Budget: "b", Class: "none", Rules: []envoy.Rule{
		{Match: map[string]string{"host": "a.example", "path": "/login"}, Class: "login"},
		{Match: map[string]string{"path": "/api/*"}, Class: "api"},
		{Match: map[string]string{"host": "*.example"}, Class: "suffix"},
		{Match: map[string]string{"host": "a.example"}, Class: "hidden"},
		{Match: map[string]string{"host": "a.test"}, Class: "exact"},
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	host, path := func(v string) envoy.Pair { return envoy.Pair{Key: "host", Value: v} }, func(v string) envoy.Pair { return envoy.Pair{Key: "path", Value: v} }
	for _, c := range []struct {
		want  string
		pairs []envoy.Pair
	}{
		{"login", []envoy.Pair{path("/login"), host("a.example")}},
		{"api", []envoy.Pair{host("a.example"), path("/api/x")}},
		{"api", []envoy.Pair{path("/api/x")}},
		{"suffix", []envoy.Pair{host("a.example")}},
		{"suffix", []envoy.Pair{host("a.example"), host("b.example"), path("/login")}},
		{"exact", []envoy.Pair{path("/"), host("a.test")}},
		{"none", []envoy.Pair{host("a.test"), host("a.example")}},
	} {
		if got, _ := m.Find("edge", c.pairs); got.Class != c.want {
			t.Errorf("%v: got %s, want %s", c.pairs, got.Class, c.want)
		}
	}
}
