package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/engine"
)

// idleCluster returns nodes with 100/s and full buckets. Each admission must fit into one central bucket.
func idleCluster(t *testing.T, nodes int, far bool) *engine.World {
	t.Helper()
	c := testCase{seed: 1, weights: equal(nodes), far: far, limit: 100, reserves: []int{100}, largeCosts: 100}
	w, err := c.newWorld()
	if err != nil {
		t.Fatal(err)
	}
	w.Start()
	w.Run(startup)
	t.Cleanup(func() {
		w.CheckAdmissions()
		if w.Err() != nil {
			t.Error(w.Err())
		}
	})
	return w
}

func TestWorkersWithLargeCostsAreServedInTurn(t *testing.T) {
	t.Parallel()
	for _, nodes := range tier.Pick([]int{3}, []int{3, 7}, []int{2, 3, 7}) {
		for _, cost := range []int64{20, 50, 70, 90, 100} {
			for _, far := range []bool{false, true} {
				t.Run(fmt.Sprintf("%d nodes, cost %d, far %v", nodes, cost, far), func(t *testing.T) {
					w, served := idleCluster(t, nodes, far), make([]int, nodes)
					for i, h := range w.Hosts {
						var work func()
						work = func() {
							h.Serve(engine.Request{Cost: cost, Wait: time.Minute, Explicit: true}, func(ok bool, wait time.Duration) {
								if !ok {
									t.Fatalf("node %d refused a call after %s", i, wait)
								}
								served[i]++
								w.At(w.Now+int64(time.Millisecond), engine.Custom, work)
							})
						}
						work()
					}
					w.Run(20 * time.Second)
					// Above half of the bucket, too little of it is left for tokens in transit.
					used, want := w.Budgets[0].Admitted[0]/20, int64(85)
					if cost > 50 {
						want = 45
					}
					t.Logf("%d %% of the limit, in %v calls", used, served)
					if used < want || slices.Max(served) > slices.Min(served)*5/4+1 {
						t.Errorf("want at least %d %%, evenly", want)
					}
				})
			}
		}
	}
}

func TestOnlyACostAboveTheWholeBucketIsRefused(t *testing.T) {
	t.Parallel()
	w := idleCluster(t, 3, false)
	for _, cost := range []int64{50, 100, 101, 50} {
		var served bool
		took := time.Hour
		w.Hosts[1].Serve(engine.Request{Cost: cost, Wait: 10 * time.Second, Explicit: true}, func(ok bool, wait time.Duration) { served, took = ok, wait })
		w.Run(3 * time.Second)
		if served != (cost <= 100) || !served && took > 0 {
			t.Errorf("cost %d: served %v after %s", cost, served, took)
		}
	}
}

func TestACostThatNeedsADeadNodesBucketHoldsUpNoOtherNode(t *testing.T) {
	t.Parallel()
	w := idleCluster(t, 3, false)
	w.Hosts[2].Kill()
	w.Run(startup)
	w.Hosts[0].Serve(engine.Request{Cost: 90, Wait: time.Minute, Explicit: true}, func(bool, time.Duration) {})
	w.Run(time.Second)
	for range 5 {
		w.Hosts[1].Serve(engine.Request{Cost: 40, Wait: time.Minute, Explicit: true}, func(bool, time.Duration) {})
	}
	w.Run(8 * time.Second)
	if got := w.Budgets[0].Admitted[0]; got != 200 {
		t.Errorf("%d units are served, want 200", got)
	}
}

func TestALongerDeadlineServesABurstNoWorse(t *testing.T) {
	t.Parallel()
	for _, cost := range []int64{1, 10, 50} {
		var before int64
		for _, r := range []engine.Request{
			{NoWait: true}, {}, {Wait: time.Second, Explicit: true}, {Wait: 2 * time.Second, Explicit: true}, {Wait: 5 * time.Second, Explicit: true},
		} {
			w := idleCluster(t, 3, true)
			r.Cost = cost
			for range 500 / cost {
				w.Hosts[0].Serve(r, func(bool, time.Duration) {})
			}
			w.Run(r.Wait + tail)
			served := w.Budgets[0].Admitted[0]
			if served < before {
				t.Errorf("%+v: %d units are served, but %d with a shorter wait", r, served, before)
			}
			before = served
		}
		if before != 500 {
			t.Errorf("cost %d: %d units are served in five seconds, want all 500", cost, before)
		}
	}
}

// The buckets hold two or three requests, and the flood's node keeps asking its peers for tokens.
func TestAFloodThatWaitsLeavesAnotherClassItsReserve(t *testing.T) {
	t.Parallel()
	c := testCase{
		seed: 67, weights: []int{3, 5, 3, 2, 1}, far: true, limit: 10, reserves: []int{30, 10, 60}, deadline: 2 * time.Second,
		flows: []flow{{shape: costs, class: 2, size: 0.49, nodes: []int{3, 2, 4, 0, 1}}, {shape: workers, size: 2.94, nodes: []int{3}, workers: 1}},
	}
	atMost(t, "points of service lost", mustScore(t, time.Second, c).mean(lostWithin), 10) // 45 if grants may spend the lender's half
}

func TestASmallTenantOfASlowLimitIsNotHeldBackForLongerThanItCanWait(t *testing.T) {
	t.Parallel()
	c := testCase{
		seed: 200011, weights: []int{2, 3, 5}, far: true, fair: true, limit: 5, period: time.Minute, reserves: []int{60, 40},
		flows: []flow{{shape: steady, class: 1, size: 0.18, nodes: []int{1, 2, 0}}, {shape: steady, size: 0.72, nodes: []int{1, 2}}, {shape: pages, size: 0.13, nodes: []int{2}}},
	}
	atMost(t, "points of service lost", mustScore(t, time.Second, c).mean(lostWithin), 3)
}

func TestASliceOfEachFamilyLosesLittle(t *testing.T) {
	t.Parallel()
	for _, f := range families() {
		if f.name == "per-hour" || f.name == "50-nodes" { // a case takes seconds
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			s := mustScore(t, time.Second, f.generate(1, tier.Pick[uint64](2, 8, 20))...)
			atMost(t, "points of service lost, mean", s.mean(lostWithin), 3)
			if f.name == "per-minute" {
				atMost(t, "percent of waits in vain", s.failedPercent(), 5)
			}
		})
	}
}
