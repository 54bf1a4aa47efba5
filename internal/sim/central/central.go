// Package central is the "one central limiter" with which the drill, the simulators and the testbed
// compare a cluster. It has the whole budget, and gets all requests. It is written from
// docs/reference/guarantees.md and docs/start/how-it-works.md, and shares no code with the product:
//
//   - Each class earns its reserve, and stores one burst of it.
//   - What a full class cannot store goes to the other classes, the highest first.
//   - The tenants of a fair class have equal parts of its bucket and of what it earns. What a full
//     tenant cannot store goes to the others.
//
// So it loses a token only when every bucket is full. No request waits.
package central

import (
	"slices"
	"time"
)

// Config describes a budget.
type Config struct {
	Reserves []float64     // units per second, by class in order of priority
	Burst    time.Duration // the time for which a class stores its reserve
	// Tenants is the number of tenants by class. It may be nil. A class that is not fair has 0 or 1.
	Tenants []int
	// Largest is the highest cost of a request, which fits into every bucket. 0 means 1.
	Largest float64
}

// Limiter decides the requests of one budget. It is not safe for concurrent use.
type Limiter struct {
	classes []classBuckets
	at      time.Duration
	largest float64
}

type classBuckets struct {
	reserve float64   // units per second
	size    float64   // of each tenant's bucket
	tokens  []float64 // by tenant
}

// New returns a limiter with full buckets.
func New(cfg Config) *Limiter {
	l := &Limiter{largest: max(cfg.Largest, 1)}
	for k, reserve := range cfg.Reserves {
		tenants := 1
		if cfg.Tenants != nil {
			tenants = max(cfg.Tenants[k], 1)
		}
		size := max(reserve*cfg.Burst.Seconds()/float64(tenants), l.largest)
		l.classes = append(l.classes, classBuckets{reserve: reserve, size: size, tokens: slices.Repeat([]float64{size}, tenants)})
	}
	return l
}

// Part returns a new limiter with the given part of l's rates, sizes and tokens.
func (l *Limiter) Part(part float64) *Limiter {
	out := &Limiter{at: l.at, largest: l.largest}
	for _, c := range l.classes {
		scaled := classBuckets{reserve: c.reserve * part, size: max(c.size*part, l.largest)}
		for _, tokens := range c.tokens {
			scaled.tokens = append(scaled.tokens, tokens*part)
		}
		out.classes = append(out.classes, scaled)
	}
	return out
}

// Admit decides one request. now must not decrease.
func (l *Limiter) Admit(now time.Duration, class, tenant int, cost float64) bool {
	seconds := (now - l.at).Seconds()
	l.at = now
	spare := 0.0
	for _, c := range l.classes {
		spare += c.store(c.reserve * seconds)
	}
	for _, c := range l.classes {
		spare = c.store(spare)
	}
	tokens := &l.classes[class].tokens[tenant]
	if *tokens < cost {
		return false
	}
	*tokens -= cost
	return true
}

// store divides tokens equally among the tenants that have space, and returns what does not fit.
func (c classBuckets) store(tokens float64) (left float64) {
	for range c.tokens { // each round stores everything, or fills at least one bucket
		open := 0.0
		for _, has := range c.tokens {
			if has < c.size {
				open++
			}
		}
		if open == 0 {
			break
		}
		part := tokens / open
		for i, has := range c.tokens {
			c.tokens[i] = min(has+part, c.size)
			tokens -= c.tokens[i] - has
		}
	}
	return max(tokens, 0)
}
