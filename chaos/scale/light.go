package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/report"
)

// light is a node reduced to its ledger and allocator. It has no meters, codec or limiters, and
// passes rows by pointer. Like the core, it publishes on each tick. It also publishes when
// settling asks for a change of more than 1 % of its base, but no sooner than gapMin after its
// previous row.
type light struct {
	w         *lights
	index     int
	region    int
	led       *ledger.Ledger
	alloc     *allocator.Allocator
	view      ledger.View
	target    []allocator.Rate
	total     []allocator.Rate
	steps     []ledger.Step
	newest    []*ledger.Row // newest row of each node, including this one
	published int64
	urgent    bool
	pending   bool
}

// lights is a cluster of light nodes in virtual time.
type lights struct {
	engine.World // without hosts: only its queue of events
	rng          *rand.Rand
	delay        [][]time.Duration
	loss         float64
	batch        time.Duration
	limit        allocator.Rate
	base         []allocator.Rate
	nodes        []*light
	regions      [][]int
	tiers        bool
	sent         int // datagrams
	largest      int // rows in one bundle
	peak         allocator.Rate
	least        allocator.Rate
}

func newLights(nodes int, tiers bool, loss float64, seed uint64) (*lights, error) {
	w := &lights{
		rng: rand.New(rand.NewPCG(seed, 2)), delay: delays(), batch: batch(nodes), tiers: tiers, loss: loss,
		limit: allocator.Rate(nodes) * 1000 * allocator.Unit,
	}
	w.regions = make([][]int, len(w.delay))
	s := setup(nodes, int64(nodes)*1000)
	dir, doc := ledger.NewDirectory(), s.Document()
	e, err := epoch.Root(doc, dir)
	if err != nil {
		return nil, err
	}
	doc.Canonical()
	w.base = e.Budgets[0].Base
	for i := range nodes {
		n := &light{w: w, index: i, region: i % len(w.delay), newest: make([]*ledger.Row, nodes)}
		w.regions[n.region] = append(w.regions[n.region], i)
		n.led, err = ledger.New(ledger.Config{
			Self: e.Roster[i].ID, Inc: uint64(i+1)<<32 | 1, Term: term, Live: term, EpsPPM: 10_000, Guard: 25 * time.Millisecond,
			Bootstrap: true, Directory: dir,
		}, e, 0)
		if err != nil {
			return nil, err
		}
		if n.alloc, err = allocator.New(doc.Budgets[0].Spec); err != nil {
			return nil, err
		}
		n.target, n.total = make([]allocator.Rate, 2*nodes), make([]allocator.Rate, nodes)
		n.led.SetDemand(0, []allocator.Rate{100 * allocator.Unit, 100 * allocator.Unit})
		w.nodes = append(w.nodes, n)
		w.every(w.rng.Int64N(int64(tick)), tick, func() { n.turn(true) })
	}
	if tiers {
		w.every(int64(tick)/2, tick, w.bundles)
	}
	w.every(0, 5*time.Millisecond, w.check)
	return w, nil
}

func (w *lights) every(first int64, gap time.Duration, do func()) {
	var again func()
	again = func() {
		do()
		w.At(w.Now+int64(gap), engine.Custom, again)
	}
	w.At(first, engine.Custom, again)
}

// share is what the node may enforce now.
func (n *light) share() allocator.Rate {
	n.steps = n.led.Steps(n.w.Now, 0, n.steps)
	return n.steps[0].Rate
}

// check records the extremes of the sum of shares.
func (w *lights) check() {
	var sum allocator.Rate
	for _, n := range w.nodes {
		sum += n.share()
	}
	w.peak = max(w.peak, sum)
	w.least = min(w.least, sum)
}

// turn imitates one turn of the core's loop.
func (n *light) turn(tick bool) {
	now := n.w.Now
	n.led.Control(now)
	n.led.View(now, 0, &n.view)
	if n.alloc.SetCeilings(n.view.Ceilings) != nil || n.alloc.Allocate(n.target, n.view.Demand) != nil {
		return
	}
	for i := range n.total {
		n.total[i] = n.target[i] + n.target[len(n.total)+i]
	}
	if change, _ := n.led.Settle(now, 0, n.total); change > n.w.base[n.index]/100 {
		n.urgent = true
	}
	switch {
	case tick || n.urgent && now-n.published >= int64(gapMin):
		n.urgent, n.published = false, now
		row := n.led.Publish(now, 0)
		n.newest[n.index] = row
		n.w.spread(n, row)
	case n.urgent:
		n.soon(n.published + int64(gapMin))
	}
}

func (n *light) soon(at int64) {
	if n.pending {
		return
	}
	n.pending = true
	n.w.At(at, engine.Custom, func() {
		n.pending = false
		n.turn(false)
	})
}

