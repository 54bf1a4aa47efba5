package envoy_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/ratelimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

func TestADescriptorThatTheTreeLacksIsCountedAndItsKeysAreLogged(t *testing.T) {
	var log strings.Builder
	deps := newFixture(t, 100, 100).deps()
	deps.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	deps.Keys = new(keylimit.Service)
	deps.Keys.SetSums(keylimit.NewSums(keylimittest.New(t, true).Limits().Counter, keylimit.Secret{}, time.Second))
	deps.RateLimit = ratelimit.New(ratelimit.Deps{Keys: deps.Keys, Wall: keylimittest.Start, Log: slog.New(slog.DiscardHandler)})
	user := tree.Descriptor{Key: "user", RateLimit: &tree.RateLimit{Unit: "day", Requests: 100}}
	deps.RateLimit.Load(tree.New([]tree.File{{Domain: "edge", Descriptors: []tree.Descriptor{
		user, {Key: "user", Value: "exempt"}, {Key: "plan", Descriptors: []tree.Descriptor{user}},
	}}}, false))

	for name, c := range map[string]struct {
		call         *request
		what, logged string
	}{
		"a limit":                {call: edge(vip())},
		"a rule without a limit": {call: edge(describe(entry("user", "exempt")))},
		"a budget's domain":      {call: &request{Domain: "budgeted", Descriptors: []*descriptor{vip()}}},
		"another key":            {edge(vip(), describe(entry("plan", "secret"), entry("shopper_id", "secret"))), "descriptor", "keys=plan,shopper_id"},
		"too few entries":        {edge(describe(entry("plan", "secret"))), "descriptor", "keys=plan"},
		"another domain":         {&request{Domain: "shop", Descriptors: []*descriptor{vip()}}, "domain", "domain=shop keys=user"},
	} {
		s, err := envoy.New(envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow, Domains: []envoy.Domain{{Name: "budgeted", Budget: "origin", Class: "low"}}}, deps)
		if err != nil {
			t.Fatal(err)
		}
		log.Reset()
		ask(t, s, c.call)
		for _, what := range []string{"domain", "descriptor"} {
			want := map[string]float64{c.what: 1}[what]
			if got := metric(t, s, "unknown_total", "what="+what); got != want {
				t.Errorf("%s: %v unknown by %s, want %v", name, got, what, want)
			}
		}
		if got := log.String(); !strings.Contains(got, c.logged) || (got == "") != (c.logged == "") || strings.Contains(got, "secret") {
			t.Errorf("%s: the log has %q, want %q", name, got, c.logged)
		}
	}
}
