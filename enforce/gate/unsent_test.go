package gate_test

import (
	"context"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const invoicedUnits = 1000

// invoiced is a gate whose budgets share an allowance and count their tenants' usage, and whose key has
// monthly limits.
type invoiced struct {
	*gate.Gate
	keys      *keylimittest.Node
	limiters  []*enforce.Limiter
	allowance bucket.Purse
}

func newInvoiced(t *testing.T, cfg gate.Config, keysPerMinute, tenantsPerSecond int64) *invoiced {
	v, w := &invoiced{}, newFixture(t, 0, 0)
	v.allowance.Add(invoicedUnits)
	for _, name := range []string{"calls", "work", "of-backend"} {
		allowance, rate := &bucket.Allowance{}, 10_000*allocator.Unit
		allowance.Set([]bucket.Window{{{Purse: &v.allowance, Until: math.MaxInt64}}})
		tenants := enforce.TenantConfig{Rate: allocator.Rate(tenantsPerSecond) * allocator.Unit, Keys: 64}
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Allowance: allowance, Tenants: []enforce.TenantConfig{tenants}, Fair: []*tenant.FairConfig{{Keys: 64}}}, 0)
		l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
		v.limiters = append(v.limiters, l)
		w.limits = append(w.limits, gate.Budgets{{Name: name, Classes: []string{"all"}, Limiter: l}}...)
	}
	limits := []policy.Limit{keylimittest.Limit(keysPerMinute)}
	for name, change := range map[string]func(*policy.Limit){
		"plain":      func(*policy.Limit) {},
		"strict":     func(l *policy.Limit) { l.Strict = true },
		"concurrent": func(l *policy.Limit) { l.Concurrent = 5 },
		"costs":      func(l *policy.Limit) { l.CostOf = "work" },
	} {
		l := keylimittest.Limit(0)
		l.Name, l.Default.Amounts = name, []policy.Amount{{Units: invoicedUnits, Calendar: calendar.Month}}
		change(&l)
		limits = append(limits, l)
	}
	v.keys = keylimittest.New(t, true, limits...)
	deps := w.deps()
	deps.Keys, cfg.Default = &v.keys.Service, gate.Target{Budget: "calls", Class: "all"}
	var err error
	if v.Gate, err = gate.New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Close)
	return v
}

func (v *invoiced) get(ctx context.Context) int {
	r, w := httptest.NewRequestWithContext(ctx, "GET", "/", nil), httptest.NewRecorder()
	r.Header.Set("X-Api-Key", "acme")
	v.ServeHTTP(w, r)
	return w.Code
}

// wantBilled checks the key's monthly counts of requests, and the units in all budgets together.
func (v *invoiced) wantBilled(t *testing.T, requests, units int64) {
	t.Helper()
	limits := v.keys.Limits()
	for _, e := range limits.Entries {
		var charges []keylimit.Charge
		charges, _ = e.AppendCharges(charges, e.Hash([]byte("acme")), "", 1)
		limits.Inspect(t.Context(), charges)
		want := requests
		if e.CostOf != "" {
			want = 0
		}
		if got := invoicedUnits - charges[0].Remaining; charges[0].Amount.Calendar != "" && got != want {
			t.Errorf("the key limit %s has counted %d, want %d", e.Name, got, want)
		}
	}
	var used int64
	for _, l := range v.limiters {
		for _, u := range l.Tenants(0).Fair().Collect() {
			used += u.Used
		}
	}
	if spent := invoicedUnits - v.allowance.Left(); spent != units || used != units {
		t.Errorf("the allowance has spent %d, and tenants have used %d, want %d", spent, used, units)
	}
}

// listening returns the URL of a port that hands each connection to accept.
func listening(t *testing.T, scheme string, accept func(net.Conn)) *url.URL {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	if accept == nil {
		ln.Close()
	}
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			accept(c)
			c.Close()
		}
	}()
	return &url.URL{Scheme: scheme, Host: ln.Addr().String()}
}

func withBudget(u *url.URL) gate.Backend {
	return gate.Backend{URL: u, Budgets: &gate.BackendBudgets{Target: gate.Target{Budget: "of-backend", Class: "all"}}}
}

func TestWhatNoBackendReceivedIsNotBilled(t *testing.T) {
	dead := func() *url.URL { return listening(t, "http", nil) }
	measured := []gate.Charge{{Budget: "work", Class: "all", Rule: cost.Rule{Cost: 7, Max: 100, Measure: cost.Bytes}}}
	for name, backends := range map[string][]gate.Backend{
		"a refused connection":   to(dead()),
		"a failed TLS handshake": to(listening(t, "https", func(net.Conn) {})),
		"a backend without TLS":  to(mustURL("https://" + serve(t, http.HandlerFunc(echo)).Host)),
		"a failover":             {withBudget(dead()), withBudget(dead())},
	} {
		for _, charges := range [][]gate.Charge{nil, measured} {
			t.Run(name, func(t *testing.T) {
				v := newInvoiced(t, gate.Config{Backends: backends, Charges: charges}, 100, 1000)
				for range 20 {
					if code := v.get(t.Context()); code != http.StatusBadGateway && code != http.StatusServiceUnavailable {
						t.Fatalf("got %d", code)
					}
				}
				v.wantBilled(t, 0, 0)
			})
		}
	}
}

func TestAClientThatLeavesDuringAHandshakeIsNotBilled(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	left := make(chan struct{})
	v := newInvoiced(t, gate.Config{Backends: to(listening(t, "https", func(net.Conn) { leave(); <-left }))}, 100, 1000)
	v.get(ctx)
	close(left)
	v.wantBilled(t, 0, 0)
}

func TestWhatABackendReceivedIsBilledOnce(t *testing.T) {
	crashing := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	v := newInvoiced(t, gate.Config{Backends: to(crashing)}, 100, 1000)
	if code := v.get(t.Context()); code != http.StatusBadGateway {
		t.Fatalf("got %d", code)
	}
	v.wantBilled(t, 1, 1)

	v = newInvoiced(t, gate.Config{Backends: []gate.Backend{withBudget(listening(t, "http", nil)), withBudget(serve(t, http.HandlerFunc(echo)))}}, 100, 1000)
	if code := v.get(t.Context()); code != http.StatusOK {
		t.Fatalf("got %d after a failover", code)
	}
	v.wantBilled(t, 1, 2) // in the listener's budget, and in that of the second backend
}

func TestShortLimitsStillLimitAFloodAtADeadBackend(t *testing.T) {
	for name, limits := range map[string][2]int64{"of the key": {10, 1000}, "of the tenant": {1000, 10}} {
		v, passed := newInvoiced(t, gate.Config{Backends: to(listening(t, "http", nil))}, limits[0], limits[1]), 0
		for range 50 {
			if v.get(t.Context()) != http.StatusTooManyRequests {
				passed++
			}
		}
		if passed != 10 {
			t.Errorf("the limit %s has let %d requests pass, want 10", name, passed)
		}
	}
}
