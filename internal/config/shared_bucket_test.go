package config

import (
	"strings"
	"testing"
)

func TestOnlyBudgetsWithoutExplicitSizesShareABucket(t *testing.T) {
	const file = oneNode + `budgets: [{name: calls, limit: 500/min}, {name: tokens, limit: 200k tokens/min}]
listeners:
- {name: l, listen: "127.0.0.1:0", budget: calls, backends: [{url: "http://b"}], charges: [{budget: tokens, measure: llm-tokens}]}
`
	for _, c := range []struct {
		name, old, new string
		calls, tokens  bool
		cost, max      int64
	}{
		{"nothing written", "", "", true, true, typicalTokens, defaultMaxTokens},
		{"a cost", "llm-tokens", "llm-tokens, cost: 2000", false, false, 2000, defaultMaxTokens},
		{"a low max", "llm-tokens", "llm-tokens, max: 300", true, true, 300, 300},
		{"a burst", "tokens/min", "tokens/min, burst: 5s", true, false, typicalTokens, defaultMaxTokens},
		{"a limit per second", "500/min", "5/s", false, true, typicalTokens, defaultMaxTokens},
	} {
		cfg, err := Parse("subak.yaml", []byte(strings.Replace(file, c.old, c.new, 1)))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		sizes, rule := cfg.Sizes(), cfg.Listeners[0].Charges[0].Rule()
		if sizes["calls"].SharedBucket != c.calls || sizes["tokens"].SharedBucket != c.tokens || rule.Cost != c.cost || rule.Max != c.max {
			t.Errorf("%s: %+v, cost %d, max %d", c.name, sizes, rule.Cost, rule.Max)
		}
	}
}
