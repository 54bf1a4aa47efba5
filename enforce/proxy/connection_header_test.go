package proxy

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/subak-io/subak/enforce/internal/match"
)

// A cache may pass on its visitor's Connection, beside headers that it has set itself.
func TestConnectionRemovesHeadersExceptBehindACache(t *testing.T) {
	const (
		ofRequest  = "x-forwarded-for, X-Real-Ip, X-Class, Subak-Client, Subak-Host, Subak-Origin"
		ofResponse = "Cache-Control, Vary"
	)
	var received *http.Request
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received = r
		w.Header().Set("Connection", ofResponse)
		w.Header().Set("Cache-Control", "private")
		w.Header().Set("Vary", "Cookie")
	}))
	defer backend.Close()
	to, _ := url.Parse(backend.URL)
	for _, behindCache := range []bool{true, false} {
		cfg := Config{Backends: []Backend{{URL: to}}, BehindCache: behindCache}
		p := New(Deps{Now: func() int64 { return 1 }}).Renew(cfg, slog.New(slog.DiscardHandler))
		defer p.Close()
		r, w := httptest.NewRequest(http.MethodGet, "/admin", nil), httptest.NewRecorder()
		r.Header = http.Header{
			"Connection": {"keep-alive", ofRequest}, "X-Forwarded-For": {"198.51.100.1"}, "X-Real-Ip": {"198.51.100.1"}, "X-Class": {"low"},
			"Subak-Client": {"198.51.100.1"}, "Subak-Host": {"shop.example"}, "Subak-Origin": {"shop"},
		}
		var f match.Request
		f.Read(r, &match.Trust{Hops: 1, BehindCache: behindCache})
		if f.Problem != "" {
			t.Errorf("behind a cache %t: %s", behindCache, f.Problem)
		}
		kept := map[string]bool{"X-Class for rules": f.Header.Get("X-Class") == "low"}
		x := p.Prepare(w, r, &f, Call{})
		res, problem := x.Send()
		if problem != nil {
			t.Fatal(problem)
		}
		h := x.Response.Head()
		res.Body.Close()
		x.End()
		kept["X-Forwarded-For"] = received.Header.Get("X-Forwarded-For") == "198.51.100.1"
		kept["the counted host"] = received.Host == "shop.example"
		for _, name := range []string{"X-Real-Ip", "X-Class", "Subak-Client", "Subak-Origin"} {
			kept[name] = received.Header[name] != nil
		}
		for _, name := range []string{"Cache-Control", "Vary"} {
			kept[name] = h[name] != nil
		}
		for name, got := range kept {
			if got != behindCache {
				t.Errorf("behind a cache %t: %s is kept: %t", behindCache, name, got)
			}
		}
		if received.Header["Connection"] != nil || h["Connection"] != nil {
			t.Errorf("behind a cache %t: Connection is passed on, so the next hop may remove the headers", behindCache)
		}
	}
}
