package scenarios

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

const testTick = 200 * time.Millisecond

// world wraps a simulation engine with the settings that tests change. Changes take effect at the
// next call of run. Clocks are exact unless a test changes them.
type world struct {
	*engine.World
	t     testing.TB
	rng   *rand.Rand
	hosts []*host

	delay, jitter time.Duration
	loss          float64
	lost          func(from, to *host) bool // may be nil
	poisson       bool                      // arrivals are random, not evenly spread
	lenient       bool                      // the test breaks the engine's assumptions, and checks the sum of shares itself
	// The nodes run a baseline algorithm instead of the protocol, so only the sum of shares is
	// checked.
	baseline bool
	during   func()             // called after every event; may be nil
	alter    func(*core.Config) // changes the configuration of later incarnations; may be nil

	docs         map[ledger.EpochID]*epoch.Document
	adoptions    engine.Adoptions
	inForce      ledger.EpochID            // the greatest epoch activated anywhere
	limits, sums map[string]allocator.Rate // by budget of that epoch: the limit, and the sum of enforced shares
	limit        allocator.Rate            // the limit of that epoch's first budget
	peak         allocator.Rate            // the highest sum
	served       service
}

type host struct {
	*engine.Host
	w                     *world
	cut                   bool                 // all packets to and from this host are dropped
	load, pendingArrivals [2]float64           // by class: units per second, and arrivals not yet offered
	seen                  func(packet []byte)  // may be nil
	installed             func([]*core.Budget) // may be nil

	incarnation, published int
	drops                  map[string]int
}

// testDocument returns a configuration with one budget of limit units/s and two classes.
func testDocument(limit int64, weights ...int64) *epoch.Document {
	s := engine.DefaultSetup(0, limit, make([][]int64, len(weights)))
	s.Weights = weights
	d := s.Document()
	for i := range d.Nodes {
		d.Nodes[i].Name = fmt.Sprint("n", i)
	}
	b := &d.Budgets[0]
	d.Cluster = "test"
	b.Name = "origin"
	b.Spec.Classes[0].Name = "confirmed"
	b.Spec.Classes[1].Name = "uncleared"
	return d
}

// seeds returns the number of seeds for a random search: n, or a third of n below the full tier.
func seeds(n uint64) uint64 {
	if !tier.Full() {
		return (n + 2) / 3
	}
	return n
}

// sample yields all test cases, or every third one below the full tier.
func sample[T any](cases []T) iter.Seq2[int, T] {
	return func(yield func(int, T) bool) {
		for i, c := range cases {
			if (i%3 == 0 || tier.Full()) && !yield(i, c) {
				return
			}
		}
	}
}

func newWorld(t testing.TB, seed uint64, doc func() *epoch.Document) *world {
	t.Logf("seed %d", seed)
	d := doc()
	s := engine.DefaultSetup(seed, 1, engine.Matrix(len(d.Nodes), func(int, int) int64 { return 0 }))
	s.Amend = func(d *epoch.Document) { *d = *doc() }
	s.JitterPercent, s.TurnLag = 0, 0
	w := &world{
		World: engine.New(s), t: t, rng: rand.New(rand.NewPCG(seed, 1)), delay: 100 * time.Microsecond, limit: d.Budgets[0].Spec.Budget,
		docs: map[ledger.EpochID]*epoch.Document{}, sums: map[string]allocator.Rate{},
	}
	w.Budgets = w.Budgets[:1] // world.check covers the other budgets
	w.Net.Cut = func(i, j int) bool {
		from, to := w.hosts[i], w.hosts[j]
		return from.cut || to.cut || w.lost != nil && w.lost(from, to)
	}
	for _, h := range w.Hosts {
		w.wrap(h)
	}
	return w
}

func (w *world) addHost(name string) *host { return w.wrap(w.AddHost(name, int64(w.delay))) }

// addNode starts a node that is not in the roster.
func (w *world) addNode(name string) *host {
	h := w.addHost(name)
	h.Start(false)
	return h
}

func (w *world) wrap(e *engine.Host) *host {
	h := &host{Host: e, w: w, drops: map[string]int{}}
	w.hosts = append(w.hosts, h)
	h.Outbox = h
	h.Clock = sim.NewClock(0, 0)
	h.Wall = 1
	h.Intercept = func(p engine.Packet) bool { return p.From != nil && h.cut }
	h.Receiving = func(p engine.Packet) {
		if h.seen != nil {
			h.seen(p.Data)
		}
	}
	h.Configure = func(c *core.Config) {
		h.incarnation++
		c.CountDrop = func(reason string) { h.drops[reason]++ }
		installed := c.Installed
		c.Installed = func(budgets []*core.Budget) {
			installed(budgets)
			if h.installed != nil {
				h.installed(budgets)
			}
		}
		if w.alter != nil {
			w.alter(c)
		}
	}
	return h
}

