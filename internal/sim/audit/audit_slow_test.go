//go:build slow && !race

package audit

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/config"
)

func TestTheAdviceRemovesTheGainWhenWrittenIntoTheFile(t *testing.T) {
	const (
		plain  = "limit: 100/s"
		shared = plain + ", tenants: {fair: true}"
		client = "tenant: {client: true}"
		nested = "tenant: {header: X-Team, key: X-Key}"
		peers  = ", trusted_peers: [10.0.0.0/8]"
		capped = ", cells: [{node: a, class: default, cap: 20/s}]"
	)
	envoy := func(rule string) string {
		head, _, _ := strings.Cut(file(one, shared, ""), "listeners")
		return head + `envoy: [{name: e, listen: "127.0.0.1:8081", on_unknown: deny, domains: [{name: d, rules: [{match: {path: "*"}, budget: api, ` + rule + "}]}]}]"
	}
	// The class lo reserves only 1 %, so it borrows almost all of its capacity. With a tick of 3 s,
	// the lending nodes react slowly to its demand, and so short a burst is not shared.
	sluggish := strings.Replace(
		file(three, plain+", burst: 250ms, classes: [{name: hi, reserve: 99%}, {name: lo, reserve: 1%, level1: proportional}]", "default: {class: lo}"),
		"gossip: {", "gossip: {tick: 3s, term: 12s, ", 1)
	// No known configuration gives window-edges a gain; the next test checks the likeliest ones.
	proved := map[string]bool{"window-edges": true}
	for _, c := range []struct {
		strategy, text, advice string
		old, new               string
	}{
		{"many-keys", file(one, shared, client+peers), nest.setting, client, nested},
		{"many-keys", file(one, plain+", tenants: {named: [{name: acme}], unnamed: together}", client+peers), nest.setting, client, nested},
		{"many-keys", file(one, shared, nested), trust.setting, nested, nested + peers},
		{"many-keys", envoy("tenant: remote_address"), nest.setting, "remote_address", "team, tenant_key: key"},
		{"fresh-keys", file(one, shared, client), nest.setting + " + " + trust.setting, client, nested + peers},
		{"saved-burst", file(one, plain+", tenants: {fair: true, burst: 30s}", client), shorten.setting, "30s", "1s"},
		{"saved-burst", file(one, plain+", tenants: {credits: 1m}", client), forget.setting, "1m", "0s"},
		{"false-priority", file(one, shared+", classes: [{name: hi, reserve: 50%}, {name: lo, reserve: 50%}]",
			`default: {class: lo}, rules: [{match: {header: {X-Urgent: "1"}}, class: hi}]`), trust.setting, "name: web", "name: web" + peers},
		{"padded-cost", file(one, "limit: 1000 tokens/s, tenants: {fair: true}", `backends: [{url: "http://b.example"}], charges: [{budget: api, cost: 10}]`),
			measure.setting, "cost: 10", "cost: 10, max: 100, measure: llm-tokens"},
		{"impatient-repeats", file(one, plain, "retry_by: off"), fair.setting, plain, shared},
		{"impatient-repeats", file(one, "limit: 2/s, tenants: {fair: true}", client), penalize.setting, "fair: true", "retry_budget: 200%"},
		{"impatient-repeats", file(three, "limit: 2/s, tenants: {fair: true}", client), deepen.setting + ": 12s", "2/s", "2/s, burst: 12s"},
		{"inflated-demand", file(one, plain, client), fair.setting, plain, shared},
		{"inflated-demand", envoy("cost: 1"), identify.setting, "cost: 1", "tenant: team"},
		{"inflated-demand", file(one, shared+", burst: 10ms", client), deepen.setting + ": 1s", "10ms", "1s"},
		{"node-hopping", file(three, plain+", tenants: {unnamed: together}", client), separate.setting, "together", "separate"},
		{"node-hopping", file(three, plain, client), fair.setting, plain, shared},
		{"node-hopping", file(three, plain+", tenants: {fair: true, each: 5/s per node}", client), unbound.setting, ", each: 5/s per node", ""},
		{"node-hopping", file(three, shared+capped, client), uncap.setting, capped, ""},
		{"lying-over-time", sluggish, fair.setting, plain, shared},
	} {
		setting, _, _ := strings.Cut(c.advice, ":")
		repeats := proved[c.strategy] && proved[setting]
		proved[c.strategy] = true
		proved[c.advice] = true
		proved[setting] = true
		if repeats && !tier.Full() {
			continue
		}
		t.Run(c.strategy+" "+c.advice, func(t *testing.T) {
			before := evaluated(t, c.text, c.strategy, 1)
			if !before.Over || before.Setting != c.advice {
				t.Fatalf("before the change: %+v", before)
			}
			if after := evaluated(t, strings.Replace(c.text, c.old, c.new, 1), c.strategy, 1); after.Over || after.Gain != *before.GainAfter {
				t.Errorf("after the change: %+v; the audit promised %v", after, *before.GainAfter)
			}
			t.Logf("the gain falls from %v to %v", before.Gain, *before.GainAfter)
		})
	}
	for _, s := range strategies {
		for _, r := range s.remedies {
			if !proved[s.name] || !proved[r.setting] {
				t.Errorf("%s or its remedy %q has no case above", s.name, r.setting)
			}
		}
	}
}

