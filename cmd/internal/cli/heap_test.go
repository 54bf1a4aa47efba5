package cli

import (
	"runtime/metrics"
	"testing"
)

func TestTheHeapMayGrowWhileThereAreManyCollections(t *testing.T) {
	h := heap{percent: calmPercent}
	const little = 1 << 20
	asked := int64(busyAsked)
	seconds := func(n int, cycles, alive uint64, want int) {
		t.Helper()
		for i := range n {
			if got := h.next(asked, cycles, alive); got != want {
				t.Fatalf("second %d with %d collections and %d alive: %d percent, want %d", i, cycles, alive, got, want)
			}
		}
	}
	seconds(100, 0, little, calmPercent)
	seconds(100, busyCycles-1, little, calmPercent)
	seconds(1, busyCycles, little, busyPercent)
	seconds(calmSeconds-1, 0, little, busyPercent)
	seconds(100, 1, little, busyPercent) // rarer, because it may grow
	seconds(1, 1, 10<<20, 200)
	seconds(1, 1, 100<<20, fullPercent) // as much again is room enough
	seconds(1, busyCycles, little, busyPercent)
	seconds(100, 0, little, busyPercent)
	asked = busyAsked - 1
	seconds(calmSeconds-1, 0, little, busyPercent)
	seconds(1, 0, little, calmPercent)
	if got := h.next(busyAsked-1, 100, little); got != calmPercent {
		t.Errorf("%d percent for collections without requests, want %d", got, calmPercent)
	}
}

func TestABusyHomeOfKeysUsesAllItsRoomAndNoMore(t *testing.T) {
	for alive := uint64(4 << 20); alive <= roomBytes; alive += 1 << 19 {
		h := heap{percent: calmPercent, home: true}
		if got := h.next(homeAsked-1, 1, alive); got != calmPercent {
			t.Errorf("%d alive and few requests: %d percent", alive, got)
		}
		if room := alive * uint64(h.next(homeAsked, 1, alive)) / 100; room > roomBytes || room+alive/2 < roomBytes {
			t.Errorf("%d alive: room for %d", alive, room)
		}
	}
}

func TestAHomeInARushHasTwiceTheRoomForAWhile(t *testing.T) {
	const alive = 4 << 20
	h := heap{percent: calmPercent, home: true}
	second := func(asked int64, cycles, want uint64) {
		t.Helper()
		if room := alive * uint64(besideTables(h.next(asked, cycles, alive), alive, alive/2, h.room())) / 100; room != want {
			t.Fatalf("%d asked: room for %d, want %d", asked, room, want)
		}
	}
	second(rushAsked-1, 1, roomBytes)
	second(rushAsked, 1, 2*roomBytes)
	for range calmSeconds - 1 {
		second(homeAsked, 0, 2*roomBytes)
	}
	second(homeAsked, 1, roomBytes)
	h.tight = true
	second(rushAsked, 1, roomBytes)
	h.home, h.tight = false, false
	second(rushAsked, 1, roomBytes)
}

func TestACalmHeapGetsNoRoomForAPeakUntilItLasts(t *testing.T) {
	h := heap{percent: calmPercent}
	for i, second := range []struct {
		alive uint64
		want  int
	}{{400, calmPercent}, {500, 48}, {400, calmPercent}, {800, peakPercent}, {800, peakPercent}, {800, peakPercent}, {800, peakPercent}, {800, calmPercent}} {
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
	}{{busyPercent, 4 * mb, mb, busyPercent}, {fullPercent, 200 * mb, 200 * mb, fullPercent}, {fullPercent, 200 * mb, 10 * mb, 19}} {
		if got := besideTables(tc.percent, tc.alive, tc.scanned, roomBytes); got != tc.want {
			t.Errorf("%+v: %d percent", tc, got)
		}
	}
}

func TestTheRuntimeKnowsTheNamesThatAreRead(t *testing.T) {
	now := samples()
	metrics.Read(now)
	for _, s := range now {
		if s.Value.Kind() != metrics.KindUint64 {
			t.Errorf("%s: kind %v", s.Name, s.Value.Kind())
		}
	}
}
