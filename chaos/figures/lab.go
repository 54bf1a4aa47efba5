package main

import (
	"errors"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/topology"
)

// lab is a simulated cluster for measurements, without random faults. It has nodes in 22 cities,
// one budget with two classes, equal base shares and the product's default settings.
type lab struct {
	*engine.World
	r    sim.Rand
	load []float64 // mean demand of each node, as a multiple of its base share
}

const (
	labNodes = 22
	labBase  = 1_000_000 // units/s per node, high enough to make counting noise negligible
)

// newLab returns a running cluster whose nodes have finished their start-up wait (quarantine).
// total is its demand as a multiple of the budget.
func newLab(seed uint64, lossPPM int64, total float64) *lab {
	s := engine.DefaultSetup(seed, labNodes*labBase, delays(labNodes))
	s.LossPPM, s.SingleRequest = lossPPM, true
	l := &lab{World: engine.New(s), r: sim.NewRand(seed), load: make([]float64, labNodes)}
	for _, h := range l.Hosts {
		h.Configure = l.configureUnitCosts
	}
	l.Start()
	l.Run(4 * time.Second)
	l.spread(total)
	return l
}

// delays returns the one-way delays of nodes that are assigned round-robin to the evaluation's 22
// cities. Nodes in the same city are 1 ms apart.
func delays(nodes int) [][]int64 {
	d := topology.Cities22().OneWay
	return engine.Matrix(nodes, func(i, j int) int64 { return int64(max(d[i%len(d)][j%len(d)], time.Millisecond)) })
}

// configureUnitCosts tells a node that each request costs one unit. With SingleRequest, the engine
// would declare a cost of the entire limit, which scales every threshold that counts requests. The lab
// only decides the requests of 10 ms together, and those are a small part of a bucket.
func (l *lab) configureUnitCosts(c *core.Config) {
	c.File.Sizes = epoch.Sizes{l.Budgets[0].Name: {Largest: 1}}
}

// spread gives the nodes random loads that differ by up to a factor of 7. total is the sum of the
// loads, as a multiple of the budget.
func (l *lab) spread(total float64) {
	sum := 0.0
	for i := range l.load {
		l.load[i] = 0.25 + 1.5*float64(l.r.Int64N(1000))/1000
		sum += l.load[i]
	}
	for i := range l.load {
		l.set(i, l.load[i]/sum*total*labNodes)
	}
}

// set changes a node's mean demand.
func (l *lab) set(i int, load float64) {
	l.load[i] = load
	l.offer(i, load)
}

// offer sets node i's request rate to load times its base, split over the classes in proportion
// to their reservations.
func (l *lab) offer(i int, load float64) {
	h := l.Hosts[i]
	h.Feed()
	all := int64(load * float64(labBase) * 1000)
	h.Load[0][0], h.Load[0][1] = all*6/10, all-all*6/10
}

// ideal returns the share that each node would get if the allocator had the exact mean demands.
func (l *lab) ideal() []allocator.Rate {
	d := l.Setup.Document()
	a, err := allocator.New(d.Budgets[0].Spec)
	must(err)
	ceilings, demand := make([]allocator.Rate, labNodes), make([]allocator.Rate, 2*labNodes)
	for i, x := range l.load {
		all := allocator.Rate(x * float64(labBase) * 1e6)
		ceilings[i] = a.NodeBase(i)
		demand[i], demand[labNodes+i] = all*6/10, all-all*6/10
	}
	target := make([]allocator.Rate, 2*labNodes)
	must(errors.Join(a.SetCeilings(ceilings), a.Allocate(target, demand)))
	total := make([]allocator.Rate, labNodes)
	for i := range total {
		total[i] = target[i] + target[labNodes+i]
	}
	return total
}

func (l *lab) enforced(i int) allocator.Rate { return l.Hosts[i].Share(l.Budgets[0].Name) }

// sum returns the sum of all shares as a fraction of the budget.
func (l *lab) sum() float64 {
	var sum allocator.Rate
	for i := range l.Hosts {
		sum += l.enforced(i)
	}
	return float64(sum) / float64(l.Budgets[0].Limit)
}

// reached runs the simulation for d, and returns the time after which ok was true and stayed true.
// The second result is false if ok is false at the end.
func (l *lab) reached(d time.Duration, ok func() bool) (time.Duration, bool) {
	begun, since := l.Now, int64(-1)
	for end := l.Now + int64(d); l.Now < end; {
		l.Run(2 * time.Millisecond)
		switch {
		case !ok():
			since = -1
		case since < 0:
			since = l.Now
		}
	}
	must(l.Err())
	return time.Duration(since - begun), since >= 0
}
