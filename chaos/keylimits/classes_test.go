package keylimits

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/internal/sim/visitors"
)

const (
	domainCap          = 100 // per second, and the burst
	cleared, uncleared = 0, 1
)

// domain is a key of 100/s whose bucket is divided among classes.
type domain struct {
	w           *World
	req         replication.Request
	classes     []count.Class
	times       []time.Duration    // of the admitted requests
	passed      []int              // by class
	claim       replication.Intent // of the requests that are sent from now on
	waiting     map[*Node]int
	mostWaiting int
}

func (w *World) domain(percents ...int64) *domain {
	for i := range percents {
		percents[i] *= count.Whole / 100
	}
	rule := count.Rule{Kind: count.Bucket, Limit: domainCap, Burst: domainCap, Period: second}
	return &domain{
		w: w, req: replication.Request{ID: w.NewID(), Rule: rule, Cost: 1},
		classes: count.Classes(percents), passed: make([]int, len(percents)), waiting: map[*Node]int{},
	}
}

// call sends one request. done may be nil.
func (d *domain) call(n *Node, class int, done func(served bool, wait time.Duration)) {
	began := d.w.Now
	d.send(n, class, d.claim, func(v replication.Verdict) {
		if done != nil {
			done(v.OK, d.w.Now-began)
		}
	})
}

func (d *domain) send(n *Node, class int, claim replication.Intent, done func(replication.Verdict)) {
	decided := func(v replication.Verdict) {
		if v.OK {
			d.times = append(d.times, d.w.Now)
			d.passed[class]++
		}
		done(v)
	}
	n.With(func(core *replication.Core, now int64) {
		if v, ok := core.TakeClass(now, &d.req, &d.classes[class], claim); ok {
			decided(v)
			return
		}
		d.waiting[n]++
		d.mostWaiting = max(d.mostWaiting, d.waiting[n])
		core.WaitClass(now, &d.req, &d.classes[class], claim, &replication.Waiter{Done: func(v replication.Verdict) { d.waiting[n]--; decided(v) }})
	})
}

// flood schedules requests at random times, at the given rate in each of the nodes.
func (d *domain) flood(nodes []*Node, class int, rate float64, length time.Duration) {
	end := d.w.Now + length
	var next func()
	next = func() {
		d.w.After(time.Duration(d.w.Rand.ExpFloat64()/rate/float64(len(nodes))*float64(second)), func() {
			if d.w.Now < end {
				d.call(nodes[d.w.Rand.IntN(len(nodes))], class, nil)
				next()
			}
		})
	}
	next()
}

// visit schedules page loads of cleared visitors at all nodes.
func (d *domain) visit(tally *visitors.Tally, seed uint64, rate float64, length time.Duration) {
	traffic := visitors.Traffic{Pages: visitors.Typical(), Rate: rate, Nodes: slices.Repeat([]int{1}, len(d.w.Nodes))}
	for _, v := range traffic.Visits(seed, length) {
		load := tally.Begin(v.Page)
		for _, offset := range v.Page {
			d.w.After(v.At+offset, func() { d.call(d.w.Nodes[v.Node], cleared, load.End) })
		}
	}
}

// busiest returns the highest number of admitted requests in any interval of the given length.
func (d *domain) busiest(length time.Duration) (most int) {
	for i, at := range d.times {
		end, _ := slices.BinarySearch(d.times, at+length)
		most = max(most, end-i)
	}
	return most
}

// worldwide returns running nodes in the 22 cities, with several in each if there are more.
func worldwide(n int) *World {
	w, cities := NewWorld(1, n), topology.Cities22()
	w.Slots, w.Delay = 64, func(from, to *Node) time.Duration {
		return max(time.Millisecond, cities.OneWay[from.Index%len(cities.Places)][to.Index%len(cities.Places)])
	}
	w.startAll()
	return w
}

func lan(n int) *World {
	w := NewWorld(1, n)
	w.Slots = 64
	w.startAll()
	return w
}

