package frontend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

const (
	lowClass    = `listen: "127.0.0.1:0", default: {budget: origin, class: low}`
	checks      = "listeners: [{name: edge, trusted_hops: 1, " + lowClass + "}]\n"
	quotas      = "listeners: [{name: edge, quota: {enabled: true}, " + lowClass + "}]\n"
	envoyQuotas = "envoy: [{name: mesh, quota: {enabled: true, ttl: 1s}, " + lowClass + "}]\n"
)

// check sends the first listener a proxy's check with the given X-Forwarded-For.
func check(m *Manager, hops string) {
	r := httptest.NewRequest(http.MethodGet, "/v1/check", nil)
	r.Header = http.Header{"X-Original-Method": {"GET"}, "X-Original-Uri": {"/"}, "X-Forwarded-For": {hops}}
	m.listeners[0].kind.ServeHTTP(httptest.NewRecorder(), r)
}

func TestEachRequestArrivesOnceAndHasOneDecision(t *testing.T) {
	m, _ := open(t, parse(t, checks+envoyQuotas))
	for range 3 {
		check(m, "192.0.2.1")
	}
	var got []string
	m.Decisions(func(d Decision, n int64) {
		got = append(got, fmt.Sprint(d.Frontend, " ", d.Budget, "/", d.Class, " ", n))
	})
	if !slices.Equal(got, []string{"edge origin/low 3"}) || m.Arrived() != 3 {
		t.Errorf("got %q of %d requests", got, m.Arrived())
	}
}

func TestOnlyAnEnvoyFrontendWithThatSettingIsInShadowMode(t *testing.T) {
	m, _ := open(t, parse(t, checks+"envoy: [{name: trial, shadow: true, "+lowClass+"}, {name: mesh, "+lowClass+"}]"))
	if got := []bool{m.InShadowMode(Envoy, "trial"), m.InShadowMode(Envoy, "mesh"), m.InShadowMode(Listener, "edge")}; !slices.Equal(got, []bool{true, false, false}) {
		t.Errorf("got %v", got)
	}
}

// Any client can send X-Forwarded-For, so a public address must not be able to page an operator.
func TestOnlyAPrivateBalancerRaisesAnAlarm(t *testing.T) {
	for balancer, alarm := range map[string]bool{"10.0.0.5": true, "203.0.113.5": false} {
		m, _ := open(t, parse(t, strings.Replace(checks, "trusted_hops: 1", "trusted_hops: 1, tenant: {client: true}", 1)))
		if got := m.SharedAddresses(); got != nil || m.Alarms() != nil {
			t.Errorf("before any request: got %+v and %+v", got, m.Alarms())
		}
		for i := range 5 {
			check(m, fmt.Sprintf("192.0.2.%d, %s", i, balancer))
		}
		found := m.SharedAddresses()
		if len(found) != 1 || !strings.HasPrefix(found[0].Fault().What, "at listener edge, "+balancer) {
			t.Errorf("%s: got %+v", balancer, found)
		}
		if got := m.Alarms(); slices.ContainsFunc(got, func(a api.Alarm) bool { return a.Kind == api.AlarmUntrustedProxy }) != alarm {
			t.Errorf("%s: got the alarms %+v", balancer, got)
		}
	}
}

func TestTheWarmUpLastsUntilTheBucketsHaveFilledAfterTheEarlierQuotas(t *testing.T) {
	for frontends, want := range map[string]time.Duration{
		"": 0, checks: time.Second, envoyQuotas: time.Second, quotas: DelegatedBefore(parse(t, quotas)) + time.Second,
	} {
		if got := shortestWarmUp(parse(t, frontends)); got != want {
			t.Errorf("%s: got %v, want %v", frontends, got, want)
		}
	}
}
