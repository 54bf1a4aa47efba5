package main

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/central"
	"github.com/subak-io/subak/internal/sim/engine"
)

// reference is a limiter without nodes. Usually all requests go to one central limiter.
type reference struct {
	clock
	limiters []*central.Limiter // by the node at which a request arrives
	accounts []account          // by flow
	deadline time.Duration
	queues   map[queueKey][]queued
}

// queueKey identifies the requests that are served in order of arrival.
type queueKey struct {
	limiter *central.Limiter
	account
}

type queued struct {
	cost    int64
	arrived time.Duration
	done    func(served bool, wait time.Duration)
}

// runCentral sends the case's traffic to one central limiter, or after a crash or partition to one for each side.
func (c *testCase) runCentral() tallies {
	r := c.newReference()
	if c.fault == crash || c.fault == partition {
		r.at(faultAt, func() {
			whole, last := r.limiters[0], len(r.limiters)-1
			r.limiters = slices.Repeat([]*central.Limiter{whole.Part(1 - c.partOf(last))}, last+1)
			if c.fault == partition {
				r.limiters[last] = whole.Part(c.partOf(last))
			}
		})
	}
	return c.runReference(r)
}

// runFixedSplit sends the case's traffic to independent limiters, which divide the limit by the nodes' weights.
func (c *testCase) runFixedSplit() tallies {
	r := c.newReference()
	for i, whole := range r.limiters {
		r.limiters[i] = whole.Part(c.partOf(i))
	}
	last := len(r.limiters) - 1
	own := r.limiters[last]
	if c.fault == crash || c.fault == stop || c.fault == restart {
		r.at(faultAt, func() { r.limiters[last] = r.limiters[0] })
	}
	if c.fault == restart {
		r.at(readyAt, func() { r.limiters[last] = own })
	}
	return c.runReference(r)
}

func (c *testCase) partOf(node int) float64 {
	sum := 0
	for _, weight := range c.weights {
		sum += weight
	}
	return float64(c.weights[node]) / float64(sum)
}

func (c *testCase) newReference() *reference {
	var reserves []float64
	for _, percent := range c.reserves {
		reserves = append(reserves, float64(c.limit)*float64(percent)/100)
	}
	tenants := equal(len(reserves))
	for _, a := range c.accounts() {
		tenants[a.class] = a.tenant + 1
	}
	whole := central.New(central.Config{Reserves: reserves, Burst: time.Second, Tenants: tenants, Largest: float64(max(c.largest(), c.largeCosts))})
	k := c.newClock(&engine.World{}) // without hosts, a world is only a queue of events
	return &reference{
		clock: k, limiters: slices.Repeat([]*central.Limiter{whole}, len(c.weights)), accounts: c.accounts(),
		deadline: c.deadline / k.stretch, queues: map[queueKey][]queued{},
	}
}

func (c *testCase) runReference(r *reference) tallies {
	got := c.send(r)
	r.world.Run(c.duration())
	return got
}

func (r *reference) serve(i, node int, cost int64, done func(bool, time.Duration)) {
	key := queueKey{r.limiters[node], r.accounts[i]}
	if r.deadline == 0 {
		done(r.admit(key, cost), 0)
		return
	}
	r.queues[key] = append(r.queues[key], queued{cost, r.now(), done})
	if len(r.queues[key]) == 1 {
		r.drain(key)
	}
}

func (r *reference) admit(key queueKey, cost int64) bool {
	return key.limiter.Admit(r.now(), key.class, key.tenant, float64(cost))
}

// drain serves a queue until it is empty. A request leaves it when it gets its tokens, or at its deadline.
func (r *reference) drain(key queueKey) {
	for len(r.queues[key]) > 0 {
		first := r.queues[key][0]
		served, waited := r.admit(key, first.cost), r.now()-first.arrived
		if !served && waited < r.deadline {
			r.at(r.now()+time.Millisecond, func() { r.drain(key) })
			return
		}
		r.queues[key] = r.queues[key][1:]
		first.done(served, waited*r.stretch)
	}
}
