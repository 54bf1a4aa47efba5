package gate_test

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestAGetWithABodySpendsATeamsMoneyAndStopsWhenThatIsSpent(t *testing.T) {
	const key, call = "sk-team-K8D3VZ6HP2J9YF4A", `{"model":"lark","messages":[{"role":"user","content":"hi"}]}`
	var calls atomic.Int64
	provider := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // a provider that serves every method and path alike
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			calls.Add(1)
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, `{"choices":[],"usage":{"prompt_tokens":500,"completion_tokens":500}}`)
		}
	}))
	price := pricing.NewPrice("lark", map[pricing.Kind]pricing.Rate{pricing.Input: 1000 * money.Dollar, pricing.Output: 1000 * money.Dollar})
	spend := keylimittest.Limit(money.Dollar, policy.Source{From: policy.Tenant}) // enough for one call
	spend.Unit, spend.CostOf = money.Unit, policy.Priced

	w, tokens := newFixture(t, 0, 1000), newFixture(t, 0, 1_000_000)
	tokens.limits[0].Name = "tokens"
	w.limits = append(w.limits, tokens.limits...)
	deps := w.deps()
	deps.Keys, deps.Prices = &keylimittest.New(t, true, spend).Service, new(pricing.Prices)
	deps.Spending = spending.New(spending.Config{Node: "a", Random: rand.Uint64})
	deps.Prices.Store(&pricing.List{Own: map[string]*pricing.Price{"lark": price}, Default: price})
	list, _ := teams.Parse("search " + key)
	cfg := gate.Config{
		Name: "gateway", Teams: new(teams.Keys), Backends: to(provider),
		Default: gate.Target{Budget: "origin", Class: "low"}, Charges: []gate.Charge{tokenCharge(cost.Tokens)},
	}
	cfg.Teams.Set(list)
	g, err := gate.New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)

	for _, row := range []struct {
		method, target, body string
		chunked              bool
		want                 int
	}{
		{"GET", "/generate", call, false, 200},
		{"POST", "/v1/chat/completions", call, false, 429},
		{"GET", "/v1/chat/completions", call, false, 429},
		{"GET", "/generate", call, false, 429},
		{"GET", "/generate", call, true, 429},
		{"DELETE", "/generate", call, false, 429},
		{"OPTIONS", "/generate", call, false, 429},
		{"GET", "/v1/models", "", false, 200},
	} {
		r, res := httptest.NewRequest(row.method, row.target, strings.NewReader(row.body)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+key)
		if row.chunked {
			r.ContentLength = -1
			r.Header.Set("Content-Type", "text/plain")
		}
		g.ServeHTTP(res, r)
		if res.Code != row.want || row.want == 429 && !strings.Contains(res.Body.String(), "$1/") {
			t.Errorf("%s %s: got %d %s, want %d", row.method, row.target, res.Code, res.Body, row.want)
		}
	}
	if calls.Load() != 1 {
		t.Errorf("the provider worked %d times, and the money paid for once", calls.Load())
	}
}
