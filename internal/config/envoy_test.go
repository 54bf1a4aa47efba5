package config

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/envoy"
)

const envoyHead = `cluster: {name: edge}
node: {name: ams}
gossip: {seeds: ["a:1"]}
nodes: [{name: ams}, {name: fra}]
budgets:
  - {name: api, limit: 500/s}
  - {name: origin, limit: 10/s, classes: [{name: hi, reserve: 40%}, {name: lo, reserve: 60%}]}
envoy:
  - name: envoys
    listen: 127.0.0.1:1
    default: {budget: api}
`

func TestEnvoyRulesNeedNoClassForABudgetThatHasOne(t *testing.T) {
	c, err := Parse("f.yaml", []byte(envoyHead+`    domains:
      - {name: plain, budget: api}
      - {name: ruled, budget: api, rules: [{match: {path: /a}, cost: 2}]}
      - {name: mixed, budget: origin, class: lo, rules: [{match: {path: /a}, budget: api}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	service := c.Envoy[0].Service()
	m, err := envoy.NewMatcher(service)
	if err != nil {
		t.Fatal(err)
	}
	for _, domain := range []string{"plain", "ruled", "mixed", "unlisted"} {
		to, known := m.Find(domain, []envoy.Pair{{Key: "path", Value: "/a"}})
		if to.Budget != "api" || to.Class != DefaultClass || known != (domain != "unlisted") {
			t.Errorf("domain %s charges %+v, known %v", domain, to, known)
		}
	}
}

func TestAQuotaThatTheNodeWouldRefuseFailsTheCheck(t *testing.T) {
	_, err := Parse("f.yaml", []byte(envoyHead+"    quota: {enabled: true, ttl: 3s}\n"))
	if err == nil || !strings.Contains(err.Error(), "gossip.term to 6s") {
		t.Errorf("a ttl as long as the term: %v", err)
	}
}
