package config

import (
	"strings"
	"testing"
)

const autoFile = `cluster: {name: c}
node: {name: any-name}
gossip: {seeds: ["peers:7946"]}
budgets: [{name: b, limit: 10/s}]
nodes: auto
`

func TestAutoIsPrintedAsItWasWritten(t *testing.T) {
	text := []byte(autoFile)
	for range 2 {
		c, err := Parse("f", text)
		if err != nil || !c.Nodes.Auto() {
			t.Fatalf("%v in:\n%s", err, text)
		}
		if text, err = c.YAML(); err != nil || !strings.Contains(string(text), "\nnodes: auto\n") {
			t.Fatalf("%v in:\n%s", err, text)
		}
	}
}

func TestBadMembershipSettingsGetOneLineOfAdvice(t *testing.T) {
	for _, tc := range []struct{ old, fresh, want string }{
		{"name: c", "name: c, state: new", "set membership.founder (--founder)"},
		{"name: c", "name: c, single: true", "every node the whole budget"},
		{"any-name", "a/b", "not allowed in a name"},
		{"any-name", "a, weight: -1", "not between 1"},
		{`"peers:7946"`, "", "gossip.seeds"},
		{"10/s", "10/s, cells: [{node: a, class: default, cap: 1/s}]", "remove the cells"},
		{"auto", "auto\nmembership: {remove_after: 5s}", "write at least 9s"},
		{"auto", "auto\nmembership: {max_nodes: 1}", "not between 2"},
		{"auto", "auto\nmembership: {joins_per_second: 17}", "not between 1 and 16"},
		{"auto", "[{name: any-name}, {name: b}]\nmembership: {max_nodes: 5}", "write nodes: auto"},
	} {
		_, err := Parse("f", []byte(strings.Replace(autoFile, tc.old, tc.fresh, 1)))
		if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: want %q, got %v", tc.fresh, tc.want, err)
		}
	}
}
