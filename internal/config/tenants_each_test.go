package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

func parseShop(budget, rest string) (*Config, error) {
	return Parse("f.yaml", fmt.Appendf(nil, "cluster: {name: c, single: true}\nnode: {name: a}\nnodes: [{name: a}]\nbudgets: [{name: api, limit: 100/s, %s}]\n%s", budget, rest))
}

func TestATenantsBurstIsAsItWasWritten(t *testing.T) {
	for fields, want := range map[string]time.Duration{
		"each: 5/min per node": time.Minute, "each: 100/min per node, burst: 1m": time.Minute, "each: 100/min per node, burst: 6s": 6 * time.Second, "each: 7/day per node": 24 * time.Hour,
	} {
		c, err := parseShop("tenants: {"+fields+"}", "")
		if err != nil {
			t.Fatal(err)
		}
		if b := &c.Budgets[0]; b.tenantBurst(b.Classes[0].Tenants) != want {
			t.Errorf("%s: %v, want %v", fields, b.tenantBurst(b.Classes[0].Tenants), want)
		}
	}
}

// Every node reads the same file, and must compute the same config epoch from it.
func TestThePeriodOfEachTravelsOutsideTheContentOfTheEpoch(t *testing.T) {
	var docs []*epoch.Document
	for _, each := range []string{"1/s", "60/min"} {
		c, err := parseShop("tenants: {each: "+each+" per node}", "")
		if err != nil {
			t.Fatal(err)
		}
		docs = append(docs, c.Document())
	}
	if a, b := epoch.FileOf(docs[0]), epoch.FileOf(docs[1]); a.Content != b.Content {
		t.Errorf("the contents differ: %x and %x", a.Content, b.Content)
	}
	if d := epoch.Diff(docs[0], docs[1]); len(d) != 1 || d[0].String() != "budget api: class default: period of each 1s -> 1m0s" {
		t.Errorf("the differences are %v", d)
	}
}

func TestARuleThatAllowsTakesNoFieldThatCharges(t *testing.T) {
	const (
		listener = "listeners: [{name: l, listen: 127.0.0.1:1, budget: api, rules: [{match: {path: /health}, allow: true%s}]}]"
		envoy    = "envoy: [{name: e, listen: 127.0.0.1:2, on_unknown: deny, domains: [{name: d, budget: api, rules: [{match: {path: /health}, allow: true%s}]}]}]"
	)
	for frontend, fields := range map[string][]string{
		listener: {"budget: api", "class: default", "cost: 2", "tenant: {client: true}", "charges: [{budget: api}]", "egress: {budget: api}"},
		envoy:    {"budget: api", "class: default", "cost: 2", "tenant: a", "tenant_key: a", "tenant_priority: a"},
	} {
		c, err := parseShop("burst: 1s", fmt.Sprintf(frontend, ""))
		if err != nil {
			t.Fatal(err)
		}
		printed, err := c.YAML()
		if _, again := Parse("printed.yaml", printed); err != nil || again != nil {
			t.Errorf("what is printed cannot be read: %v, %v", err, again)
		}
		for _, field := range fields {
			name, _, _ := strings.Cut(field, ":")
			if _, err := parseShop("burst: 1s", fmt.Sprintf(frontend, ", "+field)); err == nil || !strings.Contains(err.Error(), "rules[0]."+name+": has no effect") {
				t.Errorf("%s: %v", field, err)
			}
		}
	}
}

func TestAPlainRateForEachTenantIsAnErrorWithBothReplacements(t *testing.T) {
	_, err := parseShop("tenants: {each: 600/min}", "")
	for _, want := range []string{"write 600/min per node", "per: {tenant: true}, limit: 600/min"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
	if _, err := parseShop("tenants: {each: 10% per node}", ""); err == nil {
		t.Error("a percentage is accepted per node")
	}
}