// floodedDomains is the outcome of a flood against several domains, whose visitors load pages.
type floodedDomains struct {
	pages                visitors.Tally
	busiestSecond, least int // the highest and the lowest over the domains; least is per cent of the cap
	mostWaiting          int
}

// floodDomains floods every second domain at three nodes, and the others at all nodes.
func floodDomains(w *World, domains int, length time.Duration) (f floodedDomains) {
	const floodRate, visitorRate = 1500, 10
	var all []*domain
	for i := range domains {
		d, from := w.domain(60, 40), w.Nodes
		if i%2 == 0 {
			from = from[:min(3, len(from))]
		}
		d.flood(from, uncleared, floodRate/float64(len(from)), length+3*second)
		d.visit(&f.pages, uint64(i+1), visitorRate, length)
		all = append(all, d)
	}
	w.Run(length + 4*second)
	f.least = 1000
	for _, d := range all {
		f.busiestSecond, f.mostWaiting = max(f.busiestSecond, d.busiest(second)), max(f.mostWaiting, d.mostWaiting)
		f.least = min(f.least, len(d.times)*100/int(domainCap*(length+3*second)/second))
	}
	return f
}

func (f *floodedDomains) String() string {
	return fmt.Sprintf("%d of %d pages whole; a request waits %v (median), %v (p99); busiest second %d; at least %d %% of the cap used; at most %d wait at a node",
		f.pages.Whole, f.pages.Pages, f.pages.Wait(50).Round(time.Millisecond), f.pages.Wait(99).Round(time.Millisecond), f.busiestSecond, f.least, f.mostWaiting)
}

var pops = flag.Int("pops", 22, "the number of simulated PoPs in which domains are flooded")

func TestRuleClassLeavesReserve_APageArrivesWholeDuringAFlood(t *testing.T) {
	t.Parallel()
	w := lan(5)
	d := w.domain(60, 40)
	d.flood(w.Nodes[:3], uncleared, 500, 20*second)
	w.Run(2 * second)
	for _, n := range w.Nodes {
		for range 58 {
			d.call(n, cleared, nil)
		}
		w.Run(2 * second)
	}
	if want := 5 * 58; d.passed[cleared] != want {
		failChecker(t, d.passed[cleared], want, "%d of %d requests within the reserve passed", d.passed[cleared], want)
	}
	if most := d.busiest(second); most > 2*domainCap {
		t.Errorf("%d requests passed in one second", most)
	}
}

func TestRuleClassWaitsBounded_AFloodDoesNotPileUpBehindADistantOwner(t *testing.T) {
	t.Parallel()
	w := apart(3)
	d := w.domain(60, 40)
	d.flood(w.Nodes, uncleared, 10_000, 2*second)
	w.Run(3 * second)
	if d.mostWaiting > 2*domainCap {
		failChecker(t, d.mostWaiting, 2*domainCap, "%d requests waited at one node", d.mostWaiting)
	}
}

func TestNavigationsAreChallengedAtEveryNodeOnlyWhileTheClassIsFlooded(t *testing.T) {
	t.Parallel()
	w := lan(4)
	for flooded := range w.Nodes {
		d := w.domain(60, 40)
		d.flood(w.Nodes, uncleared, 19, 5*second)
		if passed := d.navigate(w.Nodes, 4, 5*second); passed != 20 {
			t.Fatalf("%d of 20 navigations passed at 80 %% of the cap", passed)
		}
		d.flood(w.Nodes[flooded:flooded+1], uncleared, 130, 20*second)
		w.Run(12 * second)
		if passed := d.navigate(w.Nodes, 20, 7*second); passed > 0 {
			t.Fatalf("%d navigations passed in a flood", passed)
		}
		w.Run(4 * second)
		if passed := d.navigate(w.Nodes, 20, second); passed != 20 {
			t.Fatalf("%d of 20 navigations passed four seconds after the flood", passed)
		}
	}
}
