// Package shed drops requests while the process is overloaded, the lowest class first.
//
// A level rises while a limit is exceeded and falls, more slowly, while none is. The range
// of the level is divided equally among a budget's classes. A class loses a growing part
// of its requests while the level passes through its stretch, and nothing before all lower
// classes lose everything.
//
// Delay alone never sheds the highest of several classes. Answering a flood of dropped
// requests, or another process, can keep the delay up whatever that class does.
//
// Requests themselves take the samples, so an idle process does no work.
package shed

import (
	"sync"
	"sync/atomic"
	"time"
)

// Load is a sample of the process. As a limit, a zero field means no limit.
type Load struct {
	// Delay is how long runnable goroutines wait for a processor, at the 90th percentile.
	Delay time.Duration
	// Memory is what the Go runtime has in use, in bytes.
	Memory int64
	// InFlight is the number of requests being served.
	InFlight int64
}

func (l Load) exceeds(limit Load) bool {
	return limit.Delay > 0 && l.Delay > limit.Delay ||
		limit.Memory > 0 && l.Memory > limit.Memory ||
		limit.InFlight > 0 && l.InFlight > limit.InFlight
}

const (
	interval = int64(100 * time.Millisecond)
	// The level takes 2 s from nothing to full, and 5 s back.
	full, rise, fall = 1000, 50, 20
	// stride is prime to full and near its golden section, which spreads the drops evenly.
	stride = 619
)

// Shedder decides which requests to drop. It is safe for concurrent use.
type Shedder struct {
	limit  Load
	sample func() Load

	sampling sync.Mutex
	due      atomic.Int64
	level    atomic.Int64
	topLevel atomic.Int64 // the level if delay did not count
	turn     atomic.Uint64
}

// New returns a shedder that keeps the samples within limit. It never calls sample
// concurrently.
func New(limit Load, sample func() Load) *Shedder { return &Shedder{limit: limit, sample: sample} }

// Drops reports whether to drop a request of a class, where 0 is the highest of classes.
func (s *Shedder) Drops(now int64, class, classes int) bool {
	if now >= s.due.Load() && s.sampling.TryLock() {
		s.updateLevel(now)
		s.sampling.Unlock()
	}
	level := &s.level
	if class == 0 && classes > 1 {
		level = &s.topLevel
	}
	part := level.Load()*int64(classes) - full*int64(classes-1-class)
	if part <= 0 || part >= full {
		return part > 0
	}
	return int64(s.turn.Add(stride)%full) < part
}

func (s *Shedder) updateLevel(now int64) {
	late := now - s.due.Load()
	if late < 0 {
		return
	}
	s.due.Store(now + interval)
	move := func(level *atomic.Int64, load Load) {
		change := -fall * (1 + late/interval)
		if load.exceeds(s.limit) {
			change = rise
		}
		level.Store(min(max(level.Load()+change, 0), full))
	}
	load := s.sample()
	move(&s.level, load)
	load.Delay = 0
	move(&s.topLevel, load)
}