// start bootstraps the cluster and runs until the bases are in force.
func (w *world) start() {
	for _, h := range w.hosts {
		h.Start(true)
	}
	w.run(3100 * time.Millisecond)
}

// Publish counts gossip rows. It never sends a row twice, so the cores see exactly the loss rate
// that the test sets.
func (h *host) Publish(packet []byte, _ bool) {
	h.published++
	h.Host.Publish(packet, false)
}

// id returns the NodeID that this host uses for the named roster member, or -1 if there is no such
// member.
func (h *host) id(name string) ledger.NodeID {
	for _, m := range h.Core.Epoch().Roster {
		if h.Core.NodeName(m.ID) == name {
			return m.ID
		}
	}
	return -1
}

func (w *world) after(d time.Duration, do func()) { w.At(w.Now+int64(d), engine.Custom, do) }

// run advances time, with arrivals every 5 ms and checks after every event.
func (w *world) run(d time.Duration) {
	w.sync()
	const stretch = 5 * time.Millisecond
	end := w.Now + int64(d)
	var feed func()
	feed = func() {
		for _, h := range w.hosts {
			h.arrive(stretch)
		}
		if w.Now+int64(stretch) <= end {
			w.after(stretch, feed)
		}
	}
	w.after(stretch, feed)
	for w.check(); w.Step(end); w.check() {
		if w.during != nil {
			w.follow()
			w.during()
		}
	}
}

// sync applies the settings that the test has changed since the last run to the engine.
func (w *world) sync() {
	w.Net.Loss, w.Net.Jitter = int64(w.loss*1e6), int64(w.jitter)
	for i, h := range w.hosts {
		for j := range w.hosts {
			w.Setup.Delay[i][j] = int64(w.delay)
		}
		h.Check()
	}
}

// follow finds the limits of the greatest epoch that any node has activated.
func (w *world) follow() {
	for _, h := range w.hosts {
		if !h.Up {
			continue
		}
		if id := h.Core.Epoch().ID; w.inForce.Less(id) {
			w.docs[id] = h.Core.Document()
			w.adoptions.Note(h.Name, h.Core.Epoch())
		}
		if id := h.Core.Active(); w.inForce.Less(id) {
			w.inForce = id
			w.limit = w.docs[id].Budgets[0].Spec.Budget
			w.limits = map[string]allocator.Rate{}
			for _, b := range w.docs[id].Budgets {
				w.limits[b.Name] = b.Spec.Budget
			}
		}
	}
}

// boundOf returns the bound on the sum of a budget's shares.
func (w *world) boundOf(budget string) allocator.Rate {
	if limit, active := w.limits[budget]; active {
		return max(limit, w.adoptions.RaisedLimit(budget, w.inForce, w.docs))
	}
	return w.adoptions.AddedLimit(budget, w.inForce, w.docs)
}

// check fails the test on a violation. It adds up the shares of all budgets itself, because the
// engine does not track budgets that a later epoch adds.
func (w *world) check() {
	if w.lenient || w.baseline {
		w.Violation = nil
	}
	if err := w.Err(); err != nil {
		w.t.Fatal(err)
	}
	w.follow()
	clear(w.sums)
	for _, h := range w.hosts {
		if h.Up {
			for b, budget := range h.Core.Budgets() {
				w.sums[budget.Name] += h.shareOf(b)
			}
		}
	}
	for name, sum := range w.sums {
		w.peak = max(w.peak, sum)
		if limit := w.boundOf(name); sum > limit && !w.lenient {
			w.t.Fatalf("at %s the shares of %s add up to %d, over the limit of %d in epoch %v", time.Duration(w.Now), name, sum, limit, w.inForce)
		}
	}
}

// service counts the offered and the admitted units.
type service struct{ offered, admitted float64 }

// arrive offers the requests of one time interval to the host, evenly spread.
func (h *host) arrive(span time.Duration) {
	if !h.Up {
		return
	}
	for k := range h.load {
		mean := h.load[k] * span.Seconds()
		if h.w.poisson {
			mean = poisson(h.w.rng, mean)
		}
		h.pendingArrivals[k] += mean
		for ; h.pendingArrivals[k] >= 1; h.pendingArrivals[k]-- {
			h.w.served.offered++
			if h.Core.Budgets()[0].Limiter.Decide(h.Reading(), k, 1).OK {
				h.w.served.admitted++
			}
		}
	}
}

func (h *host) t() testing.TB { return h.w.t }

// share returns the host's current share of the first budget.
func (h *host) share() allocator.Rate { return h.shareOf(0) }

func (h *host) shareOf(b int) allocator.Rate {
	return h.Core.Budgets()[b].Limiter.Schedule().Share(h.Reading(), nil)
}

// poisson returns a Poisson-distributed number of arrivals with the given mean.
func poisson(rng *rand.Rand, mean float64) (n float64) {
	for t := rng.ExpFloat64(); t < mean; t += rng.ExpFloat64() {
		n++
	}
	return n
}
