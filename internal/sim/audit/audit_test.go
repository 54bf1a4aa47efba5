//go:build !race

package audit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/config"
)

func file(nodes, budget, listener string) string {
	return fmt.Sprintf(`
cluster: {name: x, single: %v}
node: {name: a}
gossip: {seeds: [%s]}
nodes: [%s]
budgets: [{name: api, %s}]
listeners: [{name: web, listen: "0.0.0.0:8080", budget: api, %s}]
`, nodes == one, map[string]string{three: `"a.example:7946"`}[nodes], nodes, budget, listener)
}

const (
	one   = "{name: a}"
	three = "{name: a}, {name: b}, {name: c}"
)

// parse lets the listener believe every peer and count its own address, unless the text says otherwise.
func parse(t *testing.T, text string) *config.Config {
	t.Helper()
	for field, value := range map[string]string{"trusted_peers": "[0.0.0.0/0]", "trusted_hops": "0"} {
		if !strings.Contains(text, field) {
			text = strings.Replace(text, `"0.0.0.0:8080"`, `"0.0.0.0:8080", `+field+": "+value, 1)
		}
	}
	cfg, err := config.Parse("test", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestALimitPerMinuteTakesFewEvents(t *testing.T) {
	g := newClassAudit(parse(t, file(three, "limit: 60/min, tenants: {fair: true}", "")), 0, 0, 1)
	w := g.start(round{policy: g.policy})
	w.Run(1000 * time.Second)
	if w.Events > 10_000 {
		t.Errorf("%d events in 1000 s", w.Events)
	}
	if got, err := g.measure(t.Context(), round{policy: g.policy, fairRate: 0.2}); err != nil || got.all < 0.97 || got.attacker < 0.19 || got.attacker > 0.21 {
		t.Errorf("got %+v, %v; want a fifth of 1/s", got, err)
	}
}

func TestAnAuditThatSkipsEveryClassFails(t *testing.T) {
	if _, err := Run(t.Context(), parse(t, file(one, "limit: 1/min", "")), Options{}); err == nil || !strings.Contains(err.Error(), "too few") {
		t.Errorf("a slow limit: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Run(ctx, parse(t, config.ShortExample()), Options{}); !errors.Is(err, context.Canceled) {
		t.Errorf("after a cancellation: %v", err)
	}
}
