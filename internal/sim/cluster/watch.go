package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/api"
)

// Pace gives the sampling intervals; 0 is never.
type Pace struct {
	// Status is the interval for node status. Nodes refresh it four times a second, so polling
	// twice as often misses nothing. A response is tens of KB in a large cluster, and far more
	// with many budgets.
	Status time.Duration
	// Usage is the interval for memory and CPU use, which are cheap to read.
	Usage time.Duration
	// Metrics is for gossip's bytes and [Config.Counters]. They are also read when
	// Watch ends, unless this is 0.
	Metrics time.Duration
}

// Point is one sample of a node's status.
type Point struct {
	At      time.Time // when the snapshot was taken
	Got     time.Time // when it was last received
	Ready   bool
	Share   float64 // requests/s of the main budget, like Target, Ceiling and Demand
	Target  float64
	Ceiling float64
	Demand  []float64 // by class
	Live    int       // live members that are not leaving, including this node
	Digest  string    // of its view
	Epoch   uint64    // version of the active epoch
}

// usagePoint is what a process used at one instant.
type usagePoint struct {
	at       time.Time
	rss, cpu int64
}

// snapshotAge is the age above which a snapshot's timestamp is not trusted. Nodes refresh their
// snapshot within a second.
const snapshotAge = 2 * time.Second

// Watch samples all running nodes independently until ctx ends. Call it once.
func (c *Cluster) Watch(ctx context.Context, pace Pace) {
	var wg sync.WaitGroup
	every := func(k int, d time.Duration, f func()) {
		if d > 0 {
			wg.Go(func() { repeat(ctx, d*time.Duration(k)/time.Duration(len(c.nodes)), d, f) })
		}
	}
	c.setPace(pace)
	for k, n := range c.nodes {
		every(k, pace.Status, func() { n.askStatus(ctx) })
		every(k, pace.Usage, n.readUsage)
		every(k, pace.Metrics, func() { n.scrape(ctx, c.cfg.Counters) })
	}
	wg.Wait()
	if pace.Metrics > 0 {
		c.Scrape(context.WithoutCancel(ctx))
	}
}

// Scrape reads the metrics of every node that runs, now.
func (c *Cluster) Scrape(ctx context.Context) {
	var wg sync.WaitGroup
	for _, n := range c.nodes {
		wg.Go(func() { n.scrape(ctx, c.cfg.Counters) })
	}
	wg.Wait()
}

// repeat calls f after first and then every period, until ctx ends.
func repeat(ctx context.Context, first, period time.Duration, f func()) {
	if Sleep(ctx, first) != nil {
		return
	}
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for {
		f()
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (c *Cluster) setPace(pace Pace) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pace = pace
}

// Points are the samples of node i so far.
func (c *Cluster) Points(i int) []Point {
	n := c.nodes[i]
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.points)
}

// askable reports whether the process is running and not paused.
func (n *node) askable() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil || n.pausedLocked(time.Now()) {
		return false
	}
	gone, _ := n.process.Ended()
	return !gone
}

func (n *node) askStatus(ctx context.Context) {
	if !n.askable() {
		return
	}
	if s, err := n.client.Status(ctx); err == nil {
		n.take(&s, time.Now())
	}
}

// take records a status response.
func (n *node) take(s *api.Status, got time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var last Point
	if k := len(n.points); k > 0 {
		last = n.points[k-1]
		if last.At.Equal(s.Time) { // the same snapshot as before
			n.points[k-1].Got = got
			return
		}
	}
	p := Point{At: s.Time, Got: got, Ready: s.Ready, Epoch: last.Epoch}
	if age := got.Sub(p.At); age < 0 || age > snapshotAge || p.At.Before(last.At) {
		p.At = got // its wall clock was set, or it is stuck
	}
	for _, m := range s.Members {
		// Skip a member that has announced its leave, although its last rows stay fresh for the
		// length of a lease.
		if m.Self || m.Live && m.Gossip != gossip.Left.String() {
			p.Live++
		}
		if m.Self {
			p.Digest = m.Digest
		}
	}
	if s.Epoch.Active {
		p.Epoch = s.Epoch.Version
	}
	k := slices.IndexFunc(s.Budgets, func(b api.Budget) bool { return b.Name == BudgetName })
	switch {
	case k >= 0:
		b := &s.Budgets[k]
		p.Share, p.Target, p.Ceiling = b.Share, b.Target, b.Ceiling
		for _, class := range b.Classes {
			p.Demand = append(p.Demand, class.Demand)
		}
	case !s.Provisional: // the node's loop was too busy to report
		p.Share, p.Target, p.Ceiling, p.Demand = last.Share, last.Target, last.Ceiling, last.Demand
	}
	n.points = append(n.points, p)
}

func (n *node) readUsage() {
	p := n.running()
	if p == nil {
		return
	}
	if u, err := p.Usage(); err == nil { // an error means that it has just exited
		n.mu.Lock()
		defer n.mu.Unlock()
		n.usage = append(n.usage, usagePoint{time.Now(), u.RSS, u.CPU})
	}
}

// Latest is the newest sample of node i; ok is false before the first.
func (c *Cluster) Latest(i int) (p Point, ok bool) {
	n := c.nodes[i]
	n.mu.Lock()
	defer n.mu.Unlock()
	if k := len(n.points); k > 0 {
		return n.points[k-1], true
	}
	return Point{}, false
}
