package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	// startup is the time in which new nodes obtain their bases and fill their buckets.
	startup = 5 * time.Second
	// tail is the time after the last request in which requests with the default wait end.
	tail = 1100 * time.Millisecond
)

// tally counts what one account asked for and got, in units unless stated.
type tally struct {
	offered, served int64
	unsent          int64 // what workers wanted, but did not send because they were waiting or pausing
	waited, failed  int64 // the requests that waited, and those of them that were then refused

	waits []int64 // the served requests, by their wait in milliseconds
}

func (t *tally) add(cost int64, served bool, wait time.Duration) {
	t.offered += cost
	if served {
		t.served += cost
		millis := int(wait / time.Millisecond)
		t.waits = append(t.waits, make([]int64, max(millis+1-len(t.waits), 0))...)
		t.waits[millis]++
	}
	if wait > 0 {
		t.waited++
	}
	if wait > 0 && !served {
		t.failed++
	}
}

// percent returns how much of what the account wanted was served.
func (t *tally) percent() float64 {
	return 100 * float64(t.served) / float64(max(t.offered+max(t.unsent, 0), 1))
}

// waitP95 returns the milliseconds that 95 % of the served requests did not exceed.
func (t *tally) waitP95() float64 {
	var all, seen int64
	for _, n := range t.waits {
		all += n
	}
	for millis, n := range t.waits {
		seen += n
		if 100*seen >= 95*all {
			return float64(millis)
		}
	}
	return 0
}

type tallies map[account]*tally

// send starts the case's traffic, and returns the tallies that it will fill.
func (c *testCase) send(to limiter) tallies {
	all := tallies{}
	for i, a := range c.accounts() {
		if all[a] == nil {
			all[a] = &tally{}
		}
		s := sender{
			flow: c.flows[i], to: to, index: i, rate: c.flows[i].size * float64(c.limit), stretch: c.burst() / time.Second,
			largest: max(c.largest(), c.largeCosts), allCosts: c.largeCosts > 0,
			random: rand.New(rand.NewPCG(c.seed, uint64(1+i))), tally: all[a],
		}
		s.start()
	}
	return all
}

// clock runs the traffic's events in a world's virtual time.
type clock struct {
	world *engine.World
	zero  int64
	// stretch is the number of the world's seconds in one second of the traffic.
	stretch time.Duration
}

func (c *testCase) newClock(w *engine.World) clock { return clock{w, w.Now, c.burst() / time.Second} }

func (c clock) now() time.Duration { return time.Duration(c.world.Now-c.zero) / c.stretch }

func (c clock) at(t time.Duration, do func()) {
	c.world.At(max(c.zero+int64(t*c.stretch), c.world.Now), engine.Custom, do)
}

// duration returns the world's time from the first request until the last wait has ended.
func (c *testCase) duration() time.Duration {
	return (lead+span)*(c.burst()/time.Second) + c.deadline + tail
}

type cluster struct {
	clock
	requests  []engine.Request // by flow
	lastIsOut bool             // the load balancer sends the last node's requests to the first
}

func (c *cluster) serve(i, node int, cost int64, done func(bool, time.Duration)) {
	r := c.requests[i]
	r.Cost = cost
	if c.lastIsOut && node == len(c.world.Hosts)-1 {
		node = 0
	}
	c.world.Hosts[node].Serve(r, done)
}

// runCluster sends the case's traffic to complete nodes, whose callers wait for at most wait. It
// returns an error if the nodes exceed the sum or the bound.
func (c *testCase) runCluster(wait time.Duration) (tallies, error) {
	w, err := c.newWorld()
	if err != nil {
		return nil, err
	}
	w.Start()
	w.Run(startup + 2*(c.burst()-time.Second))
	to := &cluster{clock: c.newClock(w)}
	for _, a := range c.accounts() {
		r := engine.Request{Class: a.class, Wait: wait, NoWait: wait == 0}
		if c.deadline > 0 {
			r = engine.Request{Class: a.class, Wait: c.deadline, Explicit: true}
		}
		if c.fair {
			r.Tenant = fmt.Sprint("tenant", a.tenant)
		}
		to.requests = append(to.requests, r)
	}
	c.fault.inject(to)
	got := c.send(to)
	w.Run(c.duration())
	w.CheckAdmissions()
	return got, w.Err()
}

func (c *testCase) newWorld() (*engine.World, error) {
	cfg, err := config.Parse("subak.yaml", []byte(c.file()))
	if err != nil {
		return nil, err
	}
	delay := engine.Matrix(len(c.weights), func(int, int) int64 { return int64(time.Millisecond) })
	if c.far {
		delay = engine.CityDelays(len(c.weights))
	}
	s := engine.DefaultSetup(c.seed, c.limit, delay)
	s.Classes = len(c.reserves)
	s.MaxCost = c.largest()
	s.Burst = c.burst()
	if c.period > 0 {
		s.ExtraBurst = 8 * int64(len(c.weights))
	}
	s.CountTokens = c.largeCosts > 0
	s.RequestInterval = time.Second // the hosts have no steady load to offer
	s.Amend = func(d *epoch.Document) { *d = *cfg.Document() }
	file := epoch.FileOf(cfg.Document())
	file.Sizes = file.Sizes.Raised(epoch.Sizes{"b0": {Largest: s.MaxCost}})
	w := engine.New(s)
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File = file }
	}
	return w, nil
}
