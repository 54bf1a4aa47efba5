package share

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

// config describes a cluster of equal nodes. It has two budgets with two equal classes. Tests use the second
// budget, because the first is exempt from most shortcuts.
type config struct {
	doc    *epoch.Document
	size   epoch.Size // of all budgets but the first
	byRate []int      // the nodes whose buckets follow their rate
}

type option func(*config)

// subject returns the budget that tests use.
func (c *config) subject() *epoch.Budget { return &c.doc.Budgets[1] }

func newConfig(nodes int, options ...option) *config {
	c := &config{doc: &epoch.Document{Cluster: "test"}}
	for _, name := range []string{"a", "b"} {
		b := epoch.Budget{Name: name, Unit: "/s", Burst: time.Second, Revocable: true, Spec: allocator.Spec{Budget: limit}}
		for _, class := range []string{"high", "low"} {
			b.Spec.Classes = append(b.Spec.Classes, allocator.ClassSpec{
				Name: class, Reservation: limit / 2, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole,
			})
		}
		c.doc.Budgets = append(c.doc.Budgets, b)
	}
	withNodes(nodes)(c)
	for _, o := range options {
		o(c)
	}
	return c
}

func withNodes(n int) option {
	return func(c *config) {
		var nodes []epoch.Node
		for i := range n {
			nodes = append(nodes, epoch.Node{Name: fmt.Sprint("n", i), Weight: 1})
		}
		c.doc = c.doc.WithNodes(nodes)
	}
}

func withWeight(node int, weight int64) option {
	return func(c *config) {
		c.doc.Nodes[node].Weight = weight
		c.doc = c.doc.WithNodes(c.doc.Nodes)
	}
}

// withBudget changes the budget that tests use.
func withBudget(edit func(*epoch.Budget)) option { return func(c *config) { edit(c.subject()) } }

// withLimit sets the limit for a period, in the given number of equal classes.
func withLimit(units allocator.Rate, period time.Duration, classes int) option {
	return func(c *config) {
		spec, each := &c.subject().Spec, units*unit/allocator.Rate(period/time.Second)/allocator.Rate(classes)
		spec.Budget, spec.Classes = each*allocator.Rate(classes), spec.Classes[:classes]
		for k := range spec.Classes {
			spec.Classes[k].Reservation = each
		}
		if period > time.Second {
			c.size.Period = period
		}
	}
}

// withCopies adds copies of the budget that tests use.
func withCopies(n int) option {
	return func(c *config) {
		for range n {
			b := c.doc.Clone().Budgets[1]
			b.Name = fmt.Sprintf("c%03d", len(c.doc.Budgets))
			c.doc.Budgets = append(c.doc.Budgets, b)
		}
	}
}

func withTakeover(ppm int64) option {
	return withBudget(func(b *epoch.Budget) { b.TakeoverPPM = &ppm })
}

func withBurst(d time.Duration) option { return withBudget(func(b *epoch.Budget) { b.Burst = d }) }

func withByRate(nodes ...int) option { return func(c *config) { c.byRate = nodes } }

// withCap caps the first class at one of three nodes.
func withCap(node int, rate allocator.Rate) option {
	return withBudget(func(b *epoch.Budget) {
		b.Spec.Caps = []rates{{-1, -1, -1}, nil}
		b.Spec.Caps[0][node] = rate
	})
}

func withFairClass(c *config) {
	c.subject().Tenants = []epoch.Tenants{{Class: "high", Keys: 100, Fair: &epoch.Fair{}}}
}

func (c *config) file() epoch.File {
	f := epoch.File{Sizes: epoch.Sizes{}}
	for _, b := range c.doc.Budgets[1:] {
		f.Sizes[b.Name] = c.size
	}
	return f
}
