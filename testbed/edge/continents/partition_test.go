//go:build linux && edge

package continents

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/internal/sim/topology"
)

// The figures in docs/internals/benchmarks.md are the output of these tests.

// whole is 100 % of the caps, and the requests that a measurement of measureFor can catch at its two ends.
const whole = 101.5

func nearNodes(n int, flags ...string) layout {
	return layout{binaries: make([]string, n), perRate: 2000, flags: flags, oneWay: func(int, int) time.Duration { return 0 }}
}

// between separates the nodes below first from the others.
func between(first int) func(from, to int) bool {
	return func(from, to int) bool { return from < first != (to < first) }
}

func (c *cdn) wantOutput(t *testing.T, node int, command string, want ...string) {
	t.Helper()
	out, _ := c.machines[node].Run("subak", command)
	for _, words := range want {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), words) {
			t.Errorf("subak %s does not say %q:\n%s", command, words, out)
		}
	}
}

func TestADomainsCapHoldsInEveryNetwork(t *testing.T) {
	defer rig.RaisePriority()()
	f := start(t, nearNodes(4)).flood(t, 0, 3)
	f.wantPercent("no fault", 95, whole, 0, 3)
	for _, c := range []struct {
		name  string
		apart func(from, to int) bool
		least float64
	}{
		{"halves", between(2), 95},
		{"halves, in one direction", func(from, to int) bool { return from < 2 && to >= 2 }, 95},
		{"one from three", between(1), 95},
		{"two nodes apart", func(from, to int) bool { return from*to == 0 && from+to == 3 }, 95},
		{"a chain", func(from, to int) bool { return from-to > 1 || to-from > 1 }, 70},
	} {
		f.cut(c.apart)
		f.settle(c.name)
		f.wantPercent(c.name, c.least, whole, 0, 3)
		f.heal()
		f.settle(c.name + ", healed")
	}
	flapping := f.during(1, func() {
		for range 10 {
			f.cut(between(2))
			time.Sleep(2 * time.Second)
			f.heal()
			time.Sleep(time.Second)
		}
	})
	t.Logf("cuts of 2 s every 3 s: the origins get %.1f %% of their caps", flapping)
}

func TestASideServesItsWeightOfEachCap(t *testing.T) {
	defer rig.RaisePriority()()
	f := start(t, nearNodes(3, "--weights", "6,3,1")).flood(t, 0)
	f.cut(between(1))
	f.settle("the heavy node alone")
	f.wantPercent("the heavy node alone", 57, 61.5, 0)
}

func TestADeployAndARemovalReturnANodesPartOfTheCaps(t *testing.T) {
	defer rig.RaisePriority()()
	f := start(t, nearNodes(4)).flood(t, 0, 1)
	deploy := f.during(2, func() {
		for i := range f.nodes {
			f.nodes[i].Stop(time.Minute)
			time.Sleep(3 * time.Second)
			f.nodes[i].Start(t)
			if out, err := f.machines[i].Run("subak", "health", "--wait"); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
	})
	t.Logf("a rolling deploy: the origins get %.1f %% of their caps", deploy)
	if deploy < 95 {
		t.Error("want at least 95 %")
	}

	f.nodes[3].Kill()
	f.settle("a dead node")
	f.wantPercent("a dead node", 72, 76.5, 0, 1)
	f.wantOutput(t, 0, "status", "n4 is unreachable, so 25 % of what each key has left under the key limits site, visitor is out of reach", "subak forget n4")
	if out, err := f.machines[0].Run("subak", "forget", "n4", "--yes"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	time.Sleep(10 * time.Second)
	f.wantPercent("10 s after subak forget", 95, whole, 0, 1)
}

func TestARemovedNodeClosesItsDomains(t *testing.T) {
	defer rig.RaisePriority()()
	f := start(t, nearNodes(4, "--auto")).flood(t, 0, 3)
	f.cut(between(3))
	f.settle("a node is cut off")
	f.during(1, func() {
		must(t, f.nodes[0].Await(t.Context(), "the removal", func() bool {
			out, err := f.machines[0].Run("subak", "members")
			return err == nil && !strings.Contains(out, "n4")
		}))
		time.Sleep(10 * time.Second)
	})
	f.wantPercent("10 s after its removal", 95, whole, 0)
	if out, err := f.machines[3].Run("subak", "health"); err == nil || f.get(3, f.idle(100), "/", false).status == http.StatusOK {
		t.Errorf("the removed node must be unready, and refuse a calm domain; it says: %s", out)
	}
	f.heal()
	if out, err := f.machines[3].Run("subak", "health", "--wait"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	f.settle("it has joined again")
	f.wantPercent("it has joined again", 95, whole, 0, 3)
}

func TestACapHoldsBetweenTwentyTwoCities(t *testing.T) {
	defer rig.RaisePriority()()
	cities := topology.Cities22()
	l := layout{binaries: make([]string, len(cities.Places)), perRate: 33_334, oneWay: func(from, to int) time.Duration { return cities.OneWay[from][to] }}
	f := start(t, l).flood(t, 0, 21)
	f.wantPercent("no fault", 95, whole, 0, 21)
	for _, c := range []struct {
		name  string
		apart func(from, to int) bool
	}{
		{"halves", between(11)},
		{"seven from fifteen, in one direction", func(from, to int) bool { return from < 7 && to >= 7 }},
	} {
		f.cut(c.apart)
		f.settle(c.name)
		f.wantPercent(c.name, 95, whole, 0, 21)
		f.heal()
		f.settle(c.name + ", healed")
	}
}
