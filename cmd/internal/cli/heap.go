package cli

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/node"
)

// GOGC values. A node has about a megabyte of live heap and makes a few kilobytes of
// garbage per request, mostly in net/http. By default Go would collect at 4 MB, fifty
// times a second under load, using a twelfth of the CPU time; with garbageAllowance for
// garbage it uses about a hundredth. An idle node collects only every few seconds, so
// it gets less room than the default; still less would cost more CPU time than it
// is worth. A large live heap (many tenants) gets the default.
const (
	idleGOGC         = 85
	minIdleGOGC      = 15  // the minimum while calm
	defaultGOGC      = 100 // under load, with a large live heap
	maxBusyGOGC      = 800 // the maximum, but for a home in a rush
	garbageAllowance = 32 << 20

	busyCycles       = 3    // a node is busy from this many collections per second
	busyUnits        = 1000 // and this many units requested, which rules out start-up
	ownerBusyUnits   = 100  // the same for a home of keys, for which one collection is enough
	ownerSurgeUnits  = 2000 // from here on a home has twice the room
	idleAfterSeconds = 10   // quiet seconds until it is calm again
	peakSeconds      = 5    // live bytes count as a peak until they have lasted so long
)

// gcTuner chooses GOGC once a second.
type gcTuner struct {
	percent     int // by the load
	idleSeconds int // seconds in a row with no collection and few units requested
	// Requests at other nodes wait for the home of their key, so its collections hold up the whole
	// cluster. It is busy sooner, and then uses all of its room.
	ownsKeys     bool
	surgeSeconds int // seconds for which a home keeps the room of its last rush
	// shedsByMemory means that a listener sheds by memory. Garbage counts for that, so no rush gets more room.
	shedsByMemory bool

	recentLive []uint64 // the live bytes in the last peakSeconds
}

// next returns GOGC for the next second, given the units requested and the collections
// in the last one, and the live bytes. Under load it has few values, so that it does not
// change with every collection.
func (h *gcTuner) next(requested int64, cycles, live uint64) int {
	loaded, often := requested >= busyUnits, cycles >= busyCycles
	if h.ownsKeys {
		loaded, often = requested >= ownerBusyUnits, cycles > 0
	}
	if h.idleSeconds++; cycles > 0 || loaded { // memory that is given back between bursts is slow to get again
		h.idleSeconds = 0
	}
	if h.idleSeconds >= idleAfterSeconds {
		h.percent = idleGOGC
	}
	if h.surgeSeconds = max(h.surgeSeconds-1, 0); h.ownsKeys && !h.shedsByMemory && requested >= ownerSurgeUnits {
		h.surgeSeconds = idleAfterSeconds
	}
	h.recentLive = append(h.recentLive[max(len(h.recentLive)-peakSeconds+1, 0):], live)
	if (!often || !loaded) && h.percent == idleGOGC {
		return gogcIgnoringPeak(live, slices.Min(h.recentLive))
	}
	h.percent = defaultGOGC
	for h.percent < maxBusyGOGC && live*uint64(2*h.percent)/100 <= garbageAllowance {
		h.percent *= 2
	}
	if h.ownsKeys {
		const step = 50
		// Go lets any heap grow to 4 MB times the percentage, so a smaller one counts as that.
		h.percent = max(h.percent, int(h.maxGarbage()*100/max(live, 4<<20)/step*step))
	}
	return h.percent
}

// maxGarbage returns the most bytes for garbage. In a rush, a home would otherwise collect so often that
// one request in a hundred waits for it.
func (h *gcTuner) maxGarbage() uint64 {
	if h.surgeSeconds > 0 {
		return 2 * garbageAllowance
	}
	return garbageAllowance
}

// gogcIgnoringPeak returns the percentage at which the heap grows only as far as its usual live bytes
// would let it. A collection during a scrape finds the whole scrape alive, and would add room for it.
func gogcIgnoringPeak(live, usual uint64) int {
	if usual == 0 { // before the first collection
		return idleGOGC
	}
	return max(int(usual*(100+idleGOGC)/live)-100, minIdleGOGC)
}

// gogcIgnoringTables lowers a percentage until live bytes without pointers, such as the counts of
// millions of keys, get no more than room. A collection does not read them, so it costs
// no more for them, and their size would otherwise double.
func gogcIgnoringTables(percent int, live, scanned, allowance uint64) int {
	const minPercent = 5
	allowance = max(allowance, scanned*uint64(percent)/100)
	for percent > minPercent && live*uint64(percent)/100 > allowance+garbageAllowance/2 {
		percent = percent * 2 / 3
	}
	return percent
}

// tuneGC adjusts the garbage collector until ctx ends, unless the user has set GOGC.
func tuneGC(ctx context.Context, goGC string, n *node.Node) {
	if goGC != "" {
		return
	}
	debug.SetGCPercent(idleGOGC)
	h := gcTuner{percent: idleGOGC}
	now := samples()
	metrics.Read(now)
	for set := idleGOGC; ; {
		last, before := now[0].Value.Uint64(), n.RequestedCost()
		select {
		case <-ctx.Done():
			return
		case <-time.After(clock.UntilBeat(time.Second)):
		}
		metrics.Read(now)
		live := now[1].Value.Uint64()
		h.ownsKeys, h.shedsByMemory = n.CountsKeys(), n.ShedsByMemory()
		percent := h.next(n.RequestedCost()-before, now[0].Value.Uint64()-last, live)
		if percent = gogcIgnoringTables(percent, live, now[2].Value.Uint64(), h.maxGarbage()); percent != set {
			set = percent
			debug.SetGCPercent(set)
		}
	}
}

func samples() []metrics.Sample {
	return []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
}
