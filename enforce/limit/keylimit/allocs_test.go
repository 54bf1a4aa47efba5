//go:build !race

package keylimit_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	keys "github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// This test cannot run under the race detector, which makes sync.Pool drop items.
func TestADecisionWithTokensAtHandAllocatesNothing(t *testing.T) {
	l := keylimittest.Limit(1e6, policy.Source{From: policy.Header, Name: "X-Api-Key"}, policy.Source{From: policy.Client},
		policy.Source{From: policy.Query, Name: "user"}, policy.Source{From: policy.Cookie, Name: "sid"}, policy.Source{From: policy.Path})
	l.Match.Path = "/v1/*"
	n := keylimittest.New(t, true, l)
	handle := keylimit.New(&n.Service, nil)
	wrap, _ := httplimit.New(httplimit.Config{Keys: handle, QuietAdmitted: true})
	middleware := wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	listener, err := gate.New(gate.Config{Name: "edge", OnUnknown: gate.UnknownAllow, Check: gate.Check{Enabled: true}}, gate.Deps{Keys: &n.Service})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/check?page=2&user=u", nil)
	r.Header = http.Header{"X-Api-Key": {"a"}, "Cookie": {"theme=dark; sid=s"}}
	for name, decide := range map[string]func(){
		"call": func() {
			handle.Decide(t.Context(), keylimit.Call{Limit: "per-key"}, "a", "192.0.2.1", "u", "s", "/v1/check")
		},
		"wait": func() {
			handle.Wait(t.Context(), keylimit.Call{Limit: "per-key"}, "a", "192.0.2.1", "u", "s", "/v1/check")
		},
		"middleware": func() { middleware.ServeHTTP(w, r) },
		"listener":   func() { listener.ServeHTTP(w, r) },
	} {
		before := n.Count(keys.Admitted)
		if allocs := testing.AllocsPerRun(100, decide); allocs > 0 || n.Count(keys.Admitted) != before+101 {
			t.Errorf("%s: %v allocations, %d admitted", name, allocs, n.Count(keys.Admitted)-before)
		}
	}
}
