package demo

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/report"
)

func TestTheGatewayJSONKeepsAllReleasedKeys(t *testing.T) {
	workload := func(used int64) Comparison {
		r := GatewayResult{Seconds: 60, Teams: map[string]Team{"batch": {Calls: 1, Tokens: used, Refusals: 2, WaitSeconds: 3}}}
		return Comparison{With: r, Without: r}
	}
	var out bytes.Buffer
	r := TokensResult{Real: workload(50_000), Simulated: workload(99_000), Claims: []report.Claim{report.AtMost("of the tour", 0, 0)}}
	var got map[string]any
	if err := r.conclude(&Options{Out: &out, JSON: true, Seed: 7}); err != nil || json.Unmarshal(out.Bytes(), &got) != nil {
		t.Fatalf("%v: %s", err, &out)
	}
	want := map[string]string{"seed": "7", "ok": "false"}
	for name, used := range map[string]int{"real": 50_000, "simulated": 99_000} {
		want[name] = fmt.Sprintf("map[with_greedy:%[1]s without_greedy:%[1]s]",
			fmt.Sprintf("map[provider_refusals:0 seconds:60 teams:map[batch:map[calls:1 refusals:2 tokens:%d wait_seconds:3]]]", used))
	}
	for field, value := range want {
		if fmt.Sprint(got[field]) != value {
			t.Errorf("%s is %v, want %s", field, got[field], value)
		}
	}
	const claims = "[map[Bound:at most 0 Claim:real: calls that the provider refused Kept:true Measured:0.000] " +
		"map[Bound:at least 97 Claim:real: tokens used, % of the limit Kept:false Measured:50.000] " +
		"map[Bound:at most 0.1 Claim:real: wait that the greedy team adds to a small team's call, s Kept:true Measured:0.000] " +
		"map[Bound:at most 0 Claim:simulated: calls that the provider refused "
	if text := fmt.Sprint(got["claims"]); !strings.HasPrefix(text, claims) || !strings.Contains(text, "of the tour") {
		t.Errorf("the released claims do not keep their places: %s", text)
	}
}
