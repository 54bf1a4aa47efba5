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
// times a second under load, using a twelfth of the CPU time; with roomBytes for
// garbage it uses about a hundredth. An idle node collects only every few seconds, so
// it gets less room than the default; still less would cost more CPU time than it
// is worth. A large live heap (many tenants) gets the default.
const (
	calmPercent = 85
	peakPercent = 15  // the minimum while calm
	fullPercent = 100 // under load, with a large live heap
	busyPercent = 800 // the maximum, but for a home in a rush
	roomBytes   = 32 << 20

	busyCycles  = 3    // a node is busy from this many collections per second
	busyAsked   = 1000 // and this many units requested, which rules out start-up
	homeAsked   = 100  // the same for a home of keys, for which one collection is enough
	rushAsked   = 2000 // from here on a home has twice the room
	calmSeconds = 10   // quiet seconds until it is calm again
	peakSeconds = 5    // live bytes count as a peak until they have lasted so long
)

// heap chooses GOGC once a second.
type heap struct {
	percent int // by the load
	quiet   int // seconds in a row with no collection and few units requested
	// Requests at other nodes wait for the home of their key, so its collections hold up the whole
	// cluster. It is busy sooner, and then uses all of its room.
	home bool
	rush int // seconds for which a home keeps the room of its last rush
	// tight means that a listener sheds by memory. Garbage counts for that, so no rush gets more room.
	tight bool

	lately []uint64 // the live bytes in the last peakSeconds
}

// next returns GOGC for the next second, given the units requested and the collections
// in the last one, and the live bytes. Under load it has few values, so that it does not
// change with every collection.
func (h *heap) next(asked int64, cycles, alive uint64) int {
	loaded, often := asked >= busyAsked, cycles >= busyCycles
	if h.home {
		loaded, often = asked >= homeAsked, cycles > 0
	}
	if h.quiet++; cycles > 0 || loaded { // memory that is given back between bursts is slow to get again
		h.quiet = 0
	}
	if h.quiet >= calmSeconds {
		h.percent = calmPercent
	}
	if h.rush = max(h.rush-1, 0); h.home && !h.tight && asked >= rushAsked {
		h.rush = calmSeconds
	}
	h.lately = append(h.lately[max(len(h.lately)-peakSeconds+1, 0):], alive)
	if (!often || !loaded) && h.percent == calmPercent {
		return belowPeak(alive, slices.Min(h.lately))
	}
	h.percent = fullPercent
	for h.percent < busyPercent && alive*uint64(2*h.percent)/100 <= roomBytes {
		h.percent *= 2
	}
	if h.home {
		const step = 50
		// Go lets any heap grow to 4 MB times the percentage, so a smaller one counts as that.
		h.percent = max(h.percent, int(h.room()*100/max(alive, 4<<20)/step*step))
	}
	return h.percent
}

// room returns the most bytes for garbage. In a rush, a home would otherwise collect so often that
// one request in a hundred waits for it.
func (h *heap) room() uint64 {
	if h.rush > 0 {
		return 2 * roomBytes
	}
	return roomBytes
}

// belowPeak returns the percentage at which the heap grows only as far as its usual live bytes
// would let it. A collection during a scrape finds the whole scrape alive, and would add room for it.
func belowPeak(alive, usual uint64) int {
	if usual == 0 { // before the first collection
		return calmPercent
	}
	return max(int(usual*(100+calmPercent)/alive)-100, peakPercent)
}

// besideTables lowers a percentage until live bytes without pointers, such as the counts of
// millions of keys, get no more than room. A collection does not read them, so it costs
// no more for them, and their size would otherwise double.
func besideTables(percent int, alive, scanned, room uint64) int {
	const least = 5
	room = max(room, scanned*uint64(percent)/100)
	for percent > least && alive*uint64(percent)/100 > room+roomBytes/2 {
		percent = percent * 2 / 3
	}
	return percent
}

// tuneGC adjusts the garbage collector until ctx ends, unless the user has set GOGC.
func tuneGC(ctx context.Context, goGC string, n *node.Node) {
	if goGC != "" {
		return
	}
	debug.SetGCPercent(calmPercent)
	h := heap{percent: calmPercent}
	now := samples()
	metrics.Read(now)
	for set := calmPercent; ; {
		last, before := now[0].Value.Uint64(), n.RequestedCost()
		select {
		case <-ctx.Done():
			return
		case <-time.After(clock.UntilBeat(time.Second)):
		}
		metrics.Read(now)
		alive := now[1].Value.Uint64()
		h.home, h.tight = n.CountsKeys(), n.ShedsByMemory()
		percent := h.next(n.RequestedCost()-before, now[0].Value.Uint64()-last, alive)
		if percent = besideTables(percent, alive, now[2].Value.Uint64(), h.room()); percent != set {
			set = percent
			debug.SetGCPercent(set)
		}
	}
}

func samples() []metrics.Sample {
	return []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
}
