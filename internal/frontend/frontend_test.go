package frontend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/goleak"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/fastpath/fastpathtest"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(fastpathtest.BothPaths{M: m}) }

func parse(t *testing.T, frontends string) *config.Config {
	t.Helper()
	cfg, err := config.Parse("a", []byte(`
cluster: {name: test, single: true}
node: {name: a}
nodes: [{name: a}]
budgets: [{name: origin, limit: 10/s, classes: [{name: high, reserve: 60%}, {name: low, reserve: 40%}]}]
`+frontends))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// open returns a manager that gets new limiters at every renewal, and the list of background
// functions that it starts.
func open(t *testing.T, cfg *config.Config) (*Manager, *[]func(context.Context) error) {
	t.Helper()
	return openWith(t, cfg, func(*Deps) {})
}

func openWith(t *testing.T, cfg *config.Config, change func(*Deps)) (*Manager, *[]func(context.Context) error) {
	t.Helper()
	fastpathtest.Repeat(t)
	now := clock.NewBoot().Now
	deps := Deps{Log: slog.New(slog.DiscardHandler), Now: now, Relaxed: now, DrainMax: time.Second, Document: func() *epoch.Document { return new(epoch.Document) }, Budgets: func() gate.Budgets {
		return gate.Budgets{{Name: "origin", Classes: []string{"high", "low"}, Limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, now())}}
	}}
	change(&deps)
	m := New(cfg, deps)
	var parts []func(context.Context) error
	m.start = func(f func(context.Context) error) { parts = append(parts, f) }
	if err := m.Set(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m, &parts
}

// A removed frontend refuses connections as soon as Set returns, even if no background goroutine
// has run yet, so that its address is free for the next reload. A server that starts only after its
// removal exits without an error.
func TestARemovedFrontendRefusesConnectionsAtOnce(t *testing.T) {
	m, parts := open(t, parse(t, `listeners: [{name: edge, listen: "127.0.0.1:0", default: {budget: origin, class: low}}]`))
	address := m.Addrs()[0].String()
	if err := m.Set(&config.Config{}); err != nil {
		t.Fatal(err)
	}
	if c, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a removed frontend: %v, want connection refused", err)
		if c != nil {
			c.Close()
		}
	}
	if len(*parts) != 2 {
		t.Fatalf("%d parts, want the frontend's server and its drain", len(*parts))
	}
	for _, part := range []func(context.Context) error{(*parts)[1], (*parts)[0]} { // run the server last
		if err := part(context.Background()); err != nil {
			t.Error(err)
		}
	}
	m.retiring.Wait()
}

const steeredAndQuotas = `
listeners:
  - {name: edge, listen: "127.0.0.1:0", default: {budget: origin, class: low}, steering: price,
     backends: [{name: x, url: "http://127.0.0.1:1", capacity: 9/s}, {name: y, url: "http://127.0.0.1:2", capacity: 9/s}]}
  - {name: proxies, listen: "127.0.0.1:0", default: {budget: origin, class: low}, quota: {enabled: true}}
envoy: [{name: envoys, listen: "127.0.0.1:0", default: {budget: origin, class: low}, quota: {enabled: true, ttl: 1s}}]
`

func TestServersQuotasAndEjectionsOutliveEpochsAndReloads(t *testing.T) {
	m, parts := open(t, parse(t, steeredAndQuotas))
	edge := m.listeners[0].kind
	edge.gate.Load().Routes().Eject(1, "refused")
	started, quotas := len(*parts), m.quotaServices()
	for _, c := range []struct{ name, file string }{
		{"an epoch", ""},
		{"a reload of the rules", strings.ReplaceAll(steeredAndQuotas, "class: low", "class: high")},
		{"a reload of the backends", strings.Replace(steeredAndQuotas, ":1", ":3", 1)},
	} {
		before, rates := edge.gate.Load(), m.envoys[0].kind.service()
		if c.file == "" {
			m.Renew()
		} else if err := m.Set(parse(t, c.file)); err != nil {
			t.Fatal(err)
		}
		if edge.gate.Load() == before || m.envoys[0].kind.service() == rates {
			t.Errorf("%s: a frontend keeps its old limiters", c.name)
		}
		if edge.gate.Load().Routes().Health(1).Down == "" {
			t.Errorf("%s: the failing backend is used again", c.name)
		}
		if len(*parts) != started || !slices.Equal(m.quotaServices(), quotas) {
			t.Errorf("%s: a server or a quota service began anew", c.name)
		}
	}
}

func TestAReloadThatFailsAtItsLastFrontendChangesNone(t *testing.T) {
	m, _ := open(t, parse(t, steeredAndQuotas))
	before, addrs := m.listeners[0].kind.gate.Load(), fmt.Sprint(m.Addrs())
	missing := fmt.Sprintf("envoys, tls: {cert_file: %q, key_file: %[1]q},", filepath.Join(t.TempDir(), "none"))
	if err := m.Set(parse(t, strings.Replace(steeredAndQuotas, "envoys,", missing, 1))); err == nil {
		t.Fatal("a frontend without its certificate was accepted")
	}
	if m.listeners[0].kind.gate.Load() != before || fmt.Sprint(m.Addrs()) != addrs {
		t.Error("a frontend has changed")
	}
	m.Renew()
	if m.listeners[0].kind.gate.Load() == before {
		t.Error("the next epoch does not reach the frontends")
	}
}

// The HTTP listeners' own planner keeps running after an Envoy frontend's planner takes over,
// because its quotas have not expired. It must still switch to the limiters of each new epoch.
func TestAPlannerThatWasTakenOverFollowsTheEpochs(t *testing.T) {
	without, _, _ := strings.Cut(steeredAndQuotas, "envoy:")
	m, _ := open(t, parse(t, without))
	request := httptest.NewRequest(http.MethodPost, "http://subak"+quota.Path, strings.NewReader(`{"holder": "nginx", "buckets": [{"budget": "origin", "class": "low"}]}`))
	request.Header.Set("Content-Type", "application/json")
	m.listeners[1].kind.ServeHTTP(httptest.NewRecorder(), request)
	classes := func() int {
		return testutil.CollectAndCount(quota.NewCollector(m.quotaServices), "budget_quota_held_rate")
	}
	if err := m.Set(parse(t, steeredAndQuotas)); err != nil || classes() != 1 {
		t.Fatalf("after the reload: %v, and quotas of %d classes, want 1", err, classes())
	}
	m.planners.deps.Budgets = func() gate.Budgets { return nil }
	m.Renew()
	if classes() != 0 {
		t.Error("a budget that is gone still has quotas")
	}
}

func TestAListenerWithoutSteeringProbesItsBackendsAndRaisesAnAlarm(t *testing.T) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host == "www.example.com" && r.Header.Get("X-Key") == "k" {
			w.WriteHeader(http.StatusTeapot)
		}
	}))
	defer backend.Close()
	m, _ := open(t, parse(t, fmt.Sprintf(`listeners: [{name: edge, listen: "127.0.0.1:0", default: {budget: origin, class: low},
  backends: [{url: %q}], probe: {path: "/?token=sesame", host: www.example.com, headers: {X-Key: k}, interval: 100ms}}]`, backend.URL)))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	done := make(chan error)
	go func() { done <- m.steering.run(ctx) }()
	defer func() { cancel(); <-done }()
	for len(m.Alarms()) == 0 && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	if got := fmt.Sprint(m.Alarms()); !strings.Contains(got, "it answers 418 to GET /") || strings.Contains(got, "sesame") {
		t.Errorf("alarms: %s", got)
	}
}
