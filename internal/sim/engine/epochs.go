package engine

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// InRoster reports whether the configuration lists a node of that name.
func InRoster(d *epoch.Document, name string) bool {
	return slices.ContainsFunc(d.Nodes, func(n epoch.Node) bool { return n.Name == name })
}

func (w *World) recordEpoch(e *ledger.Epoch, d *epoch.Document) {
	if w.Epochs[e.ID] != nil {
		return
	}
	w.Epochs[e.ID] = d
	if w.OnEpoch != nil {
		w.OnEpoch(e)
	}
}

// trackEpoch records the config epochs that h has adopted and activated. The checks use the limits
// of the newest epoch that any node has ever activated.
func (w *World) trackEpoch(h *Host) {
	if !h.Up {
		return
	}
	e := h.Core.Epoch()
	if e.ID != h.epoch {
		w.recordEpoch(e, h.Core.Document())
		if h.epoch != (ledger.EpochID{}) {
			h.Logf("adopts epoch %v", e.ID)
			if lends, _ := h.Loans(); lends {
				w.Seen.AdoptedLent++
			}
		}
		h.epoch = e.ID
	}
	active := h.Ledger.Active()
	if active == h.active {
		return
	}
	h.active = active
	h.ResetStarvationCheck() // the base share may have shrunk, and loans granted from the old one must expire first
	h.Logf("activates epoch %v", active)
	if active.Version > 1 {
		w.Seen.Activated++
	}
	if !w.latestActive.Less(active) {
		return
	}
	c := w.Epochs[active]
	if c == nil {
		w.Fail("epochs", "%s activated epoch %v, which nobody adopted", h.Name, active)
		return
	}
	w.latestActive = active
	for _, s := range w.Budgets {
		s.Limit = 0 // the limit stays 0 if the new epoch has removed the budget
		for _, b := range c.Budgets {
			if b.Name == s.Name {
				s.Limit = b.Spec.Budget
			}
		}
	}
}
