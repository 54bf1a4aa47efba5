package demand

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/pace"
)

// recent measures the growth rate of counters, for display only. It keeps two readings, and
// measures from the older one. The newer reading becomes the older one after one second, or after
// Pace.Recent if that is longer.
type recent struct{ older, newer reading }

const recentMin = time.Second

type reading struct {
	at     int64 // lease clock
	counts []enforce.Counts
}

func newRecent(classes int, now int64) recent {
	r := func() reading { return reading{now, make([]enforce.Counts, classes)} }
	return recent{r(), r()}
}

// note takes a reading if the last one is old enough.
func (r *recent) note(now int64, counts []enforce.Counts, p pace.Pace) {
	if now-r.newer.at < int64(max(p.Recent, recentMin)) {
		return
	}
	r.older, r.newer = r.newer, r.older
	r.newer.at = now
	copy(r.newer.counts, counts)
}

// refused returns the refused units per second of class k.
func (r *recent) refused(now int64, k int, counts []enforce.Counts) allocator.Rate {
	return r.rate(now, counts[k].Refused-r.older.counts[k].Refused)
}

// Refused returns the recent rate of refused units in class k. counts is a current reading of the
// limiter.
func (m *Meter) Refused(now int64, k int, counts []enforce.Counts) allocator.Rate {
	return m.recent.refused(now, k, counts)
}

// Admitted returns the recent rate of admitted units in class k. counts is a current reading of the
// limiter.
func (m *Meter) Admitted(now int64, k int, counts []enforce.Counts) allocator.Rate {
	return m.recent.rate(now, counts[k].Admitted-m.recent.older.counts[k].Admitted)
}

// Traffic is the recent rates of one class at one node.
type Traffic struct{ Admitted, Refused allocator.Rate }

// Traffic returns the rates of class k as of the last Read.
func (m *Meter) Traffic(now int64, k int) Traffic {
	return Traffic{m.Admitted(now, k, m.counts), m.Refused(now, k, m.counts)}
}

// rate converts a counter's growth since the older reading into a rate.
func (r *recent) rate(now, grown int64) allocator.Rate {
	seconds := float64(max(now-r.older.at, int64(time.Second))) / float64(time.Second)
	return allocator.Rate(float64(grown) / seconds * float64(allocator.Unit))
}
