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

// Parameters of GOGC tuning.
//
// A node has about 1 MB of live heap and allocates a few kilobytes of garbage per request, mostly
// in net/http. With the default GOGC, Go would collect whenever the heap reaches 4 MB: fifty times
// a second under load, using a twelfth of the CPU time. Allowing garbageAllowance bytes of garbage
// between collections reduces that to about a hundredth.
//
// An idle node collects only every few seconds, so it gets a GOGC below the default to save memory;
// a still lower value would cost more CPU time than it is worth. A node with a large live heap
// (many tenants) gets the default.
const (
	idleGOGC         = 85
	minIdleGOGC      = 15  // minimum GOGC while the node is idle
	defaultGOGC      = 100 // GOGC under load with a large live heap
	maxBusyGOGC      = 800 // maximum GOGC, except for a key owner during a surge
	garbageAllowance = 32 << 20

	busyCycles       = 3    // a node is busy at this many collections per second or more
	busyUnits        = 1000 // a busy node also sees this many cost units per second, unlike one that is starting
	ownerBusyUnits   = 100  // replaces busyUnits for a key owner, which is busy at one collection per second
	ownerSurgeUnits  = 2000 // units per second from which a key owner's garbage allowance doubles
	idleAfterSeconds = 10   // seconds without load or collections after which a node is idle
	peakSeconds      = 5    // a rise in live bytes is treated as a transient peak for this many seconds
)

// gcTuner chooses GOGC once a second, from the node's load and the size of its live heap.
type gcTuner struct {
	percent     int // GOGC for the current load, before adjustments for peaks and tables
	idleSeconds int // consecutive seconds with no collection and little load
	// ownsKeys is set if this node counts keys for the cluster. Requests at other nodes wait for a
	// key's owner, so the owner's collections add latency everywhere. An owner therefore counts as
	// busy at a lower load, and then uses its entire garbage allowance.
	ownsKeys     bool
	surgeSeconds int // remaining seconds for which the garbage allowance stays doubled
	// shedsByMemory is set if a listener sheds load by memory use. Garbage counts as used memory,
	// so a surge must not raise the garbage allowance.
	shedsByMemory bool

	recentLive []uint64 // live heap bytes in each of the last peakSeconds seconds
}

// next returns GOGC for the next second, given the cost units requested and the collections run in
// the last second, and the live heap bytes. Under load the result is rounded to coarse steps, so
// that it does not change after every collection.
func (h *gcTuner) next(requested int64, cycles, live uint64) int {
	loaded, often := requested >= busyUnits, cycles >= busyCycles
	if h.ownsKeys {
		loaded, often = requested >= ownerBusyUnits, cycles > 0
	}
	if h.idleSeconds++; cycles > 0 || loaded { // stay busy between bursts: memory returned to the OS is slow to get back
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
		// Go's minimum heap target is 4 MB times GOGC/100, so treat a smaller live heap as 4 MB.
		h.percent = max(h.percent, int(h.maxGarbage()*100/max(live, 4<<20)/step*step))
	}
	return h.percent
}

// maxGarbage returns how many bytes of garbage may accumulate between collections. The amount
// doubles during a surge, when a key owner would otherwise collect so often that one request in a
// hundred is delayed.
func (h *gcTuner) maxGarbage() uint64 {
	if h.surgeSeconds > 0 {
		return 2 * garbageAllowance
	}
	return garbageAllowance
}

// gogcIgnoringPeak returns the GOGC that gives the current live heap the same heap target as the
// usual live heap would have. A collection during a metrics scrape finds all of the scrape's data
// live, and would otherwise raise the target.
func gogcIgnoringPeak(live, usual uint64) int {
	if usual == 0 { // before the first collection
		return idleGOGC
	}
	return max(int(usual*(100+idleGOGC)/live)-100, minIdleGOGC)
}

// gogcIgnoringTables lowers percent so that large pointer-free tables, such as the counters of
// millions of keys, add only about allowance bytes to the heap target. The collector does not scan
// such tables, so they do not make collections more expensive, but GOGC=100 would double the memory
// that they need.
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
