package limitapi

import (
	"context"
	"math"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/httpserver"
)

// earning returns one node of a cluster, whose class high earns one unit a second. Call it in a synctest bubble.
func earning(t *testing.T) *testNode {
	n, began := three(t)[0], time.Now()
	n.limiter.Schedule().Set(1, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Unit, Classes: []allocator.Rate{allocator.Unit}}})
	deps := n.deps
	deps.Now = func() int64 { return 1 + int64(time.Since(began)) }
	n.Handler = New(deps)
	return n
}

func TestACallThatCannotBeServedBehindTheQueueIsRefusedAtOnceByItsLimit(t *testing.T) {
	for call, want := range map[string]string{
		`{"budget":"origin","class":"high","wait":"6500ms"}`:      `"cause":"class"`,
		`{"name":"own","key":"k","limit":"3/6s","wait":"6500ms"}`: `"cause":"key-limit"`,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := earning(t)
			var ahead sync.WaitGroup
			for range 6 {
				ahead.Go(func() { n.expect("limit", call, `"allowed":true`) })
				time.Sleep(60 * time.Millisecond)
			}
			began := time.Now()
			got := n.expect("limit", call, want)
			if time.Since(began) > time.Second/4 || got.RetryMs < 6000 {
				t.Errorf("%s: got %s after %v", call, got.text, time.Since(began))
			}
			ahead.Wait()
		})
	}
}

func TestAWaitEndsWithItsCallerOrAtOnceIfItCannotHelp(t *testing.T) {
	for cost, want := range map[string]struct {
		status int
		took   time.Duration
	}{"1": {httpserver.StatusClientLeft, time.Second / 2}, "2": {http.StatusOK, 0}} {
		synctest.Test(t, func(t *testing.T) {
			n, began := earning(t), time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
			defer cancel()
			got := n.send(newRequest("limit", `{"budget":"origin","class":"high","wait":"5s","cost":`+cost+`}`).WithContext(ctx))
			if got.status != want.status || got.Allowed || time.Since(began) != want.took {
				t.Errorf("cost %s: got %d %s after %v", cost, got.status, got.text, time.Since(began))
			}
		})
	}
}

// Two units are there when the small call arrives, but the large one has waited for them.
func TestACallThatWaitsIsNotOvertakenByALaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, order := earning(t), make(chan string, 3)
		for _, cost := range []string{"1", "3", "2"} {
			go func() {
				n.expect("limit", `{"name":"own","key":"k","limit":"3/6s","wait":"20s","cost":`+cost+`}`, `"allowed":true`)
				order <- cost
			}()
			time.Sleep(time.Second)
		}
		if got := <-order + <-order + <-order; got != "132" {
			t.Errorf("got the costs %s", got)
		}
	})
}
