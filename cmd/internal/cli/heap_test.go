package cli

import (
	"runtime/metrics"
	"testing"
)

func TestTheHeapMayGrowWhileThereAreManyCollections(t *testing.T) {
	h := gcTuner{percent: idleGOGC}
	const little = 1 << 20
	requested := int64(busyUnits)
	seconds := func(n int, cycles, live uint64, want int) {
		t.Helper()
		for i := range n {
			if got := h.next(requested, cycles, live); got != want {
				t.Fatalf("second %d with %d collections and %d live: %d percent, want %d", i, cycles, live, got, want)
			}
		}
	}
	seconds(100, 0, little, idleGOGC)
	seconds(100, busyCycles-1, little, idleGOGC)
	seconds(1, busyCycles, little, maxBusyGOGC)
	seconds(idleAfterSeconds-1, 0, little, maxBusyGOGC)
	seconds(100, 1, little, maxBusyGOGC) // collections become rarer once the heap may grow
	seconds(1, 1, 10<<20, 200)
	seconds(1, 1, 100<<20, defaultGOGC) // with a large live heap, the default GOGC allows enough garbage
	seconds(1, busyCycles, little, maxBusyGOGC)
	seconds(100, 0, little, maxBusyGOGC)
	requested = busyUnits - 1
	seconds(idleAfterSeconds-1, 0, little, maxBusyGOGC)
	seconds(1, 0, little, idleGOGC)
	if got := h.next(busyUnits-1, 100, little); got != idleGOGC {
		t.Errorf("%d percent for collections without requests, want %d", got, idleGOGC)
	}
}

func TestABusyKeyOwnerUsesExactlyItsGarbageAllowance(t *testing.T) {
	for live := uint64(4 << 20); live <= garbageAllowance; live += 1 << 19 {
		h := gcTuner{percent: idleGOGC, ownsKeys: true}
		if got := h.next(ownerBusyUnits-1, 1, live); got != idleGOGC {
			t.Errorf("%d live and few requests: %d percent", live, got)
		}
		if garbage := live * uint64(h.next(ownerBusyUnits, 1, live)) / 100; garbage > garbageAllowance || garbage+live/2 < garbageAllowance {
			t.Errorf("%d live bytes: garbage allowance is %d", live, garbage)
		}
	}
}

func TestAnIdleHeapDoesNotGrowForABriefPeak(t *testing.T) {
	h := gcTuner{percent: idleGOGC}
	for i, second := range []struct {
		live uint64
		want int
	}{{400, idleGOGC}, {500, 28}, {400, idleGOGC}, {800, minIdleGOGC}, {800, minIdleGOGC}, {800, minIdleGOGC}, {800, minIdleGOGC}, {800, idleGOGC}} {
		if got := h.next(0, 1, second.live); got != second.want {
			t.Errorf("second %d with %d live: %d percent, want %d", i, second.live, got, second.want)
		}
	}
}

func TestATableWithoutPointersDoesNotDoubleTheHeap(t *testing.T) {
	const mb = 1 << 20
	for _, tc := range []struct {
		percent       int
		live, scanned uint64
		want          int
	}{{maxBusyGOGC, 4 * mb, mb, maxBusyGOGC}, {defaultGOGC, 200 * mb, 200 * mb, defaultGOGC}, {defaultGOGC, 200 * mb, 10 * mb, 19}} {
		if got := gogcIgnoringTables(tc.percent, tc.live, tc.scanned); got != tc.want {
			t.Errorf("%+v: %d percent", tc, got)
		}
	}
}

func TestTheRuntimeSupportsTheSampledMetrics(t *testing.T) {
	now := samples()
	metrics.Read(now)
	for _, s := range now {
		if s.Value.Kind() != metrics.KindUint64 {
			t.Errorf("%s: kind %v", s.Name, s.Value.Kind())
		}
	}
}

func TestAnIdleNodeOfALargeClusterGetsRoomForItsPeersGarbage(t *testing.T) {
	for nodes, want := range map[int]int{1: idleGOGC, 22: idleGOGC, 100: 200, 330: maxIdleGOGC} {
		h := gcTuner{percent: idleGOGC, nodes: nodes}
		if got := h.next(0, 1, 2<<20); got != want {
			t.Errorf("%d nodes: GOGC %d, want %d", nodes, got, want)
		}
	}
}
