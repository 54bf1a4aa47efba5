package main

import "time"

// reference is the central limiter against which a cluster is scored. It is written from
// docs/reference/guarantees.md and docs/start/how-it-works.md, and shares no code with the product:
//
//   - Each class earns its reserve, and stores one second of it.
//   - What a full class cannot store goes to the other classes, the highest first.
//   - The tenants of a fair class have equal parts of its bucket and of what it earns. What a full
//     tenant cannot store goes to the others.
//
// So it loses a token only when every bucket is full. No request waits.
type reference struct {
	classes []referenceClass
	at      time.Duration
}

type referenceClass struct {
	reserve float64   // units per second
	size    float64   // of each tenant's bucket
	tokens  []float64 // by tenant
}

// newReference returns a limiter with full buckets. tenants has the number of tenants in each class,
// which is 1 if the class is not fair. Every bucket holds at least one request of the largest cost.
func newReference(reserves []float64, tenants []int, largest float64) *reference {
	r := &reference{}
	for k, reserve := range reserves {
		c := referenceClass{reserve: reserve, size: max(reserve/float64(tenants[k]), largest)}
		for range tenants[k] {
			c.tokens = append(c.tokens, c.size)
		}
		r.classes = append(r.classes, c)
	}
	return r
}

// admit decides one request. now must not decrease.
func (r *reference) admit(now time.Duration, class, tenant int, cost float64) bool {
	seconds := (now - r.at).Seconds()
	r.at = now
	spare := 0.0
	for _, c := range r.classes {
		spare += c.store(c.reserve * seconds)
	}
	for _, c := range r.classes {
		spare = c.store(spare)
	}
	tokens := &r.classes[class].tokens[tenant]
	if *tokens < cost {
		return false
	}
	*tokens -= cost
	return true
}

// store divides tokens equally among the tenants that have space, and returns what does not fit.
func (c referenceClass) store(tokens float64) (left float64) {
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
