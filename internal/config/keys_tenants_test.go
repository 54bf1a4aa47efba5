package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestEntriesAndPlansThatDoLessThanTheySeemAreWarnedOf(t *testing.T) {
	const secret = "sk-team-0123456789abcdefghij"
	file := filepath.Join(t.TempDir(), "teams.txt")
	if err := os.WriteFile(file, []byte("search "+secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	auth := fmt.Sprintf("auth: {key_file: %q}", file)
	const team, header = "per: {tenant: true}, limit: 5/min, keys: ", "per: {header: X-Key}, limit: [100/s, 5000/month], "
	for _, c := range []struct{ listener, limit, want string }{
		{auth, team + "{search: 1/min}", ""},
		{auth, team + "{Search: 1/min}", "did you mean search?"},
		{auth, team + "{marketing: 1/min}", "write search, or add the team"},
		{auth, team + "{" + secret + ": blocked}", "to revoke this key"},
		{anyPeer + ", tenant: {header: X-Tenant}", team + "{Search: 1/min}", ""},
		{"tenant: {client: true}", team + `{"2001:db8::": 1/min}`, ""},
		{"tenant: {client: true}", team + `{"2001:DB8::5": 1/min}`, "fix: write 2001:db8::"},
		{"tenant: {client: true}", team + "{acme: 1/min}", "clients' addresses"},
		{"", header + `keys: {"Bearer ` + secret + `": blocked}`, "begins with a scheme"},
		{"", header + `keys: {"fp:26sskn4z62fpsnae": blocked}`, "like a fingerprint"},
		{"", header + "keys: {ada: 500/s}", "5000/month does not apply there; to keep that, write [500/s, 5000/month]"},
		{"", header + "keys: {ada: 9000/month}", "100/s does not apply there"},
		{anyPeer, header + "plans: {header: X-Plan, limits: {pro: [500/s, 9000/min]}}", "5000/month does not apply there"},
		{"", header + "keys: {ada: [500/min, 9000/day], bob: unlimited, eve: blocked}", ""},
	} {
		path := filepath.Join(t.TempDir(), "subak.yaml")
		err := os.WriteFile(path, fmt.Appendf(nil, `cluster: {name: c, single: true}
nodes: [{name: a}]
key_limits: [{name: l, %s}]
listeners: [{name: web, listen: "127.0.0.1:8080", backends: [{url: "http://127.0.0.1:9000"}], %s}]
`, c.limit, c.listener), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := LoadShared([]string{path}, nil, pflag.NewFlagSet("subak", pflag.ContinueOnError))
		var got string
		for w := range strings.Lines(findings(cfg, err)) {
			if strings.Contains(w, "key_limits[0].keys") || strings.Contains(w, "key_limits[0].plans.limits") {
				got += w
			}
		}
		if !strings.Contains(got, c.want) || c.want == "" && (got != "" || err != nil) || strings.Contains(got, secret) {
			t.Errorf("%s: got %q, want %q", c.limit, got, c.want)
		}
	}
}
