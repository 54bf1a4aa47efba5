package timed

import (
	"errors"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

// edit applies an operator's change at h, chosen at random from seed.
func (w *world) edit(h *host, seed int64) {
	if !h.Runs() || h.leaving {
		return
	}
	h.CheckExpiry()
	r := sim.NewRand(uint64(seed))
	now, wall := h.Reading(), h.WallMillis()
	p := h.Core.Progress(now)
	var err error
	var made ledger.EpochID
	switch {
	case p.Canary != "" && r.Chance(40):
		_, err = h.Core.Promote(now, wall)
		h.Logf("promotes the trial of %s: %v", p.Canary, err)
	case p.Canary != "" && r.Chance(50):
		_, err = h.Core.Abandon(now, wall)
		h.Logf("abandons the trial of %s: %v", p.Canary, err)
	default:
		ch := w.change(h, &r)
		var plan core.Plan
		plan, err = h.Core.Apply(now, wall, ch)
		made = plan.Epoch
		if err == nil {
			w.seen.Forced += int64(len(ch.Forget))
		}
		h.Logf("edits: epoch %v, forgets %v, canary %q: %v", made, ch.Forget, ch.Canary, err)
	}
	switch {
	case h.died():
		return
	case err == nil:
		w.seen.Edited++
	case !errors.Is(err, core.ErrNotSaved):
		w.seen.EditRefused++
	}
	h.Turn(h.Reading(), true)
}

func (w *world) change(h *host, r *sim.Rand) core.Change {
	ch := core.Change{Replace: r.Chance(30), Revert: true}
	removesNodes := w.drawn.Mode == chaos.ForcedRemoval && r.Chance(60) || r.Chance(10) // often in that mode, rarely in any other
	if removesNodes && w.allHaveState() {
		ch.Forget = w.gone(h, r)
	}
	if len(ch.Forget) > 0 && r.Chance(70) {
		return ch
	}
	d := h.Core.Document().Clone()
	w.redraw(d, r)
	if w.hasTakeover() && r.Chance(50) {
		d.Budgets[r.IntN(len(d.Budgets))].TakeoverPPM = drawTakeover(r)
	}
	w.redrawBurst(d, r)
	ch.Document = d
	if r.Chance(15) {
		ch.Canary = d.Nodes[r.IntN(len(d.Nodes))].Name
	}
	return ch
}

// allHaveState reports whether no running node has lost its state. The roster is changed only then,
// because a change could leave a node without state with too few peers to confirm its restart (rule
// "former-roster"). That node would wait for another change, which is safe but would fail the
// recovery check.
func (w *world) allHaveState() bool {
	return !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.Up && !h.hasState() })
}

// gone picks stopped nodes to declare dead. They can return only as new incarnations (rule
// "force-one-incarnation").
func (w *world) gone(h *host, r *sim.Rand) map[string]uint64 {
	dead := map[string]uint64{}
	for _, o := range w.hosts {
		if !o.Up && o != h && r.Chance(70) {
			dead[o.Name] = 0
		}
	}
	return dead
}

// redraw makes one or two random changes to a configuration. It never raises a limit above its
// initial value, so that the admissions of the entire run can be checked against one rate bound.
func (w *world) redraw(d *epoch.Document, r *sim.Rand) {
	for range 1 + r.IntN(2) {
		b := r.IntN(len(d.Budgets))
		switch r.IntN(6) {
		case 0, 1:
			at := slices.IndexFunc(w.Budgets, func(s *engine.Budget) bool { return s.Name == d.Budgets[b].Name })
			first := allocator.Rate(w.Setup.Limits[at]) * allocator.Unit
			limit(&d.Budgets[b].Spec, sim.Pick(r, first, first/2, first/4), r)
		case 2:
			limit(&d.Budgets[b].Spec, d.Budgets[b].Spec.Budget, r)
		case 3:
			i := r.IntN(len(d.Nodes))
			d.Nodes[i].Weight = 10 + r.Int64N(90)
			for b := range d.Budgets {
				d.Budgets[b].Spec.Weights[i] = d.Nodes[i].Weight
			}
		case 4:
			if w.allHaveState() && !w.stoppedWithoutState() {
				w.changeRoster(d, r)
			}
		case 5:
			w.changeBudgets(d, r)
		}
	}
}

// limit sets a budget's limit, and gives its classes new random reservations.
func limit(s *allocator.Spec, to allocator.Rate, r *sim.Rand) {
	left := to
	for k := range s.Classes {
		part := to / allocator.Rate(len(s.Classes)) * allocator.Rate(50+r.IntN(50)) / 100
		if k == len(s.Classes)-1 {
			part = left
		}
		s.Classes[k].Reservation = part
		left -= part
	}
	s.Budget = to
}

// changeRoster removes a random node from the roster, or adds it.
func (w *world) changeRoster(d *epoch.Document, r *sim.Rand) {
	name := w.hosts[r.IntN(w.Setup.Nodes)].Name
	if !engine.InRoster(d, name) {
		*d = *d.WithNodes(append(slices.Clone(d.Nodes), epoch.Node{Name: name, Weight: 10 + r.Int64N(90)}))
	} else if len(d.Nodes) > 3 {
		*d = *d.Without(func(n string) bool { return n == name })
	}
}

// changeBudgets removes a random budget, or restores one that was removed.
func (w *world) changeBudgets(d *epoch.Document, r *sim.Rand) {
	first := w.Setup.Document()
	b := r.IntN(len(first.Budgets))
	at := slices.IndexFunc(d.Budgets, func(x epoch.Budget) bool { return x.Name == first.Budgets[b].Name })
	if at < 0 {
		d.Budgets = append(d.Budgets, first.WithNodes(d.Nodes).Budgets[b])
	} else if len(d.Budgets) > 1 {
		d.Budgets = slices.Delete(d.Budgets, at, at+1)
	}
}

// oneEpochInForce reports whether all nodes have adopted the same config epoch, and all of its
// members have activated it. That epoch need not be the newest one created, because a newer one may
// have been lost in a crash.
func (w *world) oneEpochInForce() bool {
	for _, h := range w.hosts {
		id := w.hosts[0].Core.Epoch().ID
		if !h.Up || h.Core.Epoch().ID != id {
			return false
		}
		isMember := h.Core.Position() >= 0
		if isMember && h.Ledger.Active() != id {
			return false
		}
	}
	return true
}

// endTrials promotes any canary trial that is in progress, as an operator would.
func (w *world) endTrials() {
	for _, h := range w.hosts {
		if h.Runs() && h.Core.Progress(h.Reading()).Canary != "" {
			_, err := h.Core.Promote(h.Reading(), h.WallMillis())
			h.Logf("promotes what is on trial: %v", err)
			h.Turn(h.Reading(), true)
			if err == nil {
				return
			}
		}
	}
}
