package checker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

func TestWholePagesAreComparedWithACentralLimiter(t *testing.T) {
	for _, c := range []struct {
		name   string
		sizes  []int // of pages that are ten seconds apart; the limiter's bucket holds 50 requests
		broken int   // the index of the page with a refusal
		met    bool
		want   string
	}{
		{"all whole", []int{10, 10, 10}, -1, true, "3 of 3, central limiter 3"},
		{"one is broken", []int{10, 10, 10}, 1, false, "2 of 3, central limiter 3"},
		{"the central limiter breaks it too", []int{10, 60, 10}, 1, true, "2 of 3, central limiter 2"},
		{"no pages", nil, -1, false, "not tested"},
	} {
		series := make([]uint32, 30)
		s := load.StreamReport{Offered: series, Admitted: series, Refused: series}
		for i, size := range c.sizes {
			s.Pages = append(s.Pages, slices.Repeat(load.PageLoad{{At: time.Duration(i) * 10 * time.Second, Outcome: load.Admitted}}, size))
			if i == c.broken {
				s.Pages[i][0].Outcome = load.Refused
			}
		}
		j := &checker{r: &evidence.Run{
			Nodes: []string{"a"}, Limit: 50, Reserve: []int64{1_000_000}, Burst: time.Second, Bin: time.Second, Length: 30 * time.Second,
			Phases: []evidence.Phase{{Name: "visits", To: 30 * time.Second}}, Load: load.Report{Bin: time.Second, Streams: []load.StreamReport{s}},
		}}
		if got := pagesWhole(j, &scenario.Expectation{Phase: "visits", Least: config.Whole}); got.Kept != c.met || !strings.Contains(got.Measured, c.want) {
			t.Errorf("%s: got %+v, want %t and %q", c.name, got, c.met, c.want)
		}
	}
}
