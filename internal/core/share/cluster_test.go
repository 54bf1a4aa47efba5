package share

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// This file runs the components of a few nodes with real ledgers and limiters, in virtual time. Rows and
// messages arrive at the end of the step in which they were sent.

const (
	tick  = 200 * time.Millisecond
	term  = 3 * time.Second
	unit  = allocator.Unit
	limit = 1200 * unit
	base  = limit / 3
)

type rates = []allocator.Rate

type cluster struct {
	t      *testing.T
	config *config
	dir    *ledger.Directory
	record *epoch.Record // the newest epoch
	nodes  []*node
	now    int64
	step   time.Duration // between two readings of the meters; it divides the tick
	queue  []func()      // deliveries
	// each is called after every step, and may be nil.
	each func()
}

type node struct {
	Components
	c      *cluster
	local  *local.Node
	led    *ledger.Ledger
	claims *sharedbucket.WholeBursts

	down, leaving bool
	parts         map[ledger.Tag][]byte // extension fields that replace the node's own
	drops         map[string]int
	sampled       Sampled
	sent          []sharedbucket.Message
	urgentRows    int

	standing ledger.Standing
	active   ledger.EpochID
}

// noQuotas is the [Quotas] of a node without proxies.
type noQuotas struct{}

func (noQuotas) Floor(int64, *Budget) allocator.Rate                          { return 0 }
func (noQuotas) Extend(_ int64, _ *Budget, steps []ledger.Step) []ledger.Step { return steps }
func (noQuotas) Entitle(int64, *Budget, []bucket.Step)                        {}
func (noQuotas) Replace(int64, []*Budget, []*Budget)                          {}

// started returns three nodes that use their bases, and have full buckets at a limit per second.
func started(t *testing.T, options ...option) *cluster {
	t.Helper()
	c := bootstrapped(t, newConfig(3, options...))
	c.run(1200 * time.Millisecond)
	return c
}

// bootstrapped returns a cluster at the moment when its nodes may use their bases.
func bootstrapped(t *testing.T, cfg *config) *cluster {
	t.Helper()
	c := &cluster{t: t, config: cfg, dir: ledger.NewDirectory(), now: int64(time.Hour), step: tick}
	root, err := epoch.Root(cfg.doc, c.dir)
	c.check(err)
	c.record, err = epoch.Decode(root.ID, root.Body, c.dir)
	c.check(err)
	for i := range cfg.doc.Nodes {
		c.start(i, nil, true)
	}
	c.now += int64(term)
	c.run(2 * tick)
	c.step = tick / 2
	return c
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// start starts a process of a node under the newest epoch. The hooks see the drafted budgets.
func (c *cluster) start(i int, stored *ledger.Stored, founds bool, hooks ...func(*node, []*Budget)) *node {
	c.t.Helper()
	n := &node{c: c, claims: &sharedbucket.WholeBursts{}, drops: map[string]int{}, parts: map[ledger.Tag][]byte{}}
	name, e := fmt.Sprint("n", i), c.record.Epoch
	id := c.dir.Intern(name)
	var err error
	n.led, err = ledger.New(ledger.Config{
		Self: id, Inc: uint64(c.now) + uint64(i), Term: term, Live: term, EpsPPM: 10_000, Guard: 25 * time.Millisecond,
		Bootstrap: founds, Durable: true, Stored: stored, Directory: c.dir,
	}, e, c.now)
	c.check(err)
	n.local = &local.Node{
		Name: name, ID: id, Dir: c.dir, Ledger: n.led, Tick: tick, Term: term, Live: term, CountDrop: func(reason string) { n.drops[reason]++ },
		Epoch: e, Pos: e.Position(id), File: c.config.file(), Founds: founds, Until: math.MaxInt64,
	}
	n.Components = New(n.local, Clock{}, Loans{n.led}, noQuotas{})
	if slices.Contains(c.config.byRate, i) {
		n.claims.Claim(math.MaxInt64)
	}
	n.Sizing.Begin(c.now, n.claims)
	n.Exchange.SendMessage = n.send
	n.attach(ledger.TagTraffic, n.Traffic.AppendPart)
	n.attach(ledger.TagTurns, n.Turns.AppendPart)
	n.attach(ledger.TagBuckets, n.Exchange.AppendPart)
	budgets, err := n.Builder.Draft(c.now, c.record)
	c.check(err)
	for _, hook := range hooks {
		hook(n, budgets)
	}
	n.led.Control(c.now)
	n.Builder.Replace(c.now, budgets)
	if i == len(c.nodes) {
		c.nodes = append(c.nodes, nil)
	}
	c.nodes[i] = n
	return n
}

// restart replaces a node's process by one with its saved state.
func (c *cluster) restart(i int, hooks ...func(*node, []*Budget)) *node {
	c.t.Helper()
	return c.start(i, new(c.nodes[i].led.Stored()), false, hooks...)
}

func (n *node) attach(tag ledger.Tag, write local.PartWriter) {
	n.local.Attach(tag, func(now int64, dst []byte) []byte {
		if part, replaced := n.parts[tag]; replaced {
			return append(dst, part...)
		}
		return write(now, dst)
	})
}

func (n *node) send(to string, note []byte) {
	m, _ := sharedbucket.Parse(note)
	n.sent = append(n.sent, m)
	id, _ := n.c.dir.Lookup(to)
	n.c.queue = append(n.c.queue, func() {
		if peer := n.c.nodes[id]; !peer.down {
			peer.Exchange.ReceiveMessage(n.c.now, n.local.Name, note)
		}
	})
}

// derive applies the options to a child of parent, which becomes the newest epoch.
func (c *cluster) derive(parent *epoch.Record, edit epoch.Edit, options ...option) *epoch.Record {
	c.t.Helper()
	c.config.doc = c.config.doc.Clone()
	for _, o := range options {
		o(c.config)
	}
	edit.Document = c.config.doc.Clone()
	var err error
	c.record, err = parent.Child(edit, c.dir)
	c.check(err)
	for _, n := range c.nodes {
		c.check(n.led.Learn(c.record.Epoch))
	}
	return c.record
}

// change makes all running nodes adopt a new epoch.
func (c *cluster) change(options ...option) {
	c.t.Helper()
	c.derive(c.record, epoch.Edit{}, options...)
	for _, n := range c.running() {
		n.adopt()
	}
}

// adopt makes a node adopt the newest epoch.
func (n *node) adopt() {
	c := n.c
	c.t.Helper()
	n.local.File = c.config.file()
	budgets, err := n.Builder.Draft(c.now, c.record)
	c.check(err)
	c.check(n.led.Adopt(c.now, c.record.Epoch))
	n.local.Epoch, n.local.Pos = c.record.Epoch, c.record.Epoch.Position(n.local.ID)
	n.Builder.Replace(c.now, budgets)
}

func (c *cluster) running() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.down })
}

