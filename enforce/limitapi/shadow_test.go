package limitapi

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestShadowModeCountsWhatACallsWaitWouldAdmit(t *testing.T) {
	for wait, want := range map[string]int64{``: 4, `,"wait":"0s"`: 0, `,"wait":"1500ms"`: 13} {
		synctest.Test(t, func(t *testing.T) {
			const rate = 9 * allocator.Unit
			began := time.Now()
			n := &testNode{t: t, limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Shadow: true}, 0)}
			n.limiter.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate, 0}}})
			n.limiter.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 100})
			n.Handler = New(Deps{Node: n, Now: func() int64 { return int64(time.Since(began)) }, Keys: &keylimit.Service{}, Queue: &queue.Queue{}})
			for range 20 {
				if r := n.post("limit", `{"budget":"origin","class":"high"`+wait+`}`); !r.Allowed || time.Since(began) > 0 {
					t.Errorf("got %s after %v", r.text, time.Since(began))
				}
			}
			time.Sleep(2 * time.Second)
			counts := make([]enforce.Counts, 2)
			n.limiter.Counts(counts)
			if got := counts[0]; got.Admitted != want || got.Refused != 20-want {
				t.Errorf("with %q: %+v, want %d of 20 admitted", wait, got, want)
			}
		})
	}
}
