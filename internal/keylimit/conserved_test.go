package keylimit

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestALimitOnClearedVisitorsDoesNotIdleTheOtherBuckets(t *testing.T) {
	cleared, uncleared := policy.Match{Cleared: new(true)}, policy.Match{Cleared: new(false)}
	for _, c := range []struct {
		matches []policy.Match
		want    time.Duration
	}{
		{nil, 10 * time.Second},
		{[]policy.Match{cleared}, time.Second},
		{[]policy.Match{uncleared}, 10 * time.Second},
		{[]policy.Match{cleared, {Path: "/login"}}, 10 * time.Second},
	} {
		l := policy.Limit{Name: "visitor", Burst: 100, Default: policy.Allowed{Amounts: []policy.Amount{{Units: 10, Period: time.Second}}}}
		l.SetMatches(c.matches)
		if got := LongestFill([]policy.Limit{l}); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.matches, got, c.want)
		}
	}
}
