package node

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/epoch"
)

// source returns who declares the limits of the node's configuration.
func (o *Options) source() epoch.Source {
	if o.Program == "" {
		return epoch.Operators
	}
	return epoch.Program(o.Program)
}

// handleLimits returns the limiters for the handles of a program that embeds the node. Call it on the main loop.
func (n *Node) handleLimits() enforce.Limits {
	budgets, expected := n.inForce.Load().budgets, n.rollout.Expected(n.turn())
	if expected == nil {
		return budgets
	}
	return expectedLimits{budgets, expected, enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Clients: -1}, n.clock.Now())}
}

// expectedLimits lets a program get the handle of a class that its code adds, before the cluster has that class.
type expectedLimits struct {
	inForce  enforce.Limits
	expected *epoch.Document
	noShare  *enforce.Limiter
}

// Limiter implements enforce.Limits.
func (e expectedLimits) Limiter(budget, class string) (*enforce.Limiter, int, bool) {
	if l, k, ok := e.inForce.Limiter(budget, class); ok {
		return l, k, true
	}
	return e.noShare, 0, slices.ContainsFunc(e.expected.Budgets, func(b epoch.Budget) bool {
		return b.Name == budget && slices.ContainsFunc(b.Spec.Classes, func(c allocator.ClassSpec) bool { return c.Name == class })
	})
}

// FillBuckets fills the buckets of all budgets. That exceeds the limits, so it is only for a program's unit tests.
func (n *Node) FillBuckets() error {
	_, err := loop.Query(n.calls, func(t loop.Turn) (struct{}, error) {
		for _, b := range t.Core.Budgets() {
			buckets := b.Limiter.Savings()
			for class := range b.Limiter.Classes() {
				_, size := buckets.Level(t.Now, class)
				buckets.Deposit(t.Now, class, size)
			}
		}
		return struct{}{}, nil
	})
	return err
}
