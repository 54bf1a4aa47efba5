//go:build linux

package run

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// Pace gives the sampling intervals.
type Pace struct {
	// Status is the interval for node status. Nodes refresh it four times a second, so polling
	// twice as often misses nothing. A response is tens of KB in a large cluster, and far more
	// with many budgets.
	Status time.Duration
	// Usage is the interval for memory and CPU use, which are cheap to read.
	Usage time.Duration
	// Metrics is the interval for scraping metrics, which provide the gossip byte counts and the
	// counters.
	Metrics time.Duration
}

// Sampler polls nodes and stores their samples. Each node is polled independently, so one that
// hangs delays no other. All methods are safe for concurrent use.
type Sampler struct {
	pace  Pace
	nodes []*sampledNode
}

// sampledNode holds the samples of one node, across restarts.
type sampledNode struct {
	*rig.Node

	mu       sync.Mutex // guards the fields below
	points   []Point
	usage    []usagePoint
	traffic  []trafficPoint
	counters map[string]counter // by selector
	page     rig.Metrics        // the latest metrics page
}

// NewSampler returns a sampler without samples. counters are the selectors (see [rig.Metrics.Sum]) whose
// last values it records.
func NewSampler(nodes []*rig.Node, pace Pace, counters []string) *Sampler {
	s := &Sampler{pace: pace}
	for _, rigged := range nodes {
		n := &sampledNode{Node: rigged, counters: map[string]counter{}}
		for _, name := range counters {
			n.counters[name] = counter{}
		}
		s.nodes = append(s.nodes, n)
	}
	return s
}

// Point is one sample of a node's status.
type Point struct {
	At      time.Time // when the snapshot was taken
	Got     time.Time // when the sampler last received this snapshot
	Ready   bool
	Share   float64 // requests/s of the main budget, like Target, Ceiling and Demand
	Target  float64
	Ceiling float64
	Demand  []float64 // by class
	Live    int       // live members that are not leaving, including this node
	Digest  string    // hash of the node's view of the cluster
	Epoch   uint64    // version of the active configuration
}

// usagePoint is one sample of a process's memory and CPU usage.
type usagePoint struct {
	at       time.Time
	rss, cpu int64
}

// snapshotAge is the age above which the timestamp of a node's status snapshot is not trusted.
// Nodes refresh that snapshot within a second.
const snapshotAge = 2 * time.Second

// Watch samples all running nodes until ctx ends. Then it writes the last metrics of each beside
// its log. Call it once.
func (s *Sampler) Watch(ctx context.Context) {
	var wg sync.WaitGroup
	for k, n := range s.nodes {
		every := func(d time.Duration, f func()) {
			// Both calls return an error only when ctx ends.
			_ = rig.Sleep(ctx, d*time.Duration(k)/time.Duration(len(s.nodes)))
			_ = rig.Every(ctx, d, func() error { f(); return nil })
		}
		wg.Go(func() { every(s.pace.Status, func() { n.pollStatus(ctx) }) })
		wg.Go(func() { every(s.pace.Usage, n.readUsage) })
		wg.Go(func() {
			every(s.pace.Metrics, n.scrape)
			n.scrape()
			if n.page != "" {
				_ = os.WriteFile(strings.TrimSuffix(n.LogFile, "log")+"metrics", []byte(n.page+"\n"), 0o600) // best effort: only for debugging
			}
		})
	}
	wg.Wait()
}

// reachable reports whether the node is running and not paused.
func (n *sampledNode) reachable() bool { return n.Alive() && n.Process().RanAt(time.Now()) }

func (n *sampledNode) pollStatus(ctx context.Context) {
	if !n.reachable() {
		return
	}
	if s, err := n.Admin.Status(ctx); err == nil {
		n.take(&s, time.Now())
	}
}

// take records a status response.
func (n *sampledNode) take(s *api.Status, got time.Time) {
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
		p.At = got // the node's wall clock was changed, or its snapshot is stale
	}
	for _, m := range s.Members {
		// Skip a member that has announced that it is leaving, although its last gossip messages
		// still make it look live for one lease term.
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
	k := slices.IndexFunc(s.Budgets, func(b api.Budget) bool { return b.Name == rig.BudgetName })
	switch {
	case k >= 0:
		b := &s.Budgets[k]
		p.Share = b.Share
		p.Target = b.Target
		p.Ceiling = b.Ceiling
		for _, class := range b.Classes {
			p.Demand = append(p.Demand, class.Demand)
		}
	case !s.Provisional: // the node's event loop was too busy to report its budgets
		p.Share = last.Share
		p.Target = last.Target
		p.Ceiling = last.Ceiling
		p.Demand = last.Demand
	}
	n.points = append(n.points, p)
}

func (n *sampledNode) readUsage() {
	if !n.Alive() {
		return
	}
	if u, err := n.Process().Usage(); err == nil { // an error means that the process has just exited
		n.mu.Lock()
		defer n.mu.Unlock()
		n.usage = append(n.usage, usagePoint{time.Now(), u.RSS, u.CPU})
	}
}

// Latest returns the newest sample of node i. ok is false if there is none yet.
func (s *Sampler) Latest(i int) (p Point, ok bool) {
	n := s.nodes[i]
	n.mu.Lock()
	defer n.mu.Unlock()
	if k := len(n.points); k > 0 {
		return n.points[k-1], true
	}
	return Point{}, false
}

// trafficPoint is one sample of the gossip bytes sent and received since the process started.
type trafficPoint struct {
	at             time.Time
	sent, received int64
}

// counter accumulates a Prometheus counter across restarts of a node.
type counter struct {
	earlier, now float64      // earlier sums the final values of the node's previous processes
	of           *rig.Process // the process from which now was read; nil before the first reading
}

func (k counter) with(value float64, of *rig.Process) counter {
	if k.of != of {
		k.earlier += k.now
	}
	return counter{k.earlier, value, of}
}

func (n *sampledNode) scrape() {
	if !n.reachable() {
		return
	}
	of, page := n.Process(), n.Metrics()
	if page == "" {
		return // keep the previous sample
	}
	sent, _ := page.Sum(`budget_gossip_wire_bytes_total{direction="out"}`)
	received, _ := page.Sum(`budget_gossip_wire_bytes_total{direction="in"}`)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.page, n.traffic = page, append(n.traffic, trafficPoint{time.Now(), int64(sent), int64(received)})
	for name, k := range n.counters {
		value, _ := page.Sum(name)
		n.counters[name] = k.with(value, of)
	}
}
