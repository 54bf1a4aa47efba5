package main

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// Origin models the protected service: an optional rate limiter, then a queue, then a pool of
// workers. Times are in seconds.
type Origin struct {
	Workers int // 0 means unlimited
	// Service is the mean processing time of a request, and Network is the round-trip time to the
	// origin.
	Service, Network float64
	// Spread draws a request's time as a multiple of Service. It is exponential if nil.
	Spread func(*rand.Rand) float64
	// Frozen keeps the workers from starting any request.
	Frozen bool
	// Backlog is the maximum queue length, beyond which the origin responds with 503. 0 means
	// unlimited.
	Backlog int

	// Accepts is the rate of the origin's limiter in units per second, or 0 for no limiter. The
	// limiter is a token bucket that holds Depth seconds of that rate or, if Fixed is set, a fixed
	// window of Depth seconds.
	Accepts, Depth float64
	Fixed          bool
	// PerTenant gives each tenant a limiter of its own.
	PerTenant bool
	// Others is the fraction of Accepts that clients outside the cluster consume.
	Others float64
	// Headers adds rate limit headers to responses, and RetryAfter adds a Retry-After header to
	// refusals.
	Headers, RetryAfter bool
	// Round turns the exact wait into the value of Retry-After. If it is nil, the wait is rounded up.
	Round func(seconds float64) float64
	// Reports adds the workers' utilization to responses.
	Reports bool
	// Refuses selects requests that get a 429 regardless of the request rate.
	Refuses func(tenant int, r *rand.Rand) bool
	// Feedback, if set, replaces the rate limit and load information of every response.
	Feedback *adapt.Signals
}

// capacity returns the origin's maximum throughput in units per second, for requests of the given
// mean cost.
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

// limiter is the state of the origin's own rate limiter.
type limiter struct{ left, at float64 }

// take charges a request if enough tokens are left, and returns the values for the response's rate
// limit and Retry-After headers.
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
		wait = o.Depth - math.Mod(now, o.Depth)
		reset = math.Ceil(wait)
	}
	if o.Headers {
		q = adapt.Quota{Known: true, Limit: int64(size), Remaining: int64(l.left), Reset: seconds(reset), Fixed: o.Fixed}
	}
	if !ok && o.RetryAfter {
		retry = seconds(math.Ceil(wait))
		if o.Round != nil {
			retry = seconds(o.Round(wait))
		}
	}
	return ok, q, retry
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// logNormal returns a log-normal distribution with mean 1, whose logarithm has the standard
// deviation sigma.
func logNormal(sigma float64) func(*rand.Rand) float64 {
	return func(r *rand.Rand) float64 { return math.Exp(sigma*r.NormFloat64() - sigma*sigma/2) }
}
