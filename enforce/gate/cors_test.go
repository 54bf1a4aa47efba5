package gate_test

import (
	"net/http"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

var readable = map[string]string{
	"access-control-allow-origin": "$http_origin", "Access-Control-Expose-Headers": "Retry-After", "Vary": "Origin",
}

// A browser script can read a response only if its CORS headers name the script's origin.
func TestResponsesOfTheGateItselfCarryTheOperatorsFields(t *testing.T) {
	const site = "https://app.example"
	broken := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	for name, tc := range map[string]struct {
		cfg  gate.Config
		path string
		want int
	}{
		"refused":    {gate.Config{Default: gate.Target{Budget: "origin", Class: "low"}}, "/", 429},
		"denied":     {gate.Config{OnUnknown: gate.UnknownDeny}, "/", 403},
		"no backend": {gate.Config{Backends: to(broken)}, "/", 502},
		"checked":    {gate.Config{Default: gate.Target{Budget: "origin", Class: "low"}, Check: gate.Check{Enabled: true}}, "/v1/check", 429},
		"served":     {gate.Config{}, "/", 200},
	} {
		w := newFixture(t, 10, 0)
		if tc.cfg.Default.Budget == "" {
			tc.cfg.Default = gate.Target{Budget: "origin", Class: "high"}
		}
		if tc.cfg.Backends == nil {
			tc.cfg.Backends = to(serve(t, http.HandlerFunc(echo)))
		}
		tc.cfg.AddHeaders = readable
		u := serve(t, w.gate(tc.cfg))
		allowed, exposed := site, "Retry-After"
		if tc.want == 200 { // the gate adds no headers to a backend's response
			allowed, exposed = "", ""
		}
		a := send(t, "GET", u, tc.path, "Origin: "+site)
		if a.StatusCode != tc.want || a.Header.Get("Access-Control-Allow-Origin") != allowed || a.Header.Get("Access-Control-Expose-Headers") != exposed {
			t.Errorf("%s: %d, %v", name, a.StatusCode, a.Header)
		}
		if a := send(t, "GET", u, tc.path); a.StatusCode != tc.want || a.Header.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s, without an Origin: %d, %v", name, a.StatusCode, a.Header)
		}
	}
}

func TestPreflightsPassUnchargedWhereTheOperatorSaysSo(t *testing.T) {
	preflight := []string{"Origin: https://app.example", "Access-Control-Request-Method: PUT"}
	for free, want := range map[bool]int{true: 200, false: 429} {
		w := newFixture(t, 10, 0)
		g := w.gate(gate.Config{
			Backends: to(serve(t, http.HandlerFunc(echo))), FreePreflights: free, Check: gate.Check{Enabled: true}, TrustedHops: 1,
		})
		u := serve(t, g)
		wantStatus(t, send(t, "OPTIONS", u, "/", preflight...), want)
		wantStatus(t, send(t, "GET", u, "/v1/check", append(preflight, "X-Original-Method: OPTIONS", "X-Original-URI: /")...), want)
		if c := w.counts(1); free && c.Offered != 0 {
			t.Errorf("%d charged", c.Offered)
		}
		if got := metric(t, collector(g), "budget_gate_preflights_total"); free && got != 2 {
			t.Errorf("%v counted, want 2", got)
		}
		// A request that only resembles a preflight is charged.
		wantStatus(t, send(t, "OPTIONS", u, "/", preflight[0]), 429)
		wantStatus(t, send(t, "GET", u, "/", preflight...), 429)
	}
}
