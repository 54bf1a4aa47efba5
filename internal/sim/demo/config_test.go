package demo

import (
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/rig"
)

// parse returns the parsed configuration of node i.
func parse(t *testing.T, i int) *config.Config {
	t.Helper()
	p := script(1000, 1)
	cfg := p.setup("127.0.0.1:9999")
	cfg.Binary = "subak"
	r, err := rig.New("demo-")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close(0)
	c, err := rig.NewCluster(r, cfg)
	if err != nil {
		t.Fatal(err)
	}
	text := c.File(i, "existing")
	parsed, err := config.Parse(p.nodes[i].name+".yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return parsed
}

func TestEveryNodeGetsAConfigurationThatIsValid(t *testing.T) {
	for i, n := range script(1000, 1).nodes {
		c := parse(t, i)
		if c.Node.Name != n.name || len(c.Nodes) != 5 || c.Gossip.Profile != "local" || c.Budgets[0].Insurance != 0 ||
			!strings.HasPrefix(c.Gossip.Listen.String(), n.host+":") || !strings.HasPrefix(c.Admin.Listen.String(), n.host+":") ||
			len(c.Gossip.Seeds) != 5 || !strings.HasPrefix(c.Listeners[0].Listen.String(), n.host+":") || c.Listeners[0].TrustedHops != 1 {
			t.Errorf("%s: %+v", n.name, c)
		}
		if w := c.Warnings(); len(w) > 0 {
			t.Errorf("%s: warnings %v", n.name, w)
		}
	}
}

// idealAllocator returns the allocator that the demo's configuration defines, in the paper's mode.
func idealAllocator(t *testing.T) (*allocator.Allocator, []string) {
	t.Helper()
	c := parse(t, 0)
	spec := c.Specs()[0]
	spec.Mode = allocator.Paper
	a, err := allocator.New(spec)
	if err != nil {
		t.Fatal(err)
	}
	var order []string
	for _, n := range c.Roster() {
		order = append(order, n.Name)
	}
	return a, order
}

func TestTheCentralLimiterServesWhatTheAllocatorWouldAtNoLag(t *testing.T) {
	a, order := idealAllocator(t)
	rapid.Check(t, func(t *rapid.T) {
		p := script(1000, 1)
		offered := newCells(2, 5)
		demand := make([]allocator.Rate, 10)
		for k := range offered {
			for i := range offered[k] {
				fullScale := rapid.SampledFrom([]int{10, 100, 2000}).Draw(t, "most")
				offered[k][i] = float64(rapid.IntRange(0, fullScale).Draw(t, "d"))
				for at, name := range order {
					if name == p.nodes[i].name {
						demand[k*5+at] = allocator.Rate(offered[k][i]) * allocator.Unit
					}
				}
			}
		}
		target := make([]allocator.Rate, 10)
		if err := a.Allocate(target, demand); err != nil {
			t.Fatal(err)
		}
		want := make([]float64, 2)
		for k := range want {
			for i := range 5 {
				want[k] += float64(min(target[k*5+i], demand[k*5+i])) / float64(allocator.Unit)
			}
		}
		if got := centralRates(offered); math.Abs(got[0]-want[0]) > 5 || math.Abs(got[1]-want[1]) > 5 {
			t.Fatalf("offered %v: the central limiter serves %v, the allocator %v", offered, got, want)
		}
	})
}

// centralRates returns the requests/s by class that the central limiter serves of a steady load. The
// burst is so short that it adds at most 4/s.
func centralRates(offered [][]float64) []float64 {
	const seconds = 5
	admit := load.Central([]float64{600, 400}, 20*time.Millisecond, 1)
	served, due := make([]float64, len(offered)), make([]float64, len(offered))
	for ms := range time.Duration(1000 * seconds) {
		for k := range offered {
			for due[k] += sum(offered[k]) / 1000; due[k] >= 1; due[k]-- {
				if admit(k, ms*time.Millisecond) {
					served[k] += 1.0 / seconds
				}
			}
		}
	}
	return served
}
