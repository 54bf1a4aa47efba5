package gate_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// distantGate returns a gate with a strict key limit, whose peers are so far away that some votes take
// longer than any proxy waits. Call it in a synctest bubble.
func distantGate(t *testing.T) *gate.Gate {
	m := keylimittest.Three(t, 400*time.Millisecond)[0]
	limit := keylimittest.Limit(5)
	limit.Strict = true
	m.Set(keylimit.NewLimits([]policy.Limit{limit}, keylimit.Environment{Counter: m.Counter, Wall: time.Now, Refusals: &keylimittest.Node{}}))
	time.Sleep(2 * time.Minute) // until the members vote
	deps := newFixture(t, 2, 100_000).deps()
	deps.Keys = &m.Service
	g, err := gate.New(gate.Config{Name: "edge", OnUnknown: gate.UnknownAllow, TrustedHops: 1, Check: gate.Check{Enabled: true}}, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g
}

// slowestDecision decides one request for each of several keys, so that some have a distant owner.
func slowestDecision(decide func(key string)) (slowest time.Duration) {
	for key := range 12 {
		began := time.Now()
		decide(fmt.Sprint(key))
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}

func TestOnlyTheProxyStatesTheDeadlineOfACheck(t *testing.T) {
	const none = 0
	for name, tc := range map[string]struct {
		query, clientURI string
		want             time.Duration
	}{
		"stated":                          {"timeout=1500ms", "/", 1300 * time.Millisecond},
		"short":                           {"a=b&timeout=0.3s", "/", 200 * time.Millisecond},
		"the client has another timeout":  {"timeout=1500ms", "/?timeout=1ms", 1300 * time.Millisecond},
		"the client repeats the timeout":  {"timeout=1500ms", "/?timeout=1500ms", 1300 * time.Millisecond},
		"the client's query is passed on": {"a=b&timeout=1ms", "/?a=b&timeout=1ms", none},
		"the same with an escape":         {"%74imeout=1ms", "/?%74imeout=1ms", none},
		"not stated":                      {"", "/", none},
		"no unit":                         {"timeout=5", "/", none},
		"negative":                        {"timeout=-1s", "/", none},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := distantGate(t)
				got := slowestDecision(func(key string) {
					r := httptest.NewRequest(http.MethodGet, "/v1/check?"+tc.query, nil)
					r.Header = http.Header{"X-Forwarded-Uri": {tc.clientURI}, "X-Api-Key": {key}}
					g.ServeHTTP(httptest.NewRecorder(), r)
				})
				if got > 1500*time.Millisecond {
					got = none
				}
				if got != tc.want {
					t.Errorf("got a deadline of %s, want %s", got, tc.want)
				}
			})
		})
	}
}

func TestAnAskedRequestHasTheDeadlineOfACheck(t *testing.T) {
	for query, want := range map[string]time.Duration{"": 600 * time.Millisecond, "scheme=http&timeout=1500ms": 1300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			g := distantGate(t)
			got := slowestDecision(func(key string) {
				described := strings.NewReader("192.0.2.1\nGET\n/?timeout=1ms\nexample.com\nX-Api-Key: " + key)
				r := httptest.NewRequest(http.MethodPost, "/v1/quota/ask?"+query, described)
				r.Header.Set("Content-Type", "application/octet-stream")
				g.ServeAsk(httptest.NewRecorder(), r, gate.OwnProxy, false)
			})
			if got != want {
				t.Errorf("with the query %q, got a deadline of %s, want %s", query, got, want)
			}
		})
	}
}

func TestAnAbandonedCheckIsCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := distantGate(t)
		check := func(patience time.Duration) int {
			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			defer time.AfterFunc(patience, giveUp).Stop()
			w := httptest.NewRecorder()
			g.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/check", nil))
			time.Sleep(5 * time.Second) // for any refund to arrive
			return w.Code
		}
		if got := check(time.Minute); got != http.StatusOK {
			t.Fatalf("the first check got %d", got)
		}
		for range 4 {
			check(300 * time.Millisecond)
		}
		if got := check(time.Minute); got != http.StatusTooManyRequests {
			t.Errorf("the sixth check got %d under a limit of five", got)
		}
	})
}