func (c *cluster) run(d time.Duration) {
	c.t.Helper()
	for end := c.now + int64(d); c.now < end; {
		c.now += int64(c.step)
		for _, n := range c.nodes {
			if !n.down {
				n.turn(c.atTick())
			}
		}
		for len(c.queue) > 0 {
			deliver := c.queue[0]
			c.queue = c.queue[1:]
			deliver()
		}
		if c.each != nil {
			c.each()
		}
	}
}

func (c *cluster) atTick() bool { return c.now%int64(tick) < int64(c.step) }

// within runs until the condition is true, and returns how long that took.
func (c *cluster) within(timeout time.Duration, what string, condition func() bool) (took time.Duration) {
	c.t.Helper()
	for ; !condition(); took += c.step {
		if took >= timeout {
			c.t.Fatalf("not within %v: %s", timeout, what)
		}
		c.run(c.step)
	}
	return took
}

// turn runs the steps in the order that the package's documentation gives.
func (n *node) turn(atTick bool) {
	now := n.c.now
	n.local.WallMillis = uint64(now / 1e6)
	n.sampled = n.Sampler.Sample(now, n.leaving)
	if atTick {
		n.Set.Tick(now)
	}
	n.led.Control(now)
	if standing, active := n.led.Standing(), n.led.Active(); standing != n.standing || active != n.active {
		n.standing, n.active = standing, active
		n.Set.MarkAll()
	}
	n.Planner.Settle(now)
	if n.local.Urgent {
		n.urgentRows++
	}
	if atTick || n.local.Urgent || n.sampled.Jumped {
		n.publish(now)
	} else {
		n.Installer.Install(now)
	}
}

func (n *node) publish(now int64) {
	n.local.Urgent = false
	n.led.Remember(now)
	n.led.Saved()
	row := n.led.Publish(now, 0)
	if !n.led.Quiet() {
		n.Set.MarkLent(row)
	}
	n.Installer.Install(now)
	n.local.WriteParts(now, row)
	n.c.queue = append(n.c.queue, func() {
		for _, peer := range n.c.nodes {
			before := peer.led.PeerRow(row.Node)
			if peer != n && !peer.down && peer.led.Merge(now, row) == ledger.Applied {
				peer.Set.MarkRow(before, row)
			}
		}
	})
}

// crash stops a node, and waits until its peers count it as unreachable.
func (c *cluster) crash(i int) {
	c.nodes[i].down = true
	c.run(term + 2*tick)
}

func (n *node) budget() *Budget { return n.Set.Budgets()[1] }

// share returns the rate that the node enforces, in total and by class.
func (n *node) share() (allocator.Rate, rates) {
	classes := make(rates, n.budget().Classes())
	return n.budget().Limiter.Schedule().Share(n.c.now, classes), classes
}

func (n *node) total() allocator.Rate { return n.budget().Limiter.Schedule().Share(n.c.now, nil) }

// level returns the tokens and the size of the node's bucket, in whole units.
func (n *node) level() (tokens, size int64) {
	tokens, size = n.budget().Limiter.Savings().Level(n.c.now, -1)
	return int64(math.Round(float64(tokens) / 1e6)), int64(math.Round(float64(size) / 1e6))
}

// demands makes a node without requests report a demand in units per second, by class.
func (n *node) demands(units ...allocator.Rate) {
	for k := range units {
		units[k] *= unit
	}
	n.led.SetDemand(1, units)
	n.Set.Mark(1)
}

// presses makes a node without requests report a pressure.
func (n *node) presses(p ledger.Pressure) {
	p.Section = 1
	n.led.SetPressure(p)
	n.Set.Mark(1)
}

// offer sends requests of the first class at once, and returns how many are admitted.
func (n *node) offer(requests int) (admitted int) {
	for range requests {
		if n.budget().Limiter.Decide(n.c.now, 0, 1).OK {
			admitted++
		}
	}
	return admitted
}

// wantTotals checks the rates that the nodes enforce, in units per second and to within 1/s.
func (c *cluster) wantTotals(what string, units ...allocator.Rate) {
	c.t.Helper()
	var got rates
	for _, n := range c.nodes {
		got = append(got, n.total())
	}
	wantRates(c.t, what, got, units...)
}

func wantRates(t *testing.T, what string, got rates, units ...allocator.Rate) {
	t.Helper()
	if !slices.EqualFunc(got, units, func(g, u allocator.Rate) bool { return g >= (u-1)*unit && g <= (u+1)*unit }) {
		t.Errorf("%s: got %v, want %v units", what, got, units)
	}
}
