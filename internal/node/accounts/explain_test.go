package accounts

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/core/tenants"
	"github.com/subak-io/subak/internal/model/api"
)

func TestATenantsExplanationNamesWhatChangesItsPart(t *testing.T) {
	for want, x := range map[string]tenants.Tenant{
		"count 2 times their cost here, so that part gives it 15/s.": {Nodes: []tenants.NodeRates{{Used: 15, Counted: 30}}},
		"has credits of 900.":                  {Credits: 900, Boost: 1},
		"Credits make its part 60/s":           {Credits: 900, Boost: 1},
		"moves between nodes, which makes its": {Boost: -0.5},
	} {
		c := api.TenantClass{Unit: "/s", Part: 30, Tenants: []api.Tenant{{Weight: 1, Rate: 15, RefusedRate: 5}}}
		if got := strings.Join(explainTenant(&api.Tenants{}, &c, x), " "); !strings.Contains(got, want) {
			t.Errorf("%q is not in: %s", want, got)
		}
	}
}
