package load

import (
	"math/rand/v2"
	"time"
)

// Arrivals is how the arrivals of a stream are spaced.
type Arrivals uint8

const (
	// Poisson arrivals are independent of one another, as those of many
	// clients are: exponential gaps. The default.
	Poisson Arrivals = iota
	// Uniform arrivals are evenly spaced. The first gap is shortened by a random fraction, so that
	// streams of equal rate are not synchronized.
	Uniform
)

// arrival is one request before it is sent.
type arrival struct {
	at     time.Duration // since the start of the run
	phase  int
	client uint32
	record *Request // nil unless the request is part of a page
}

// schedule yields the arrivals of one stream in order of time. The same seed gives the same
// arrivals regardless of the responses, which makes the load open-loop.
//
// The rate is piecewise constant. Each gap between arrivals is drawn as an expected number of
// arrivals (the cumulative hazard), and ends when the integral of the rate reaches that number. A
// change of rate in the middle of a gap therefore needs no special case.
type schedule struct {
	rng      *rand.Rand
	kind     Arrivals
	ends     []time.Duration // end of each phase
	every    time.Duration   // length of each interval of constant rate; 0 if the intervals are the phases
	rates    []float64       // requests/s in each interval
	clients  uint32
	draw     func(*rand.Rand) uint32 // may be nil
	phase    int                     // of the last arrival
	interval int                     // index of the interval that contains at
	at       float64                 // seconds since the start
	first    bool
	planned  []arrival // the remaining requests of visits, in order of time
}

func newSchedule(seed uint64, stream int, s Stream, ends []time.Duration) *schedule {
	return &schedule{
		rng:     rand.New(rand.NewPCG(seed, uint64(stream)+1)),
		kind:    s.Arrivals,
		ends:    ends,
		every:   s.Every,
		rates:   s.Rates,
		clients: s.Clients,
		draw:    s.Draw,
		first:   true,
	}
}

// next returns the next arrival; ok is false after the last phase.
func (s *schedule) next() (a arrival, ok bool) {
	if len(s.planned) > 0 {
		a = s.planned[0]
		s.planned = s.planned[1:]
		return a, true
	}
	hazard := s.gap()
	for s.interval < len(s.rates) {
		until := s.end(s.interval)
		end, rate := until.Seconds(), s.rates[s.interval]
		if available := rate * (end - s.at); available >= hazard {
			s.at += hazard / rate
			at := min(time.Duration(s.at*float64(time.Second)), until-1)
			for at >= s.ends[s.phase] {
				s.phase++
			}
			return arrival{at: at, phase: s.phase, client: s.client()}, true
		} else if available > 0 {
			hazard -= available
		}
		s.at = end
		s.interval++
	}
	return arrival{}, false
}

// end returns the end of an interval of constant rate, capped at the end of the last phase.
func (s *schedule) end(interval int) time.Duration {
	if s.every == 0 {
		return s.ends[interval]
	}
	return min(time.Duration(interval+1)*s.every, s.ends[len(s.ends)-1])
}

func (s *schedule) gap() float64 {
	if s.kind == Poisson {
		return s.rng.ExpFloat64()
	}
	if s.first {
		s.first = false
		return 1 - s.rng.Float64()
	}
	return 1
}

func (s *schedule) client() uint32 {
	if s.draw != nil {
		return s.draw(s.rng)
	}
	if s.clients == 0 {
		return 0
	}
	return s.rng.Uint32N(s.clients)
}
