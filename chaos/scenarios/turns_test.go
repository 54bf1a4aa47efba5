package scenarios

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// scarceWorld is a cluster with a limit of only a few requests per period. Its gossip tick is 1/300
// of the time between two allowed requests, which gives the default 200 ms at a limit of 1/min.
type scarceWorld struct {
	*world
	each   time.Duration
	passed []time.Duration // admission times, relative to the first request
	at     []int           // number of admissions, by node
	began  int64
}

func newScarceWorld(t *testing.T, limit int64, period time.Duration, weights ...int64) *scarceWorld {
	w := newWorld(t, 5, func() *epoch.Document {
		d := testDocument(limit, weights...)
		d.Budgets[0].Spec.Budget /= allocator.Rate(period / time.Second)
		return oneClass(d)
	})
	w.alter = func(c *core.Config) { c.File.Sizes = epoch.Sizes{"origin": {Period: period}}.Raised(c.File.Sizes) }
	each := period / time.Duration(limit)
	w.Setup.Tick = max(testTick, each/300)
	w.Setup.Term = 15 * w.Setup.Tick
	for _, h := range w.hosts {
		h.Start(true)
	}
	w.servedIn(w.Setup.Term+2*w.Setup.Tick, nil)
	return &scarceWorld{world: w, each: each, at: make([]int, len(weights)), began: w.Now}
}

// sendInTurn sends one request every gap, to the given nodes in rotation. It runs for the time in
// which the limit allows the given number of requests.
func (w *scarceWorld) sendInTurn(requests float64, gap time.Duration, nodes ...int) {
	for i := range int(requests * float64(w.each) / float64(gap)) {
		n := nodes[i%len(nodes)]
		if h := w.hosts[n]; h.Up && h.Core.Budgets()[0].Limiter.Decide(h.Reading(), 0, 1).OK {
			w.passed, w.at[n] = append(w.passed, time.Duration(w.Now-w.began)), w.at[n]+1
		}
		w.servedIn(gap, nil)
	}
}

func TestTurnsFollowTheWeightsAndPassOverADeadNode(t *testing.T) {
	t.Parallel()
	w := newScarceWorld(t, 10, time.Minute, 1, 1, 2)
	w.sendInTurn(24, 100*time.Millisecond, 0, 1, 2)
	if len(w.passed) < 24 || w.at[0] < 5 || w.at[1] < 5 || w.at[2] < 11 {
		t.Errorf("the nodes passed %v, want about 6, 6 and 12", w.at)
	}
	w.hosts[0].Kill()
	w.passed = nil
	w.sendInTurn(12, 100*time.Millisecond, 0, 1, 2)
	if len(w.passed) < 8 {
		t.Errorf("%d passed, want three quarters of 12", len(w.passed))
	}
}

func TestRuleOneFirstRequest_RestartsAndLossAddNoOther(t *testing.T) {
	t.Parallel()
	for _, loss := range []float64{0, 0.3} {
		w := newScarceWorld(t, 1, time.Minute, 1, 1, 1)
		w.loss, w.jitter = loss, 300*time.Millisecond
		w.sendInTurn(0.02, 20*time.Millisecond, 1, 2)
		// Start with the node that holds the cluster's one initial token, while gossip still shows
		// it as the holder.
		for i := range 6 {
			h := w.hosts[(i+1)%3]
			h.Kill()
			h.Start(false)
			w.sendInTurn(0.12, 20*time.Millisecond, 1, 2, 0)
		}
		if n := len(w.passed); n > 1 {
			t.Errorf(`checker "first request" objects at a peak of %d ppm: within a minute, requests passed at %v`, n*1e6, w.passed)
		} else if n == 0 && loss == 0 {
			t.Error("no request passed")
		}
	}
}

func TestANodeThatWaitsForItsTurnKeepsItsRequestAndNamesAFairWait(t *testing.T) {
	t.Parallel()
	w := newScarceWorld(t, 1, time.Minute, 1, 1, 1)
	w.servedIn(3*time.Minute, nil)
	w.sendInTurn(0.2, time.Second, 0)
	w.sendInTurn(0.1, time.Second, 1)
	if !slices.Equal(w.at, []int{1, 1, 0}) {
		t.Errorf("the nodes passed %v, want what each had saved", w.at)
	}
	h := w.hosts[1]
	if wait := (&enforce.Ticket{Limiter: h.Core.Budgets()[0].Limiter, Request: enforce.Request{Cost: 1}}).RetryAfter(h.Reading()); wait < time.Minute || wait > 2*time.Minute {
		t.Errorf("the second in the queue names a wait of %v", wait)
	}
}
