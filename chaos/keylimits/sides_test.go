package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

const month = 30 * 24 * time.Hour

func perMonth(n int64) count.Rule { return count.Rule{Limit: n, Period: month} }

// monthlyRules returns a limit of 100 units for each counting algorithm. The periods are so long
// that no unit is replenished during a test.
func monthlyRules() map[string]count.Rule {
	return map[string]count.Rule{
		"window":   perMonth(100),
		"calendar": {Limit: 100, Period: month, WindowLeft: 4 * 24 * time.Hour},
		"sliding":  {Kind: count.Sliding, Limit: 100, Period: month},
		"bucket":   {Kind: count.Bucket, Limit: 100, Burst: 100, Period: month},
	}
}

// monthlyWindows leaves out the bucket, which conserved_test.go divides.
func monthlyWindows() map[string]count.Rule {
	rules := monthlyRules()
	delete(rules, "bucket")
	return rules
}

// smallWorld returns running nodes with few hash slots, which makes membership changes cheap to
// simulate.
func smallWorld(nodes int) *World {
	w := NewWorld(1, nodes)
	w.Slots = 32
	for _, n := range w.Nodes {
		n.SaveDelay = time.Millisecond
	}
	w.startAll()
	return w
}

// expect sends requests one at a time, to the nodes in turn, and checks how many of them pass.
func (c *client) expect(t *testing.T, requests, pass int, nodes ...*Node) {
	t.Helper()
	c.passed, c.refused = 0, 0
	for i := range requests {
		c.call(nodes[i%len(nodes)])
		c.w.Run(2 * time.Millisecond)
	}
	c.w.Run(second)
	c.want(t, pass, requests-pass)
}

func (w *World) kill(nodes ...*Node) {
	for _, n := range nodes {
		n.Save()
		n.Kill()
	}
	w.Run(3 * second)
}

func (w *World) start(nodes ...*Node) {
	for _, n := range nodes {
		n.Start()
	}
	w.Run(4 * second)
}

func TestRuleSideGetsItsPart_ALoneNodeGetsItsPartOfWhatWasLeftOnce(t *testing.T) {
	t.Parallel()
	for name, rule := range monthlyWindows() {
		t.Run(name, func(t *testing.T) {
			w := smallWorld(3)
			survivor, others := w.Nodes[0], w.Nodes[1:]
			c := w.clientOf(survivor, rule)
			c.expect(t, 40, 40, w.Nodes...)

			w.kill(others...)
			c.expect(t, 5, 5, survivor)
			w.kill(survivor)
			w.start(survivor)
			c.expect(t, 30, 15, survivor)
			if c.last.Retry > count.SideRetry {
				t.Errorf("a key with 40 left gets a Retry-After of %v", c.last.Retry)
			}
			w.Run(2 * time.Minute)
			w.kill(survivor)
			w.start(survivor)
			c.expect(t, 30, 0, survivor)

			w.start(others...)
			c.expect(t, 10, 10, w.Nodes...)
			w.kill(others...)
			c.expect(t, 30, 10, survivor)
			w.start(others...)
			c.expect(t, 30, 20, w.Nodes...)
			w.kill(others...)
			c.expect(t, 1, 0, survivor)
			if c.last.Retry < time.Hour {
				t.Errorf("a key with nothing left gets a Retry-After of %v", c.last.Retry)
			}
		})
	}
}

func TestTheNodesOfASideShareOnePartThroughARestartWithoutCounts(t *testing.T) {
	t.Parallel()
	for name, rule := range monthlyWindows() {
		t.Run(name, func(t *testing.T) {
			w := smallWorld(5)
			owner, other := w.Nodes[0], w.Nodes[1]
			c := w.clientOf(owner, rule)
			c.expect(t, 50, 50, w.Nodes...)
			w.kill(w.Nodes[2:]...)
			c.expect(t, 8, 8, owner, other)
			owner.Kill()
			w.start(owner)
			c.expect(t, 30, 12, owner, other)
			c.expect(t, 1, 0, other)
			if c.last.Retry > count.SideRetry {
				t.Errorf("the node that is not the owner returns a Retry-After of %v", c.last.Retry)
			}
		})
	}
}

func TestASidePaysTrueCostsFromItsPartAndCarriesNoDebtThatFitsTheWindow(t *testing.T) {
	t.Parallel()
	w := smallWorld(3)
	survivor := w.Nodes[0]
	c := w.clientOf(survivor, perHour(90))
	correct := func(by int64) {
		r := c.req
		r.Cost = by
		survivor.Correct(r, c.last.Tag)
		w.Run(second)
	}
	w.kill(w.Nodes[1:]...)
	c.expect(t, 30, 30, survivor)
	correct(-10)
	c.expect(t, 10, 10, survivor)
	correct(25)
	c.expect(t, 5, 0, survivor)
	w.Run(time.Hour)
	c.expect(t, 40, 30, survivor)
}

func TestASideHasItsPartOfEachShortPeriod(t *testing.T) {
	t.Parallel()
	for _, kind := range []count.Kind{count.Window, count.Sliding, count.Bucket} {
		w := smallWorld(3)
		c := w.clientOf(w.Nodes[0], count.Rule{Kind: kind, Limit: 30, Burst: 30, Period: time.Minute})
		w.kill(w.Nodes[1:]...)
		for range 3 {
			c.expect(t, 30, 10, w.Nodes[0])
			w.Run(65 * second)
		}
	}
}
