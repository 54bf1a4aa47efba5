//go:build slow && !race

package audit

import (
	"slices"
	"testing"
)

func TestOnlyAChosenKeyOrPlanOrALargeBurstGainsAgainstAKeyLimit(t *testing.T) {
	for _, c := range []struct {
		limit, listener string
		over            []string
	}{
		{"per: {client: true}, limit: 5/min", "", nil},
		{"per: {client: true}, limit: 1000/day", "", nil},
		{"per: {header: X-Key}, limit: 20/s, plans: {header: X-Plan, limits: {pro: 100/s}}", "", []string{"many-keys", "fresh-keys", "false-priority"}},
		{"per: {header: X-Key}, limit: 20/s, window: sliding", ", trusted_hops: 1, trusted_peers: [10.0.0.0/8]", nil},
		{"per: {client: true}, limit: 10/s, burst: 150", "", []string{"saved-burst"}},
	} {
		t.Run(c.limit, func(t *testing.T) {
			t.Parallel()
			r, err := Run(t.Context(), parse(t, `
cluster: {name: x}
node: {name: a}
gossip: {seeds: ["a.example:7946"]}
nodes: [`+three+`]
key_limits: [{name: k, `+c.limit+`}]
listeners: [{name: web, listen: "0.0.0.0:8080"`+c.listener+`}]
`), Options{Seed: 1, MaxGain: 1.1})
			if err != nil {
				t.Fatal(err)
			}
			var over []string
			for _, l := range r.KeyLimits[0].Lines {
				if l.Over {
					over = append(over, l.Strategy)
				}
				if l.Over && l.Setting == "" || l.Without == 0 {
					t.Errorf("%+v", l)
				}
			}
			if !slices.Equal(over, c.over) || r.Over != len(over) {
				t.Errorf("%v gain, want %v: %+v", over, c.over, r.KeyLimits[0].Lines)
			}
		})
	}
}
