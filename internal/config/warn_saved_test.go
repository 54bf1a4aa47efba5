package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAWarningSaysWhenFullBucketsExceedAWholePeriod(t *testing.T) {
	const three = "[{name: a}, {name: b}, {name: c}]"
	for _, c := range []struct{ nodes, budget, want string }{
		{three, "limit: 100000 tokens/min, typical_cost: 2000", ""},
		{three, "limit: 100000 tokens/min, typical_cost: 5000", "3 or more nodes"},
		{three, "limit: 100000 tokens/min, typical_cost: 5000, burst: 3s", ""},
		{three, "limit: 24000 tokens/h, typical_cost: 1000", ""},
		{three, "limit: 1000 tokens/s, typical_cost: 5000", ""},
		{"auto", "limit: 100000 tokens/min, typical_cost: 2000", "7 or more nodes"},
		{"auto\nmembership: {max_nodes: 6}", "limit: 100000 tokens/min, typical_cost: 2000", ""},
	} {
		text := fmt.Sprintf("cluster: {name: x}\nnode: {name: a}\ngossip: {seeds: [\"a.example:7946\"]}\nnodes: %s\nbudgets: [{name: llm, %s}]\n", c.nodes, c.budget)
		cfg, err := Parse("test", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(cfg.Warnings(), "\n")
		if strings.Contains(got, "in a whole period") != (c.want != "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
