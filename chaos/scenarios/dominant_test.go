// These tests run on one goroutine, so the race detector would only slow them down.
//go:build !race

package scenarios

import (
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// caller is a tenant whose calls are charged to two budgets.
type caller struct {
	cost     []int64
	nodes    []int
	estimate []int64 // set if the true cost is known only after the call
}

func (w *tenantWorld) call(name string, perSecond float64, c caller) {
	w.every(perSecond, func() {
		h := w.Hosts[c.nodes[w.random.IntN(len(c.nodes))]]
		var charges []enforce.Ticket
		for b, cost := range c.cost {
			if c.estimate != nil {
				cost = c.estimate[b]
			}
			if cost > 0 {
				r := enforce.Request{Cost: cost, Tenant: uint64(epoch.IDOf(name)), Name: name}
				charges = append(charges, enforce.Ticket{Limiter: h.Core.Budgets()[b].Limiter, Request: r})
			}
		}
		if enforce.DecideAll(h.Reading(), charges) {
			w.got[name]++
			if c.estimate != nil {
				enforce.AdjustAll(h.Reading(), charges, c.cost)
			}
		}
	})
}
