//go:build linux && idle

package idle

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

var (
	rest   = flag.Duration("rest", 30*time.Second, "how long a new cluster comes to rest before it is measured")
	length = flag.Duration("length", 10*time.Second, "how long a cluster is measured")
)

// measured runs a cluster in a subtest, so that it has stopped before the next one starts.
func measured(t *testing.T, name string, p plan, length time.Duration) (u usage) {
	if !t.Run(name, func(t *testing.T) { u = start(t, p).measure(length) }) {
		t.FailNow()
	}
	return u
}

// expect fails beyond the bound. That is the goal or, for CPU time, which varies between runs, a fifth above it.
func expect(t *testing.T, what string, ratio, goal, bound float64) {
	t.Logf("%s: %.2f, where the goal is at most %v", what, ratio, goal)
	if !(ratio <= bound) {
		t.Errorf("%s is beyond the bound of %v", what, bound)
	}
}

func TestAHundredNodesFormAClusterWithinAMinute(t *testing.T) {
	c := start(t, plan{nodes: 100})
	if c.formed > time.Minute {
		t.Error("that is over a minute")
	}
	c.measure(*length)
	for _, n := range c.nodes {
		live := 0
		for _, m := range n.Status().Members {
			if m.Live || m.Self {
				live++
			}
		}
		if live != len(c.nodes) {
			t.Errorf("%s sees %d nodes live", n.Name, live)
		}
	}
}

func TestSixtyIdleNodesAreCheapAndSixMoreCostLittle(t *testing.T) {
	was := measured(t, "released", plan{nodes: 60, binary: fleet.Released(t)}, *length)
	is := measured(t, "60", plan{nodes: 60}, *length)
	larger := measured(t, "66", plan{nodes: 66}, *length)
	expect(t, "CPU time beside the last release", is.cpu/was.cpu, 1, 1.2)
	expect(t, "packets among 66 beside 60", larger.packets/is.packets, 1.15, 1.15)
}

func TestFortyIdleEdgeNodesAreCheap(t *testing.T) {
	was := measured(t, "released", plan{nodes: 40, edge: true, binary: fleet.Released(t)}, *length)
	is := measured(t, "40", plan{nodes: 40, edge: true}, *length)
	expect(t, "CPU time beside the last release", is.cpu/was.cpu, 1, 1.2)
}

// With many budgets, the exchanges of state are most of the traffic. They are rare, so they are measured for longer.
func TestANameAsTheSeedCostsNoMoreTrafficThanThreeAddresses(t *testing.T) {
	addresses := measured(t, "addresses", plan{nodes: 22, budgets: 999}, 3**length)
	name := measured(t, "name", plan{nodes: 22, budgets: 999, byName: true}, 3**length)
	expect(t, "bytes with a name beside three addresses", name.bytes/addresses.bytes, 1.2, 1.2)
}

func TestHealthyNodesLogNoWarningAtTheirFirstStart(t *testing.T) {
	for name, p := range map[string]plan{"budget": {nodes: 22}, "edge": {nodes: 22, edge: true}, "name": {nodes: 22, byName: true}} {
		t.Run(name, func(t *testing.T) {
			c := start(t, p)
			time.Sleep(*length)
			for _, n := range c.nodes {
				for line := range strings.Lines(n.Log()) {
					if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
						t.Errorf("%s logs: %s", n.Name, line)
					}
				}
			}
		})
	}
}
