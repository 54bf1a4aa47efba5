package engine

import (
	"slices"

	"github.com/subak-io/subak/allocator"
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
			h.Logf("adopts epoch %v, a child of %v, with %d members and %d declared dead", e.ID, e.Parent, len(e.Roster), len(e.Forced))
			if lends, _ := h.Loans(); lends {
				w.Seen.AdoptedLent++
			}
		}
		h.epoch = e.ID
		w.adoptions.Note(h.Name, e)
		w.boundAdded()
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
	w.boundAdded()
}

func (w *World) boundAdded() {
	for _, s := range w.Budgets {
		s.added = w.adoptions.AddedLimit(s.Name, w.latestActive, w.Epochs)
		s.raised = w.adoptions.RaisedLimit(s.Name, w.latestActive, w.Epochs)
	}
}

// Adoptions records which nodes have ever adopted each epoch. The zero value is empty.
type Adoptions struct {
	nodes   map[ledger.EpochID]map[string]bool
	scaling []ledger.EpochID // the adopted epochs whose higher limits need no activation
}

// Note records that a node has adopted an epoch.
func (a *Adoptions) Note(node string, e *ledger.Epoch) {
	id := e.ID
	if a.nodes == nil {
		a.nodes = map[ledger.EpochID]map[string]bool{}
	}
	if a.nodes[id] == nil {
		a.nodes[id] = map[string]bool{}
		if e.Scales {
			a.scaling = append(a.scaling, id)
		}
	}
	a.nodes[id][node] = true
}

// RaisedLimit returns the highest limit of a budget in the epochs after active that some node has adopted,
// apart from trials (rule "own-fraction").
func (a *Adoptions) RaisedLimit(budget string, active ledger.EpochID, docs map[ledger.EpochID]*epoch.Document) (limit allocator.Rate) {
	for _, id := range a.scaling {
		if !active.Less(id) {
			continue
		}
		for _, b := range docs[id].Budgets {
			if b.Name == budget {
				limit = max(limit, b.Spec.Budget)
			}
		}
	}
	return limit
}

// AddedLimit returns the bound of a budget that the epoch active lacks: its highest limit in the later
// epochs that a majority of their members has adopted (rule "added-by-majority").
func (a *Adoptions) AddedLimit(budget string, active ledger.EpochID, docs map[ledger.EpochID]*epoch.Document) (limit allocator.Rate) {
	for id, nodes := range a.nodes {
		if !active.Less(id) {
			continue
		}
		d, members := docs[id], 0
		for _, n := range d.Nodes {
			if nodes[n.Name] {
				members++
			}
		}
		for _, b := range d.Budgets {
			if b.Name == budget && 2*members > len(d.Nodes) {
				limit = max(limit, b.Spec.Budget)
			}
		}
	}
	return limit
}
