package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhatQuotasCannotDoForVisitorsIsNamed(t *testing.T) {
	const (
		file = `
cluster: {name: c, single: true}
node: {name: a}
nodes: [{name: a}]
budgets: [{name: b, limit: 100/s}]
listeners: [{name: x, listen: "127.0.0.1:1", budget: b, quota: {enabled: true}, %s}]
key_limits: [{name: site, per: {host: true}, limit: 9/s%s}]
`
		narrow = ", match: {path: /search}"
	)
	large := filepath.Join(t.TempDir(), "busy.html")
	if err := os.WriteFile(large, []byte(strings.Repeat("x", quotaPageBytesMax+1)), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ listener, limit, want string }{
		{"clearance: true, refusal_page: true", "", ""},
		{"clearance: true", narrow, ""},
		{"refusal_page: true", narrow, ""},
		{"clearance: true, tenant: {clearance: true}", "", "tenant.clearance: cannot be read"},
		{"clearance: true, rules: [{match: {path: /a}, tenant: {clearance: true}}]", "", "rules[0].tenant.clearance: cannot be read"},
		{fmt.Sprintf("refusal_page: %q", large), "", "larger than 12 KiB"},
	} {
		c, err := Parse("test", fmt.Appendf(nil, file, tc.listener, tc.limit))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(c.Warnings())
		}
		if !strings.Contains(got, tc.want) || tc.want == "" && (err != nil || strings.Contains(got, "quotas")) {
			t.Errorf("%s%s: want %q, got %s", tc.listener, tc.limit, tc.want, got)
		}
	}
}
