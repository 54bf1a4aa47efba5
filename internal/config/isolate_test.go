package config

import (
	"strings"
	"testing"
)

func TestAGatewayWarnsUnlessItSaysWhetherItIsolates(t *testing.T) {
	for field, warns := range map[string]bool{"": true, ", isolate: true": false, ", isolate: false": false} {
		c, err := Parse("f", []byte(`cluster: {name: c, single: true}
node: {name: a}
nodes: [{name: a}]
budgets: [{name: tokens, limit: 100k tokens/min}]
listeners: [{name: g, budget: tokens, listen: "127.0.0.1:8080", auth: {key_file: teams.txt`+field+`}, backends: [{url: "http://127.0.0.1:1"}], charges: [{budget: tokens, measure: llm-tokens}]}]`))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.Warnings(), "\n"); strings.Contains(got, "add isolate: true") != warns || !c.TagsObjects() {
			t.Errorf("with %q, TagsObjects is %v, and the warnings are %s", field, c.TagsObjects(), got)
		}
	}
}
