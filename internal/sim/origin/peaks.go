package origin

import "time"

// peaks finds the maximum number of arrivals in any closed window of each length, by phase. A
// window belongs to the phase of its last arrival. Arrivals must be added in order of time. If a
// window holds more than maxWindowArrivals, the oldest are evicted and counted, and a peak may be
// too low.
type peaks struct {
	windows []time.Duration
	recent  [][]int64 // by window: the arrival times within it
	peak    [][]int   // [phase][window]
	evicted uint64
}

// maxWindowArrivals is enough for 100,000 arrivals/s over 10 s.
const maxWindowArrivals = 1 << 20

func newPeaks(windows []time.Duration) *peaks {
	return &peaks{windows: windows, recent: make([][]int64, len(windows))}
}

// add counts an arrival at time at (in ns) in the given phase.
func (p *peaks) add(at int64, phase int) {
	for len(p.peak) <= phase {
		p.peak = append(p.peak, make([]int, len(p.windows)))
	}
	for i, w := range p.windows {
		inside := append(p.recent[i], at)
		for inside[0] < at-int64(w) {
			inside = inside[1:]
		}
		if len(inside) > maxWindowArrivals {
			inside = inside[1:]
			p.evicted = p.evicted + 1
		}
		p.recent[i], p.peak[phase][i] = inside, max(p.peak[phase][i], len(inside))
	}
}
