package cli

import (
	"runtime/metrics"
	"testing"
)

func TestTheHeapMayGrowWhileThereAreManyCollections(t *testing.T) {
	h := gcTuner{percent: idleGOGC}
	const little = 1 << 20
	asked := int64(busyUnits)
	seconds := func(n int, cycles, alive uint64, want int) {
		t.Helper()
		for i := range n {
			if got := h.next(asked, cycles, alive); got != want {
				t.Fatalf("second %d with %d collections and %d alive: %d percent, want %d", i, cycles, alive, got, want)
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
	asked = busyUnits - 1
	seconds(idleAfterSeconds-1, 0, little, maxBusyGOGC)
	seconds(1, 0, little, idleGOGC)
	if got := h.next(busyUnits-1, 100, little); got != idleGOGC {
		t.Errorf("%d percent for collections without requests, want %d", got, idleGOGC)
	}
}

func TestABusyKeyOwnerUsesExactlyItsGarbageAllowance(t *testing.T) {
	for alive := uint64(4 << 20); alive <= garbageAllowance; alive += 1 << 19 {
		h := gcTuner{percent: idleGOGC, ownsKeys: true}
		if got := h.next(ownerBusyUnits-1, 1, alive); got != idleGOGC {
			t.Errorf("%d alive and few requests: %d percent", alive, got)
		}
		if room := alive * uint64(h.next(ownerBusyUnits, 1, alive)) / 100; room > garbageAllowance || room+alive/2 < garbageAllowance {
			t.Errorf("%d alive: room for %d", alive, room)
		}
	}
}

func TestASurgeDoublesAKeyOwnersGarbageAllowanceForAWhile(t *testing.T) {
	const alive = 4 << 20
	h := gcTuner{percent: idleGOGC, ownsKeys: true}
	second := func(asked int64, cycles, want uint64) {
		t.Helper()
		if room := alive * uint64(gogcIgnoringTables(h.next(asked, cycles, alive), alive, alive/2, h.maxGarbage())) / 100; room != want {
			t.Fatalf("%d asked: room for %d, want %d", asked, room, want)
		}
	}
	second(ownerSurgeUnits-1, 1, garbageAllowance)
	second(ownerSurgeUnits, 1, 2*garbageAllowance)
	for range idleAfterSeconds - 1 {
		second(ownerBusyUnits, 0, 2*garbageAllowance)
	}
	second(ownerBusyUnits, 1, garbageAllowance)
	h.shedsByMemory = true
	second(ownerSurgeUnits, 1, garbageAllowance)
	h.ownsKeys, h.shedsByMemory = false, false
	second(ownerSurgeUnits, 1, garbageAllowance)
}

func TestAnIdleHeapDoesNotGrowForABriefPeak(t *testing.T) {
	h := gcTuner{percent: idleGOGC}
	for i, second := range []struct {
		alive uint64
		want  int
	}{{400, idleGOGC}, {500, 48}, {400, idleGOGC}, {800, minIdleGOGC}, {800, minIdleGOGC}, {800, minIdleGOGC}, {800, minIdleGOGC}, {800, idleGOGC}} {
		if got := h.next(0, 1, second.alive); got != second.want {
			t.Errorf("second %d with %d alive: %d percent, want %d", i, second.alive, got, second.want)
		}
	}
}

func TestATableWithoutPointersDoesNotDoubleTheHeap(t *testing.T) {
	const mb = 1 << 20
	for _, tc := range []struct {
		percent        int
		alive, scanned uint64
		want           int
	}{{maxBusyGOGC, 4 * mb, mb, maxBusyGOGC}, {defaultGOGC, 200 * mb, 200 * mb, defaultGOGC}, {defaultGOGC, 200 * mb, 10 * mb, 19}} {
		if got := gogcIgnoringTables(tc.percent, tc.alive, tc.scanned, garbageAllowance); got != tc.want {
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