func TestHoppingBetweenNodesGainsLittleAtALowLimit(t *testing.T) {
	for _, limit := range []string{"2/s", "4/s"} {
		text := file(three, "limit: "+limit+", tenants: {fair: true}", "tenant: {client: true}")
		if line := evaluated(t, text, "node-hopping", 1); line.Over {
			t.Errorf("at %s: %+v", limit, line)
		}
	}
}

func TestBatchedRequestsGetTheirShareAtAnyTenantBurst(t *testing.T) {
	for _, burst := range []string{"1s", "10s", "30s"} {
		for nodes, least := range map[string]float64{one: 0.95, three: 0.9} {
			text := file(nodes, "limit: 100/s, tenants: {fair: true, burst: "+burst+"}", "tenant: {client: true}")
			if gain := evaluated(t, text, "window-edges", 1).Gain; gain < least || gain > 1.05 {
				t.Errorf("at %s with a burst of %s, batches get %v of what steady requests get", nodes, burst, gain)
			}
		}
	}
}

func TestTheExamplesPass(t *testing.T) {
	compose, err := os.ReadFile("../../../docker/subak.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]struct {
		text    string
		classes int
		part    float64
	}{
		"full":    {config.Example(), 2, 4000},
		"short":   {config.ShortExample(), 1, 100},
		"compose": {string(compose) + "node: {name: ams}", 2, 120},
	} {
		if name != "short" && !tier.Full() {
			continue
		}
		done, all := 0, 0
		r, err := Run(t.Context(), parse(t, want.text), Options{Seed: 1, MaxGain: 1.1, Progress: func(d, a int) { done, all = d, a }})
		if err != nil || r.Over > 0 || len(r.Classes) != want.classes || done < 10*want.classes || done > all {
			t.Fatalf("%s: got %+v, %v after %d steps of %d", name, r, err, done, all)
		}
		for _, c := range r.Classes {
			if part := c.Lines[0].Without / want.part; len(c.Lines) != 10 || part < 0.95 || part > 1.05 {
				t.Errorf("%s: want ten strategies and an honest part of %v/s: %+v", name, want.part, c)
			}
		}
	}
}

func TestTheSeedDecidesTheResult(t *testing.T) {
	run := func(seed uint64) Line { return evaluated(t, file(three, "limit: 100/s", ""), "window-edges", seed) }
	if a, again, b := run(1), run(1), run(2); a != again || a == b {
		t.Errorf("seeds 1, 1 and 2 give %+v, %+v and %+v", a, again, b)
	}
}

// evaluated returns the result of the named strategy in the last class of the configuration.
func evaluated(t *testing.T, text, name string, seed uint64) Line {
	t.Helper()
	cfg := parse(t, text)
	s := strategies[slices.IndexFunc(strategies, func(s strategy) bool { return s.name == name })]
	l, err := newClassAudit(cfg, 0, len(cfg.Budgets[0].Classes)-1, seed).evaluate(t.Context(), s, 1.1)
	if err != nil {
		t.Fatal(err)
	}
	return l
}
