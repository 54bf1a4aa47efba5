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
// between collections reduces the collector's part of the CPU time to about a hundredth.
//
// An idle node collects only every few seconds, so it gets idleGOGC, which is below the default, to
// save memory. A value below idleGOGC would cost more CPU time than the memory is worth. A node
// with a large live heap (many tenants) gets the default. The garbage of an idle node grows with the
// number of its peers, so a large cluster gets more, and its nodes collect no more often.
const (
	idleGOGC         = 60
	idleGOGCPerNode  = 2 // replaces idleGOGC if it gives more, up to maxIdleGOGC
	maxIdleGOGC      = 400
	minIdleGOGC      = 15  // minimum GOGC while the node is idle
	defaultGOGC      = 100 // GOGC under load with a large live heap
	maxBusyGOGC      = 800 // maximum GOGC under load
	garbageAllowance = 32 << 20

	busyCycles       = 3    // minimum garbage collections per second of a busy node
	busyUnits        = 1000 // minimum request cost per second of a busy node; a starting node collects often, but has no load
	ownerBusyUnits   = 100  // replaces busyUnits at a node that owns key counters, where one collection per second counts as busy
	idleAfterSeconds = 10   // seconds without load or collections after which a node is idle
	peakSeconds      = 5    // a rise in live bytes is treated as a transient peak for this many seconds
)

// gcTuner chooses GOGC once a second, from the node's load and the size of its live heap.
type gcTuner struct {
	percent     int // GOGC for the current load, before gogcIgnoringPeak and gogcIgnoringTables lower it
	idleSeconds int // consecutive seconds with no collection and little load
	// ownsKeys is set if this node holds key counters for the cluster. Requests at other nodes wait
	// for the node that owns their key, so an owner's garbage collections add latency everywhere.
	// An owner therefore counts as busy at a lower load, and then collects as rarely as
	// garbageAllowance permits.
	ownsKeys bool
	nodes    int // in the cluster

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
	// Stay in busy mode between bursts, because memory that was returned to the OS is slow to get
	// back.
	h.idleSeconds++
	if cycles > 0 || loaded {
		h.idleSeconds = 0
	}
	if h.idleSeconds >= idleAfterSeconds {
		h.percent = idleGOGC
	}
	h.recentLive = append(h.recentLive[max(len(h.recentLive)-peakSeconds+1, 0):], live)
	if (!often || !loaded) && h.percent == idleGOGC {
		return gogcIgnoringPeak(h.idlePercent(), live, slices.Min(h.recentLive))
	}
	h.percent = defaultGOGC
	for h.percent < maxBusyGOGC && live*uint64(2*h.percent)/100 <= garbageAllowance {
		h.percent *= 2
	}
	if h.ownsKeys {
		const step = 50
		// Go's minimum heap target is 4 MB times GOGC/100, so treat a smaller live heap as 4 MB.
		h.percent = max(h.percent, int(garbageAllowance*100/max(live, 4<<20)/step*step))
	}
	return max(h.percent, h.idlePercent())
}

func (h *gcTuner) idlePercent() int { return min(max(idleGOGC, idleGOGCPerNode*h.nodes), maxIdleGOGC) }

// gogcIgnoringPeak lowers percent so that the heap target keeps its usual size during a brief peak
// in the live heap. live is the current size of the live heap, and usual its normal size. A peak
// occurs if a collection runs during a metrics scrape, whose temporary data is then all live.
func gogcIgnoringPeak(percent int, live, usual uint64) int {
	if usual == 0 { // before the first collection
		return percent
	}
	return max(int(usual*uint64(100+percent)/live)-100, minIdleGOGC)
}

// gogcIgnoringTables lowers the GOGC value percent so that large pointer-free tables, such as the
// counters of millions of keys, add only about garbageAllowance to the heap target. With GOGC=100,
// the heap target would include as much garbage as the tables' size. That would gain nothing: the
// collector does not scan such tables, so they do not make collections more expensive.
func gogcIgnoringTables(percent int, live, scanned uint64) int {
	const minPercent = 5
	allowance := max(garbageAllowance, scanned*uint64(percent)/100)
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
	h := gcTuner{percent: idleGOGC, nodes: n.RosterSize()}
	debug.SetGCPercent(h.idlePercent())
	now := samples()
	metrics.Read(now)
	for set, cost := h.idlePercent(), n.RequestedCost(); ; {
		last, before := now[0].Value.Uint64(), cost
		if !clock.Sleep(ctx, clock.UntilBeat(time.Second)) {
			return
		}
		metrics.Read(now)
		live := now[1].Value.Uint64()
		h.ownsKeys, h.nodes = n.CountsKeys(), n.RosterSize()
		cost = n.RequestedCost()
		percent := h.next(cost-before, now[0].Value.Uint64()-last, live)
		if percent = gogcIgnoringTables(percent, live, now[2].Value.Uint64()); percent != set {
			set = percent
			debug.SetGCPercent(set)
		}
	}
}

func samples() []metrics.Sample {
	return []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
}
