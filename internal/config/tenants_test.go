package config

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

func parseTenants(tenants string) (*Config, error) {
	return Parse("x", []byte(`
cluster: {name: c, single: true, data_dir: /data}
node: {name: a}
nodes: [{name: a}]
budgets: [{name: api, limit: 100/s, tenants: `+tenants+`}]
`))
}

func TestFairTenantsReachTheEpochAndPrintAsTheyLoad(t *testing.T) {
	for text, fair := range map[string]epoch.Fair{
		"{fair: true}": {},
		"{named: [{name: z}, {name: '::1', weight: 3}]}":       {Named: []epoch.NamedTenant{{Name: "::1", Weight: 3000}, {Name: "z", Weight: 1000}}},
		"{unnamed: together, retry_budget: 300%, credits: 5m}": {Together: true, RetryBudgetPPM: 3e6, Credits: 5 * time.Minute},
	} {
		c, err := parseTenants(text)
		for range 2 {
			if err != nil {
				t.Fatal(err)
			}
			if got := c.Budgets[0].EpochTenants(); !reflect.DeepEqual(got, []epoch.Tenants{{Class: DefaultClass, Keys: 100_000, Fair: &fair}}) {
				t.Errorf("%s: %+v", text, got)
			}
			printed, _ := c.YAML()
			c, err = Parse("printed", printed)
		}
	}
}

func TestErrorsOfFairTenantsNameTheirField(t *testing.T) {
	for text, want := range map[string]string{
		"{keys: 5}":                                          "write fair: true",
		"{fair: false, credits: 1m}":                         "tenants.fair: is false, but credits",
		"{retry_budget: 50%}":                                "tenants.retry_budget: 50% is not between",
		"{credits: 1s}":                                      "tenants.credits: 1s is not between",
		"{named: [{weight: 2}]}":                             "named[0].name: is missing",
		"{named: [{name: a, weight: 0}]}":                    "named[0].weight: 0 is not between",
		"{named: [{name: a}, {name: a}]}":                    "list each tenant once",
		"{named: [{name: " + strings.Repeat("x", 65) + "}]}": "longer than 64",
	} {
		if _, err := parseTenants(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
