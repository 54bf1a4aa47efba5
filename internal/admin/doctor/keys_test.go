package doctor

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestRequestsThatOnlyKeyLimitsDecideAreTraffic(t *testing.T) {
	s := &api.Status{Keys: &api.KeyCounter{Limits: []api.KeyLimitCount{{Requests: map[string]int64{"admitted": 3, "refused": 1}}}}}
	if got, none := decidedByKeyLimits(s), decidedByKeyLimits(&api.Status{}); got != 4 || none != 0 {
		t.Errorf("got %d and %d, want 4 and 0", got, none)
	}
}
