package envoy_test

import (
	"testing"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

func TestADescriptorWithAMethodOverridePaysForBothMethods(t *testing.T) {
	w, cfg := newFixture(t, 2, 100), rules()
	cfg.Domains[0].Rules = []envoy.Rule{
		{Match: map[string]string{"method": "DELETE"}, Class: "high"},
		{Match: map[string]string{"method": "GET"}, Allow: true},
	}
	l := keylimittest.Limit(1)
	l.Match.Methods = []string{"PUT"}
	s := w.keyed(cfg, keylimittest.New(t, true, l))
	call := func(method, key, value, want string) {
		t.Helper()
		wantCodes(t, ask(t, s, edge(describe(entry("method", method), entry(key, value)))), want)
	}
	call("POST", "x-http-method-override", "delete", "+ +")
	w.wantLeft(1, 99)
	call("GET", "path", "/a?_method=DELETE", "+ +")
	call("POST", "x_http_method", "GET", "+ +")
	w.wantLeft(0, 98)
	call("POST", "path", "/a?_method=DELETE", "- +")
	call("POST", "x-method-override", "PUT", "+ +")
	call("POST", "path", "/a?_method=PUT", "- -") // refused by the key limit
	w.wantLeft(0, 97)
}
