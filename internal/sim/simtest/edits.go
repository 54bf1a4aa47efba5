package simtest

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

// This file has edits of a configuration. Those of a budget change the first one.

// WithLimit sets the limit in units per second, and divides it equally among the classes.
func WithLimit(units int64) func(*epoch.Document) { return WithLimitPer(units, time.Second) }

// WithLimitPer is WithLimit for another period. It sets only the rate: the period is one of the [epoch.Sizes].
func WithLimitPer(units int64, period time.Duration) func(*epoch.Document) {
	return func(d *epoch.Document) {
		spec := &d.Budgets[0].Spec
		spec.Budget = allocator.Rate(units) * allocator.Unit / allocator.Rate(period/time.Second)
		classes := allocator.Rate(len(spec.Classes))
		for k := range spec.Classes {
			spec.Classes[k].Reservation = spec.Budget / classes
		}
		spec.Classes[0].Reservation += spec.Budget % classes
	}
}

// WithBudget adds a copy of the first budget under another name, and then applies the edits to the copy.
func WithBudget(name string, edits ...func(*epoch.Document)) func(*epoch.Document) {
	return func(d *epoch.Document) {
		other := d.Clone()
		other.Budgets[0].Name = name
		for _, edit := range edits {
			edit(other)
		}
		d.Budgets = append(d.Budgets, other.Budgets[0])
	}
}

// WithTakeover lets peers take over a part of each base, in parts per million.
func WithTakeover(ppm int64) func(*epoch.Document) {
	return func(d *epoch.Document) { d.Budgets[0].TakeoverPPM = &ppm }
}

// WithNodes lists further nodes, with a weight of 1.
func WithNodes(names ...string) func(*epoch.Document) {
	return func(d *epoch.Document) {
		nodes := slices.Clone(d.Nodes)
		for _, name := range names {
			nodes = append(nodes, epoch.Node{Name: name, Weight: 1})
		}
		*d = *d.WithNodes(nodes)
	}
}

// WithoutNodes removes nodes from the list.
func WithoutNodes(names ...string) func(*epoch.Document) {
	return func(d *epoch.Document) {
		*d = *d.Without(func(name string) bool { return slices.Contains(names, name) })
	}
}

// WithWeight sets the weight of the node at a position of the list.
func WithWeight(position int, weight int64) func(*epoch.Document) {
	return func(d *epoch.Document) {
		nodes := slices.Clone(d.Nodes)
		nodes[position].Weight = weight
		*d = *d.WithNodes(nodes)
	}
}

// WithAuto turns on automatic membership.
func WithAuto(removeAfter time.Duration) func(*epoch.Document) {
	return func(d *epoch.Document) {
		d.Auto = &epoch.Auto{MaxNodes: 100, JoinsPerSecond: 8, RemoveAfter: removeAfter}
	}
}
