package main

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// Origin is a queue before some workers, behind an optional limiter. Times are seconds.
type Origin struct {
	Workers int // 0: as many as needed
	// Service is the mean time of a request at a worker, and Network what the way there and back adds.
	Service, Network float64
	// Spread draws a request's time as a multiple of Service. It is exponential if nil.
	Spread func(*rand.Rand) float64
	// Backlog is how many may wait before the origin answers 503. 0 is no bound.
	Backlog int

	// Accepts is the limiter's rate in units per second, or 0 for none. It is a bucket that holds
	// Depth seconds' worth, or with Fixed a window of that length.
	Accepts, Depth float64
	Fixed          bool
	// PerTenant gives each tenant a limiter of its own.
	PerTenant bool
	// Others is the part of Accepts that somebody else uses.
	Others float64
	// Headers says that answers state what is left, and RetryAfter that refusals state a time.
	Headers, RetryAfter bool
	// Reports says that answers state how busy the workers are.
	Reports bool
	// Refuses picks requests that get a 429 at any rate.
	Refuses func(tenant int, r *rand.Rand) bool
	// Feedback replaces what every answer states.
	Feedback *adapt.Said
}

// capacity is in units per second, for requests of the given mean cost.
func (o *Origin) capacity(cost float64) float64 {
	c := math.Inf(1)
	if o.Workers > 0 {
		c = cost * float64(o.Workers) / o.Service
	}
	if o.Accepts > 0 && !o.PerTenant {
		c = min(c, o.Accepts*(1-o.Others))
	}
	return c
}

func (o *Origin) draw(r *rand.Rand) float64 {
	if o.Spread == nil {
		return o.Service * r.ExpFloat64()
	}
	return o.Service * o.Spread(r)
}

// limiter is the state of an origin's own limit.
type limiter struct{ left, at float64 }

// take charges a request if there is room, and says what the answer states.
func (l *limiter) take(o *Origin, now, cost float64) (ok bool, q adapt.Quota, retry time.Duration) {
	if o.Accepts == 0 {
		l.left, l.at = math.Inf(1), now
		return true, q, 0
	}
	size := o.Accepts * o.Depth
	if !o.Fixed {
		l.left += (now - l.at) * o.Accepts * (1 - o.Others)
	} else if math.Floor(now/o.Depth) > math.Floor(l.at/o.Depth) {
		l.left = size
	}
	l.left, l.at = min(l.left, size), now
	if ok = l.left >= cost; ok {
		l.left -= cost
	}
	reset, wait := (size-l.left)/o.Accepts, (cost-l.left)/o.Accepts
	if o.Fixed {
		reset = math.Ceil(o.Depth - math.Mod(now, o.Depth))
		wait = reset
	}
	if o.Headers {
		q = adapt.Quota{Known: true, Limit: int64(size), Remaining: int64(l.left), Reset: seconds(reset), Fixed: o.Fixed}
	}
	if !ok && o.RetryAfter {
		retry = seconds(math.Ceil(wait))
	}
	return ok, q, retry
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// logNormal returns a spread with the mean 1 whose logarithm has the deviation sigma.
func logNormal(sigma float64) func(*rand.Rand) float64 {
	return func(r *rand.Rand) float64 { return math.Exp(sigma*r.NormFloat64() - sigma*sigma/2) }
}
