package gate_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/gateway/teams"
)

func TestATeamsKeyReachesTheBackendInNoPlace(t *testing.T) {
	const own, other, short = "sk-team-7Q2M4XW9+T5B8/C3=", "sk-team-K8D3VZ6HP2J9YF4A", "k3y9x"
	list, _ := teams.Parse("search " + own + "\nsupport " + other + "\nads " + short)
	keys := new(teams.Keys)
	keys.Set(list)
	var seen atomic.Value
	backend := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		seen.Store(fmt.Sprint(r.RequestURI, " ", r.Header, r.Trailer))
	}))
	g := newFixture(t, 1000, 1000).gate(gate.Config{Teams: keys, FreePreflights: true, Backends: []gate.Backend{withKey(backend)}})
	for _, tc := range []struct{ target, header, kept string }{
		{"/x?a=1&api-key=KEY&b=2", "", "/x?a=1&b=2 "},
		{"/x?access_token=ESCAPED", "", "/x "},
		{"/x?off=5%&access_token=ESCAPED", "", "/x?off=5% "},
		{"/x?a=1&KEY", "", "/x?a=1 "},
		{"/x", "Sec-WebSocket-Protocol: realtime, openai-insecure-api-key.KEY, openai-beta.realtime-v1", "[realtime, openai-beta.realtime-v1]"},
		{"/x", "Cookie: theme=dark; session=KEY; lang=en", "[theme=dark; lang=en]"},
		{"/x", "Helicone-Auth: Bearer KEY", "/x "},
		{"/x", `X-Config: {"api_key":"KEY"}`, "/x "},
		{"/x", "Referer: https://app.example/?key=ESCAPED&a=1", "/x "},
		{"/x", "User-Agent: tool/KEY", "/x "},
		{"/x", "Trailer: X-Api-Key", "/x "},
	} {
		for _, pair := range [][2]string{{own, own}, {own, other}, {short, short}, {"", own}} {
			shown, copied := pair[0], pair[1]
			fill := strings.NewReplacer("KEY", copied, "ESCAPED", url.QueryEscape(copied)).Replace
			r, w := httptest.NewRequest("POST", fill(tc.target), nil), httptest.NewRecorder()
			if name, value, _ := strings.Cut(fill(tc.header), ": "); name == "Trailer" && shown != "" {
				r.Body = io.NopCloser(strings.NewReader("{}"))
				r.ContentLength = -1
				r.Trailer = http.Header{value: {copied}}
			} else if name != "" {
				r.Header.Set(name, value)
			}
			r.Header.Set("Authorization", "Bearer "+shown)
			if shown == "" {
				r.Method = "OPTIONS"
				r.Header.Del("Authorization")
				r.Header.Set("Origin", "https://app.example")
				r.Header.Set("Access-Control-Request-Method", "POST")
			}
			seen.Store("")
			g.ServeHTTP(w, r)
			if got := seen.Load().(string); w.Code != 200 || strings.Contains(got, "sk-team") || strings.Contains(got, short) || !strings.Contains(got, tc.kept) {
				t.Errorf("%v with %v: status %d, and the backend got %s", tc, pair, w.Code, got)
			}
		}
	}

	// The access log reads the request after the gate has handled it, so the key must be removed
	// from the request itself.
	for _, header := range []string{"Bearer " + other, "Bearer wrong", ""} {
		r, w := httptest.NewRequest("GET", "/v1/"+other+"/models", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", header)
		r.Header.Set("User-Agent", other)
		g.ServeHTTP(w, r)
		if w.Code != 401 || strings.Contains(fmt.Sprint(r.RequestURI, r.URL, r.Header, w.Body), other) {
			t.Errorf("a key in the path: status %d, and there remain %s %v", w.Code, r.RequestURI, r.Header)
		}
	}
}
