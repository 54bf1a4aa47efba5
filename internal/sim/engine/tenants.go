package engine

import (
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim"
)

// hashCurves adds what the targets of fair classes depend on beside the ledger's view.
func hashCurves(view *sim.Hash, b *core.Budget) {
	for _, d := range b.Divisions {
		if d == nil {
			continue
		}
		for _, curve := range d.Curves {
			view.Add(uint64(len(curve)))
			for _, g := range curve {
				view.Add(uint64(g.Demand))
				view.Add(uint64(g.Weight))
			}
		}
	}
}
