package demo

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/sim/provider"
)

// direct is an http.RoundTripper that calls a handler without a socket.
type direct struct{ http.Handler }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestARealTimeRunMatchesTheProvidersTotals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		workload, account := Workload{Seed: 1, Length: 20 * time.Second, GreedyRegions: 1}, provider.New(provider.Limits{Requests: RequestsPerMinute, Tokens: TokensPerMinute})
		deployment := Deployment{Gateways: []string{"a", "b", "c"}, Account: account, Transport: direct{account}}
		got, err := workload.RunRealTime(t.Context(), deployment)
		var calls, refusals int64
		for _, team := range got.Teams {
			calls, refusals = calls+team.Calls, refusals+team.Refusals
		}
		seen := account.Totals()
		if err != nil || len(got.Teams) != Regions+1 || got.Seconds != 20 || calls != seen.Served || got.Tokens() != seen.Input+seen.Output ||
			refusals == 0 || refusals != seen.Refused || int64(got.ProviderRefusals) != refusals {
			t.Errorf("%+v, %v; the provider has seen %+v", got, err, seen)
		}
		account.SetState(provider.Down)
		if _, err := workload.RunRealTime(t.Context(), deployment); err == nil {
			t.Error("an outage gives a result")
		}
	})
}
