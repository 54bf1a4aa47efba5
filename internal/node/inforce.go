package node

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

// inForce is an immutable copy of the limiters (for the doors) and planes (for the
// watchdog). The loop replaces it when the core or its budgets change.
type inForce struct {
	budgets gate.Budgets
	planes  []*share.Plane
	limits  map[string]allocator.Rate // by budget
	auto    *epoch.Auto               // nil with a listed roster, and while the node is provisional
}

// putInForce publishes the core's budgets to other goroutines. Loop only, or before it runs.
func (n *Node) putInForce() {
	t, f := n.turn(), &inForce{limits: map[string]allocator.Rate{}}
	for _, b := range t.Core.Budgets() {
		var classes []string
		for _, c := range b.Doc.Spec.Classes {
			classes = append(classes, c.Name)
		}
		f.budgets = append(f.budgets, gate.Budget{Name: b.Name, Classes: classes, Limiter: b.Limiter})
		f.planes = append(f.planes, b.Plane)
		f.limits[b.Name] = b.Doc.Spec.Budget
	}
	if t.Automatic() {
		f.auto = t.Core.Document().Auto
	}
	n.inForce.Store(f)
	n.accounts.Follow(t)
	n.bills.Follow(t)
	n.followFileDigests(t)
	n.followKeys(t)
}

// installed switches the doors to new limiters, because the old ones admit nothing now.
// Loop only.
func (n *Node) installed([]*core.Budget) {
	n.putInForce()
	if !n.reloading {
		n.renewFrontends()
	}
	n.epochs.changed.Store(true)
	n.changes.LogEpoch(n.turn())
}

// renewFrontends points the doors and the handles to the limiters in force.
func (n *Node) renewFrontends() {
	n.handles.Renew(n.inForce.Load().budgets)
	n.frontends.Renew()
}

// setFrontends applies a file to the doors, and has the core plan for those that steer.
func (n *Node) setFrontends(cfg *config.Config) error {
	if err := n.frontends.Set(cfg); err != nil {
		return err
	}
	n.core.Steering().Configure(n.clock.Now(), n.frontends.Steered())
	n.shedsByMemory.Store(slices.ContainsFunc(cfg.Listeners, func(l config.Listener) bool { return l.Shed != nil && l.Shed.Memory > 0 }))
	return nil
}

// ShedsByMemory reports whether a listener in force has shed.memory.
func (n *Node) ShedsByMemory() bool { return n.shedsByMemory.Load() }

// swapFile is [reload.ReloadDeps].Swap. The doors are renewed only at its end, so that the old
// rules never meet the new budgets.
func (n *Node) swapFile(t loop.Turn, cfg *config.Config, changeBudgets func()) error {
	n.reloading = true
	defer func() {
		n.reloading = false
		n.renewFrontends()
	}()
	changeBudgets()
	if err := n.setFrontends(cfg); err != nil {
		return err
	}
	n.loadedConfig = cfg
	n.followKeys(t) // a new door may need the counter
	return t.Core.SetFile(t.Now, epoch.FileOf(cfg.Document()))
}
