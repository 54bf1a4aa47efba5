package config

import (
	"strings"
	"testing"
)

func TestTheTenantsOfAByteBudgetAreThoseOfItsListener(t *testing.T) {
	const (
		paced  = "backends: [{url: 'http://b'}], egress: {budget: out}"
		header = ", tenant: {header: X-Tenant}, trusted_peers: [127.0.0.1/32]"
	)
	for name, c := range map[string]struct{ tenants, listener, want string }{
		"each":                  {"{each: 1MB/s per node}", paced + header, ""},
		"named":                 {"{fair: true, named: [{name: acme, limit: 1MB/s}]}", paced + header, ""},
		"fair by address":       {"{fair: true}", paced, ""},
		"each without a tenant": {"{each: 1MB/s per node}", paced, "no frontend of this node identifies the tenant"},
	} {
		cfg, err := loadListener(t, "limit: 50/s}, {name: out, limit: 10MB/s, tenants: "+c.tenants, c.listener)
		if got := findings(cfg, err); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
