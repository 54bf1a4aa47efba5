package gate_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// miss is a request as a cache sends it, whose operator has set another Host and X-Forwarded-For for the origin.
const miss = "GET /a|From: 127.0.0.1:1|Subak-Host: Shop.example|Subak-Client: 192.0.2.66, 198.51.100.1, 10.0.0.1|" +
	"X-Forwarded-For: own|Forwarded: for=own|Subak-Cookie: session=removed|Subak_Site: forged"

func behindCache(cfg gate.Config) gate.Config {
	cfg.BehindCache, cfg.AutoHops = true, true
	cfg.TrustedPeers = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("10.0.0.0/8")}
	return cfg
}

func respond(g *gate.Gate, request string) response {
	w := httptest.NewRecorder()
	g.ServeHTTP(w, requestOf(request))
	return response{w.Result(), w.Body.String()}
}

func TestAMissReturnsToTheCacheWithTheCountedHostAndNothingAdded(t *testing.T) {
	visitor := matchspec.Match{Host: "shop.example", Networks: []netip.Prefix{netip.MustParsePrefix("198.51.100.1/32")}}
	g := newFixture(t, 10, 10).gate(behindCache(gate.Config{
		Backends: to(serve(t, http.HandlerFunc(echo))), OnUnknown: gate.UnknownDeny,
		Rules: []gate.Rule{{Match: visitor, Target: gate.Target{Budget: "origin", Class: "high"}}},
	}))
	got := respond(g, miss+"|Connection: Subak-Client, Subak-Host, X-Forwarded-For").echoed(t)
	want := http.Header{
		"Subak-Host": {"example.com"}, "Subak-Client": {"192.0.2.66, 198.51.100.1, 10.0.0.1"},
		"X-Forwarded-For": {"own"}, "Forwarded": {"for=own"},
	}
	if got.Host != "shop.example" || !maps.EqualFunc(got.Header, want, slices.Equal) {
		t.Errorf("the second listener got %s with %v", got.Host, got.Header)
	}
}

func TestOnlyATrustedCacheCanDescribeAVisitor(t *testing.T) {
	g := newFixture(t, 10, 10).gate(behindCache(gate.Config{Backends: to(serve(t, http.HandlerFunc(echo)))}))
	for request, want := range map[string]string{
		strings.Replace(miss, "127.0.0.1:1", "192.0.2.1:1", 1): "trusted_peers",
		"GET /|From: 127.0.0.1:1":                              "must send Subak-Client",
		miss + "|Subak-Client: 127.0.0.1":                      "must send Subak-Client",
	} {
		if got := respond(g, request); got.StatusCode != http.StatusBadRequest || !strings.Contains(got.body, want) {
			t.Errorf("%s: got %d %s, want 400 with %q", request, got.StatusCode, got.body, want)
		}
	}
}

func TestACustomersFailingOriginIsNoFaultOfTheCache(t *testing.T) {
	failing := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	for _, cfg := range []gate.Config{{Backends: to(failing)}, behindCache(gate.Config{Backends: to(failing)})} {
		g := newFixture(t, 100, 100).gate(cfg)
		for range 30 {
			wantStatus(t, respond(g, miss), http.StatusBadGateway)
		}
		if blamed := len(fault.Strings(g.Faults())) > 0; blamed == cfg.BehindCache {
			t.Errorf("with BehindCache %t, got the faults %v", cfg.BehindCache, fault.Strings(g.Faults()))
		}
	}
}

func TestAClearanceIsSecureIfTheCachesVisitorUsesHTTPS(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{BehindCache: true, TrustedPeers: behindCache(gate.Config{}).TrustedPeers})
	for headers, want := range map[string]bool{
		"|Subak-Scheme: https": true, "|Subak-Scheme: http": false, "|Subak-Scheme: http|X-Forwarded-Proto: https": true,
	} {
		cookies := respond(e.gate, strings.Replace(miss, "/a", "/login", 1)+headers).Cookies()
		if len(cookies) == 0 || cookies[len(cookies)-1].Secure != want {
			t.Errorf("%s: got %v", headers, cookies)
		}
	}
}
