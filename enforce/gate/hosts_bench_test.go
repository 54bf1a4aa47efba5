package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// BenchmarkHostRules measures a request for the last of many domains, each with its own backend, and a
// reload of their rules.
func BenchmarkHostRules(b *testing.B) {
	for _, count := range []int{1, 5000, 50_000} {
		deps, low := newFixture(b, 1e9, 1e9).deps(), gate.Target{Budget: "origin", Class: "low"}
		deps.Transport = stub{}
		cfg := gate.Config{Backends: to(mustURL("http://backend")), Default: low}
		for i := range count {
			host := fmt.Sprintf([]string{"*.shop-%d.example", "www.shop-%d.example"}[(count-i)%2], i)
			cfg.Rules = append(cfg.Rules, gate.Rule{Match: matchspec.Match{Host: host}, Target: low, Backends: to(mustURL(fmt.Sprintf("http://10.1.%d.%d", i/256, i%256)))})
		}
		g, err := gate.New(cfg, deps)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(fmt.Sprint("request-", count), func(b *testing.B) {
			r, w := httptest.NewRequest("GET", "/", nil), &discard{http.Header{}}
			r.Host = fmt.Sprintf("www.shop-%d.example", count-1)
			b.ReportAllocs()
			for b.Loop() {
				clear(w.header)
				g.ServeHTTP(w, r)
			}
		})
		b.Run(fmt.Sprint("reload-", count), func(b *testing.B) {
			for b.Loop() {
				next, err := g.Renew(cfg, deps.Limits)
				if err != nil {
					b.Fatal(err)
				}
				next.Close()
			}
		})
		g.Close()
	}
}
