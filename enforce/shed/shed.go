// Package shed drops requests while the process is overloaded, starting with the class of lowest
// priority. The reverse proxy of package gate uses it.
//
// Its API may change at any time.
//
// A shedding level rises while a load limit is exceeded, and falls more slowly while none is. The
// level's range is divided into equal bands, one per class of a budget. As the level passes through
// a class's band, the class loses a growing fraction of its requests. It loses none before all
// lower classes lose everything.
//
// Scheduling delay alone never sheds the highest of several classes. Responding to a flood of
// dropped requests, or another process, can keep the delay high regardless of that class.
//
// The load is sampled on the request path, so an idle process does no work.
package shed

import (
	"sync"
	"sync/atomic"
	"time"
)

// Load is a measurement of the process's load. When a Load is used as a limit, a zero field means
// no limit.
type Load struct {
	// Delay is how long runnable goroutines wait for a processor, at the 90th percentile.
	Delay time.Duration
	// Memory is the number of bytes that the Go runtime has in use.
	Memory int64
	// InFlight is the number of requests being served.
	InFlight int64
}

func (l Load) exceeds(limit Load) bool {
	return over(int64(l.Delay), int64(limit.Delay)) || over(l.Memory, limit.Memory) || over(l.InFlight, limit.InFlight)
}

// over reports whether value exceeds limit. A limit of 0 means none.
func over(value, limit int64) bool { return limit > 0 && value > limit }

const (
	interval = int64(100 * time.Millisecond)
	// The shedding level takes 2 s to rise from 0 to full, and 5 s to fall back.
	full, rise, fall = 1000, 50, 20
	// stride is the step of the counter (modulo full) that selects which requests to drop. It is
	// coprime to full and close to full divided by the golden ratio, so the drops are spread
	// evenly.
	stride = 619
)

// Shedder decides which requests to drop. It is safe for concurrent use.
type Shedder struct {
	limit  Load
	sample func() Load

	sampling sync.Mutex
	due      atomic.Int64
	level    atomic.Int64
	topLevel atomic.Int64 // the level computed without scheduling delay, used for the highest class
	turn     atomic.Uint64
}

// New returns a shedder that drops requests to keep the load within limit. It never calls sample
// concurrently.
func New(limit Load, sample func() Load) *Shedder { return &Shedder{limit: limit, sample: sample} }

// Drops reports whether to drop a request. class is the rank of the request's class, with 0 the
// highest priority, and classes is the number of classes in its budget.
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