func (n *light) merge(row *ledger.Row) {
	if n.led.Merge(n.w.Now, row) == ledger.Applied {
		n.newest[row.Node] = row
		n.soon(n.w.Now + int64(n.w.batch))
	}
}

// spread sends a row to all peers or, with two tiers, to the node's region, lenders and
// borrowers.
func (w *lights) spread(n *light, row *ledger.Row) {
	for region, members := range w.regions {
		var to []int
		for _, i := range members {
			if i != n.index && (!w.tiers || region == n.region || n.led.Dealing(ledger.NodeID(i))) {
				to = append(to, i)
			}
		}
		w.carry(n.region, region, to, []*ledger.Row{row}, nil)
	}
}

// carry sends rows to nodes of one region, one datagram per node. The callback then runs for
// each node that receives its datagram.
func (w *lights) carry(from, region int, to []int, rows []*ledger.Row, then func(i int)) {
	if len(to) == 0 {
		return
	}
	w.sent += len(to)
	d := w.delay[from][region] + time.Duration(w.rng.Int64N(int64(2*time.Millisecond)))
	w.At(w.Now+int64(d), engine.Custom, func() {
		for _, i := range to {
			if w.rng.Float64() < w.loss {
				continue
			}
			for _, r := range rows {
				w.nodes[i].merge(r)
			}
			if then != nil {
				then(i)
			}
		}
	})
}

// bundles sends each region's newest rows to one node of every other region, which forwards
// them. The tick and the pair of regions choose sender and receiver.
func (w *lights) bundles() {
	round := int(w.Now / int64(tick))
	for a := range w.regions {
		for b := range w.regions {
			if a == b || len(w.regions[a]) == 0 || len(w.regions[b]) == 0 {
				continue
			}
			from := w.nodes[w.regions[a][(round+b)%len(w.regions[a])]]
			to := w.regions[b][(round+a)%len(w.regions[b])]
			var rows []*ledger.Row
			for _, i := range w.regions[a] {
				if r := from.newest[i]; r != nil {
					rows = append(rows, r)
				}
			}
			w.largest = max(w.largest, len(rows))
			others := slices.DeleteFunc(slices.Clone(w.regions[b]), func(i int) bool { return i == to })
			w.carry(a, b, []int{to}, rows, func(int) { w.carry(b, b, others, rows, nil) })
		}
	}
}

// lightSteps raises one node's demand far above the budget and measures the time until the node
// enforces 99 % of its new target.
func lightSteps(nodes int, tiers bool, loss float64, steps int) (report.Claim, error) {
	w, err := newLights(nodes, tiers, loss, 3)
	if err != nil {
		return report.Claim{}, err
	}
	w.least = w.limit
	w.RunUntil(int64(1500 * time.Millisecond))
	w.sent, w.least = 0, w.limit
	began := w.Now
	quiet := []allocator.Rate{100 * allocator.Unit, 100 * allocator.Unit}
	want := (w.limit - allocator.Rate(nodes-1)*200*allocator.Unit) * 99 / 100
	var took []float64
	for range steps {
		busy := w.nodes[w.rng.IntN(nodes)]
		w.RunUntil(w.Now + w.rng.Int64N(int64(tick)))
		start := w.Now
		busy.led.SetDemand(0, []allocator.Rate{100 * allocator.Unit, 2 * w.limit})
		busy.urgent = true
		busy.soon(w.Now)
		if !await(&w.World, func() bool { return busy.share() >= want }) {
			return report.Claim{}, fmt.Errorf("%d nodes: the busy one got %d of %d", nodes, busy.share(), want)
		}
		took = append(took, float64(w.Now-start)/1e6)
		busy.led.SetDemand(0, quiet)
		busy.urgent = true
		busy.soon(w.Now)
		w.RunUntil(w.Now + int64(1500*time.Millisecond))
	}
	how := "flat"
	if tiers {
		how = "two tiers"
	}
	span := time.Duration(w.Now - began).Seconds()
	fmt.Printf("%4d nodes, %-9s, loss %.0f %%, ledgers only: 99 %% of the target after %s, %.0f datagrams/s per node, %d rows in a bundle, sum of shares %.2f (loans under way) to %.4f of the budget\n",
		nodes, how, loss*100, spread(took), float64(w.sent)/float64(nodes)/span, w.largest, part(w.least, w.limit), part(w.peak, w.limit))
	return report.AtMost("sum of shares over the budget", part(w.peak, w.limit), 1), nil
}

func part(a, b allocator.Rate) float64 { return float64(a) / float64(b) }

// spread formats the mean, p95 and maximum of times in ms.
func spread(ms []float64) string {
	slices.Sort(ms)
	sum := 0.0
	for _, x := range ms {
		sum += x
	}
	return fmt.Sprintf("%.0f ms mean, %.0f p95, %.0f at most (%d steps)", sum/float64(len(ms)), ms[(len(ms)*95-1)/100], ms[len(ms)-1], len(ms))
}
