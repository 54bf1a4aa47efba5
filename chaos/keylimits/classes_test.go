package keylimits

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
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
	times       []time.Duration   // of the admitted requests
	passed      []int             // by class
	claim       replication.Claim // of the requests that are sent from now on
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

func (d *domain) send(n *Node, class int, claim replication.Claim, done func(replication.Verdict)) {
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

// The results are in docs/internals/benchmarks.md.
func TestVisitorsOfAFloodedDomainAreServedAtAllPoPs(t *testing.T) {
	t.Parallel()
	domains := 16
	if !tier.Full() {
		domains = 4
	}
	one, got := floodDomains(lan(1), domains, 10*second), floodDomains(worldwide(*pops), domains, 10*second)
	t.Logf("one node: %v", &one)
	t.Attr("row", "Cleared visitors in the flood | "+got.String())
	// Responses take up to 150 ms longer to one PoP than to another, and the tokens of that time can fall
	// into the same second.
	if got.busiestSecond > 2*domainCap+15 || got.least < 95 || got.pages.WholePercent() < one.pages.WholePercent()-2 {
		t.Error("the PoPs must keep the cap, use it, and serve the pages that one node serves")
	}
}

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

func TestClassesGetTheirReservesAndBorrowByPriority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ reserves, offered, want []int64 }{
		{[]int64{60, 40}, []int64{1000, 1000}, []int64{60, 40}},
		{[]int64{60, 40}, []int64{20, 1000}, []int64{20, 80}},
		{[]int64{60, 40}, []int64{1000, 10}, []int64{90, 10}},
		{[]int64{60, 40}, []int64{0, 90}, []int64{0, 90}},
		{[]int64{100, 0}, []int64{30, 1000}, []int64{30, 70}},
		{[]int64{100, 0}, []int64{1000, 1000}, []int64{100, 0}},
		{[]int64{10, 80, 10}, []int64{1000, 0, 1000}, []int64{90, 0, 10}},
		{[]int64{50, 10, 40}, []int64{0, 1000, 1000}, []int64{0, 60, 40}},
		{[]int64{100}, []int64{1000}, []int64{100}},
	} {
		const length = 20
		w := lan(3)
		d := w.domain(slices.Clone(c.reserves)...)
		for class, rate := range c.offered {
			if rate > 0 {
				d.flood(w.Nodes, class, float64(rate)/3, (length+3)*second)
			}
		}
		w.Run(3 * second)
		clear(d.passed)
		w.Run(length * second)
		for class, want := range c.want {
			if got := int64(d.passed[class] / length); got < want-4 || got > want+4 {
				t.Errorf("reserves %v, offered %v: class %d got %d/s, want %d/s", c.reserves, c.offered, class, got, want)
			}
		}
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

func TestClassesOutlastTheOwnersCrashAndAPartitionAtMostDoublesTheCap(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault func(w *World, owner *Node)
		most  int // per second
	}{
		"crash":  {func(_ *World, owner *Node) { owner.Kill() }, 105},
		"deploy": {func(_ *World, owner *Node) { owner.Stop(false) }, 100},
		"pause":  {func(_ *World, owner *Node) { owner.Pause(3 * second) }, 110},
		"4 to 2": {func(w *World, _ *Node) { w.cut(func(a, b int) bool { return a < 4 != (b < 4) }) }, 145},
		"3 to 3": {func(w *World, _ *Node) { w.cut(func(a, b int) bool { return a < 3 != (b < 3) }) }, 210},
	} {
		const length = 20
		w := lan(6)
		d := w.domain(60, 40)
		owner := w.Nodes[slices.IndexFunc(w.Nodes, func(n *Node) bool { return n.Core.OwnerOf(d.req.ID) == n.Name })]
		others := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *Node) bool { return n == owner })
		d.flood(others, uncleared, 300, (length+2)*second)
		w.Run(2 * second)
		c.fault(w, owner)
		d.times = nil
		var asked, served int
		for range length {
			for _, n := range others {
				for range 4 {
					asked++
					d.call(n, cleared, func(ok bool, _ time.Duration) {
						if ok {
							served++
						}
					})
				}
			}
			w.Run(second)
		}
		t.Logf("%s: %d/s, %d of %d cleared requests", name, len(d.times)/length, served, asked)
		if rate := len(d.times) / length; rate > c.most || rate < 95 || served < asked*98/100 {
			t.Errorf("%s: the origin got %d/s, and %d of %d cleared requests passed", name, rate, served, asked)
		}
	}
}
