package limitapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const (
	nearby   = 200 * time.Microsecond
	distant  = 80 * time.Millisecond
	waitCall = `{"name": "cap", "key": "k", "wait": "30s"}`
)

// workers repeat a waiting call at three nodes.
type workers struct {
	members []*keylimittest.Member
	nodes   []*testNode
	served  [3]atomic.Int64
	running sync.WaitGroup
}

func newWorkers(t *testing.T, delay time.Duration, limit policy.Limit) *workers {
	w := &workers{members: keylimittest.Three(t, delay)}
	limit.Name = "cap"
	for _, m := range w.members {
		n := newTestNode(t, m.Counter)
		n.deps.Keys.Set(keylimit.NewLimits([]policy.Limit{limit}, keylimit.Environment{Counter: m.Counter, Wall: time.Now}))
		w.nodes = append(w.nodes, n)
	}
	t.Cleanup(w.running.Wait)
	return w
}

// start runs workers whose jobs take 200 ms.
func (w *workers) start(ctx context.Context, node, workers int, call string) {
	for range workers {
		w.running.Go(func() {
			for ctx.Err() == nil {
				got := w.nodes[node].send(newRequest("limit", call).WithContext(ctx))
				if got.Allowed {
					w.served[node].Add(1)
				}
				time.Sleep(200 * time.Millisecond)
				if got.Hold != "" {
					w.nodes[node].post("settle", fmt.Sprintf(`{"hold": %q}`, got.Hold))
				}
			}
		})
	}
}

// measure returns the calls that each node serves in the given time.
func (w *workers) measure(d time.Duration) (served [3]int) {
	for i := range served {
		w.served[i].Store(0)
	}
	time.Sleep(d)
	for i := range served {
		served[i] = int(w.served[i].Load())
	}
	return served
}

// tenASecond returns each form of a limit that lets ten jobs a second pass.
func tenASecond() map[string]policy.Limit {
	ten := policy.Allowed{Amounts: []policy.Amount{{Units: 10, Period: time.Second}}}
	per := []policy.Source{{From: policy.Header, Name: "User"}}
	classes := []policy.Class{{Name: "top", Reserve: 200_000, Matches: []policy.Match{{Path: "/top"}}}, {Name: "rest"}}
	return map[string]policy.Limit{
		"window":         {Default: ten},
		"sliding":        {Default: ten, Sliding: true},
		"bucket":         {Default: ten, Burst: 10},
		"bucket of one":  {Default: ten, Burst: 1},
		"window, per":    {Default: ten, Per: per},
		"sliding, per":   {Default: ten, Per: per, Sliding: true},
		"bucket, per":    {Default: ten, Per: per, Burst: 10},
		"strict":         {Default: ten, Strict: true},
		"strict sliding": {Default: ten, Strict: true, Sliding: true},
		"classes":        {Default: ten, Per: per, Classes: classes},
		"two amounts":    {Default: policy.Allowed{Amounts: []policy.Amount{{Units: 20, Period: time.Second}, {Units: 30, Period: 3 * time.Second}}}},
		"concurrent":     {Concurrent: 2},
	}
}

// wantOneQueue checks that 30 workers get the whole limit, and each as much as any other.
func wantOneQueue(t *testing.T, delay time.Duration, limit policy.Limit, counts [3]int) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorkers(t, delay, limit)
		for node, n := range counts {
			w.start(t.Context(), node, n, waitCall)
		}
		time.Sleep(3500 * time.Millisecond)
		served := w.measure(12 * time.Second)
		for node, n := range counts {
			if served[node] < 3*n || served[node] > 5*n+1 || served[0]+served[1]+served[2] < 110 {
				t.Fatalf("%v workers were served %v calls, want 4 for each worker", counts, served)
			}
		}
	})
}

func TestWorkersAtSeveralNodesAreServedAsByOneQueue(t *testing.T) {
	for name, limit := range tenASecond() {
		t.Run(name, func(t *testing.T) {
			wantOneQueue(t, nearby, limit, [3]int{1, 9, 20})
			wantOneQueue(t, nearby, limit, [3]int{20, 9, 1})
		})
	}
}

func TestWorkersOnSeveralContinentsAreServedAsByOneQueue(t *testing.T) {
	for _, name := range []string{"bucket", "bucket, per", "two amounts"} {
		t.Run(name, func(t *testing.T) { wantOneQueue(t, distant, tenASecond()[name], [3]int{10, 10, 10}) })
	}
}

func TestTurnsBetweenContinentsWasteLittleAndStarveNoNode(t *testing.T) {
	// Even without turns, the round trips keep these at 89, 55 and 60 %.
	lower := map[string]int{"concurrent": 75, "strict": 48, "strict sliding": 55}
	for name, limit := range tenASecond() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorkers(t, distant, limit)
				for node := range 3 {
					w.start(t.Context(), node, 10, waitCall)
				}
				time.Sleep(3500 * time.Millisecond)
				served := w.measure(30 * time.Second)
				percent, want := (served[0]+served[1]+served[2])/3, cmp.Or(lower[name], 90)
				t.Logf("%v calls were served, which is %d %% of the limit", served, percent)
				if percent < want || slices.Min(served[:]) < 8 {
					t.Errorf("want %d %%, and eight calls at each node", want)
				}
			})
		})
	}
}

func TestWorkersThatCannotUseTheirTurnBlockNoOthers(t *testing.T) {
	const alsoOnEmptyBudget = `[` + waitCall + `, {"budget": "origin", "class": "low"}]`
	for _, reason := range []string{"crash", "hang-up", "empty budget"} {
		for node := range 3 {
			synctest.Test(t, func(t *testing.T) {
				limit := tenASecond()["bucket"]
				limit.Unconserved = reason == "crash" // or the dead node's part would be missing
				w, other := newWorkers(t, nearby, limit), (node+1)%3
				ctx, hangUp := context.WithCancel(t.Context())
				defer hangUp()
				w.start(t.Context(), other, 10, waitCall)
				time.Sleep(time.Second)
				if reason == "empty budget" {
					w.start(ctx, node, 20, alsoOnEmptyBudget)
				} else {
					w.start(ctx, node, 20, waitCall)
				}
				time.Sleep(3 * time.Second)
				switch reason {
				case "crash":
					w.members[node].Kill()
				case "hang-up":
					hangUp()
				}
				if served := w.measure(3 * time.Second); served[other] < 28 {
					t.Errorf("%s at node %d: %v calls were served, want 30 at node %d", reason, node, served, other)
				}
			})
		}
	}
}

func TestABacklogAtADistantNodeLeavesNoUnitsUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorkers(t, distant, policy.Limit{Default: policy.Allowed{Amounts: []policy.Amount{{Units: 100, Period: time.Second}}}})
		for node := range 3 {
			w.start(t.Context(), node, 100, waitCall)
		}
		time.Sleep(3500 * time.Millisecond) // not at the start of a window, whose calls would race with measure
		if served := w.measure(5 * time.Second); served[0]+served[1]+served[2] < 450 || slices.Min(served[:]) < 10 {
			t.Errorf("%v calls were served, want 500 in all, and some at each node", served)
		}
	})
}
