package checker

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

func TestKeyExpectationsFailWhenTheyShould(t *testing.T) {
	for name, tc := range map[string]struct {
		greedy, modest evidence.Key
		waits, decided float64
		want           []bool // verdicts: no waiting, limit kept, no unfair refusal
	}{
		"all is well":       {evidence.Key{Admitted: 202, Refused: 700}, evidence.Key{Admitted: 98}, 50, 1000, []bool{true, true, true}},
		"all is wrong":      {evidence.Key{Admitted: 203, Refused: 700}, evidence.Key{Admitted: 96, Refused: 1}, 51, 1000, []bool{false, false, false}},
		"nothing is tested": {evidence.Key{Admitted: 200}, evidence.Key{}, 0, 0, []bool{false, false}},
	} {
		j := &checker{s: scenario.Scenario{Keys: &scenario.Keys{Limit: 100, Window: time.Minute}}, r: &evidence.Run{
			Length: 2 * time.Minute, Nodes: []string{"a", "b"}, Keys: []evidence.Key{tc.greedy, tc.modest},
			Series: []evidence.Series{{Counters: map[string]float64{evidence.KeyWaits: tc.waits, evidence.KeyDecisions: tc.decided}}},
		}}
		got := append(one(keysAtHand(j, &scenario.Expectation{Least: config.Whole / 100 * 95})), keysKept(j, nil)...)
		if !slices.EqualFunc(got, tc.want, func(v report.Claim, kept bool) bool { return v.Kept == kept }) {
			t.Errorf("%s: %+v, want %v", name, got, tc.want)
		}
	}
}
