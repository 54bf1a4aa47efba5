//go:build slow

package serving

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier/recorded"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/service"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// The scorecard measures how much of the limit such clusters leave idle.
func TestVisitorsInTwentyTwoCitiesAreServedDuringAFlood(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit              int64
		served, waitMillis float64
	}{
		// A seed has only 45 pages, so one crowd decides both figures. The longest p95 is the callers' deadline.
		{100, 60, 1000}, // seen: from 82 %, up to 830 ms
		{1000, 99, 150}, // seen: 100 %, up to 25 ms
	} {
		for _, floods := range []string{"none", "one", "all"} {
			t.Run(fmt.Sprint(c.limit, "/", floods), func(t *testing.T) {
				t.Parallel()
				s := site{delay: engine.CityDelays(22), limit: c.limit, pages: []visitors.Page{visitors.Even(20, 500*time.Millisecond)}, floods: floods}
				got, _ := s.compare(t, seeds(3))
				atLeast(t, "percent served", got.visitors.ServedPercent(), c.served)
				atMost(t, "p95 wait, ms", 1000*got.visitors.Wait(95).Seconds(), c.waitMillis)
				atMost(t, "p99 wait of the flood, ms", 1000*got.flood.Wait(99).Seconds(), 0) // invariant: a lasting flood does not wait
			})
		}
	}
}

// The same tenants return to a quiet node, where they are then the most served.
func TestPagesOfTwoTenantsArriveWholeWhileAThirdFloods(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(5), limit: 400, pages: visitors.Typical(), floods: "one", fair: true, tenants: 2}
	lost := s.lostPoints(s.compare(t, seeds(9)))
	atMost(t, "points of whole pages lost", lost, 6) // seen: up to 1.2, and 41 without fetching
}

// A caller with a short deadline misses some of the tokens that peers could send.
func TestMostPagesThatWaitFor200msArriveWhole(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(5), limit: 200, pages: visitors.Typical(), floods: "one", wait: 200 * time.Millisecond}
	lost := s.lostPoints(s.compare(t, seeds(18)))
	atMost(t, "points of whole pages lost", lost, 20) // seen: 5.7 to 8.8, and 57 without fetching
}

func TestPagesArriveWholeWhilePacketsAreLost(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(7), limit: 200, pages: visitors.Typical(), floods: "one", lossPPM: 50_000}
	lost := s.lostPoints(s.compare(t, seeds(9)))
	atMost(t, "points of whole pages lost", lost, 15) // seen: 0.6 to 5.3, and 67 without fetching
}

// A cluster that starts during a flood has stored no tokens anywhere.
func TestPagesArriveAtAClusterThatStartedDuringAFlood(t *testing.T) {
	t.Parallel()
	s := site{delay: nearby(7), limit: 200, pages: visitors.Typical(), floods: "none"}
	got := s.run(t, seeds(6), func(trial service.Trial) (service.Result, error) {
		trial.Prepare = func(w *engine.World) { w.Hosts[3].Load[0][1] = 600_000 }
		return trial.Run()
	})
	recorded.Figures(t, "%s", &got.visitors)
	atLeast(t, "percent of the pages whole", got.visitors.WholePercent(), 70) // seen: 89 to 100, and 33 without fetching
}
