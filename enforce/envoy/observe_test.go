package envoy_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

func TestEachRuleCountsItsDescriptorsAndAKeyLimitItsCalls(t *testing.T) {
	w, n := newFixture(t, 100, 100), keylimittest.New(t, true, keylimittest.Limit(2))
	cfg := envoy.Config{OnUnknown: gate.UnknownAllow, Domains: []envoy.Domain{
		{Name: "mail"},
		{Name: "edge", Budget: "origin", Class: "low", Rules: []envoy.Rule{{Match: map[string]string{"path": "/pay/*"}}, {Match: map[string]string{"user": "vip"}}}},
	}}
	s := w.keyed(cfg, n)
	for range 3 {
		ask(t, s, edge(pay(), key("a"), key("b")))
	}
	ask(t, s, &request{Domain: "other", Descriptors: []*descriptor{key("c")}})
	s, err := s.Renew(cfg, w.limits)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	rules := s.Rules()
	for i, counter := range rules.Counters {
		got = append(got, fmt.Sprint(counter.Recent(1), rules.Describe(i)))
	}
	want := []string{
		"0 {domains[0] domain mail }", "3 {domains[1].rules[0] domain edge, path /pay/* low}", "0 {domains[1].rules[1] domain edge, user … low}",
		"6 {domains[1] domain edge, and no rule low}", "1 {default other domains }",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := n.Limits().Entries[0].Recent.All.Recent(1); got != 4 {
		t.Errorf("the key limit has matched %d calls, want 4", got)
	}
}

func TestRulesAreDescribedWithTheValuesThatAreNoSecrets(t *testing.T) {
	w, n := newFixture(t, 100, 100), keylimittest.New(t, true, keylimittest.Limit(2))
	public := map[string]string{":authority": "shop.example", ":method": "POST", "user": "*"}
	listed := envoy.Config{OnUnknown: gate.UnknownAllow, Domains: []envoy.Domain{{Name: "edge", Budget: "origin", Class: "low", Rules: []envoy.Rule{{Match: public}}}}}
	for want, s := range map[string]*envoy.Service{
		"domain edge, :authority shop.example, :method POST, user *": w.treed(t, listed, n, 5),
		"all descriptors": w.keyed(envoy.Config{OnUnknown: gate.UnknownAllow}, n),
		"":                w.treed(t, envoy.Config{OnUnknown: gate.UnknownAllow}, n, 5), // the descriptor tree has all rules
	} {
		got := ""
		if rules := s.Rules(); len(rules.Counters) > 0 {
			got = rules.Describe(0).Match
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
