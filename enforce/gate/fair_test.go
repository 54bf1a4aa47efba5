// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build slow && !race

package gate_test

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tenant"
)

// A flood of 100 requests/s and a client that sends 20 requests/s compete for a limit of 20
// requests/s.
func TestAFairClassFindsTenantKeyAndPriority(t *testing.T) {
	all := charging.TenantSource{Header: "x-team", Key: "x-key", Priority: "priority"}
	type from struct{ host, team, key, priority string }
	for name, c := range map[string]struct {
		source        charging.TenantSource
		flood, client from
		want          int // the client's admitted requests in 10 s
	}{
		"addresses by default": {charging.TenantSource{}, from{host: "1"}, from{host: "2"}, 100},
		"weights by name":      {all, from{"1", "a", "", "u=0"}, from{"1", "acme", "", ""}, 150},
		"keys of one tenant":   {all, from{"1", "a", "k", ""}, from{"1", "a", "l", ""}, 100},
		"addresses of one key": {all, from{"1", "a", "k", ""}, from{"2", "a", "k", ""}, 100},
		"anonymous priority":   {all, from{"1", "", "k", "high"}, from{host: "2"}, 100},
		"anonymous addresses":  {all, from{host: "1"}, from{host: "2"}, 100},
		"priority":             {all, from{"1", "a", "", "low"}, from{"1", "a", "", "u=1"}, 200},
	} {
		t.Run(name, func(t *testing.T) {
			w, rate := newFixture(t, 1, 1), 20*allocator.Unit
			w.lim = enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Fair: []*tenant.FairConfig{nil, {Weights: map[string]tenant.Weight{"acme": 3000}}}}, 0)
			w.lim.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{0, rate}}})
			w.limits[0].Limiter = w.lim
			g := w.gate(gate.Config{Tenant: c.source, Backends: to(serve(t, http.NotFoundHandler()))})
			passes := func(f from, i int) bool {
				r, answer := httptest.NewRequest("GET", fmt.Sprint("/", i), nil), httptest.NewRecorder()
				r.RemoteAddr, r.Header = "192.0.2."+f.host+":99", http.Header{"X-Team": {f.team}, "X-Key": {f.key}, "Priority": {f.priority}}
				g.ServeHTTP(answer, r)
				return answer.Code != http.StatusTooManyRequests
			}
			got := 0
			for i := range 2500 {
				w.now.Add(1e7)
				passes(c.flood, i)
				if i%5 == 0 && passes(c.client, i) && i >= 1500 {
					got++
				}
			}
			if got < c.want-4 || got > c.want+4 {
				t.Errorf("%d admitted, want %d", got, c.want)
			}
		})
	}
}
