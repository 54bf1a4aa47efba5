package node

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/epoch"
)

// inForce is an immutable view of the current budgets, for goroutines other than the main loop. The
// frontends use its limiters, and the watchdog uses its planes, which set the limiters' rates. The
// main loop replaces the view when the core or its budgets change.
type inForce struct {
	doc     *epoch.Document
	budgets gate.Budgets
	planes  []*share.Plane
	limits  map[string]allocator.Rate // by budget
	auto    *epoch.Auto               // nil if the configuration lists the nodes, and until the node has joined a cluster
}

// putInForce publishes the core's budgets to other goroutines. Call it only on the main loop, or
// before the loop starts.
func (n *Node) putInForce() {
	t, f := n.turn(), &inForce{limits: map[string]allocator.Rate{}}
	f.doc = t.Core.Document()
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

// installed is called on the main loop when the core has installed new budgets. It switches the
// frontends to the new limiters, because the old ones refuse all requests from then on.
func (n *Node) installed([]*core.Budget) {
	n.putInForce()
	if !n.owned.reloading {
		n.renewFrontends()
	}
	n.epochs.changed.Store(true)
	n.changes.LogEpoch(n.turn())
}

// renewFrontends switches the frontends and the Go library's handles to the current limiters.
func (n *Node) renewFrontends() {
	n.handles.Renew(n.handleLimits())
	n.frontends.Renew()
}

// setFrontends applies cfg to the frontends, and passes the core the listeners that use steering
// (load balancing by computed backend weights).
func (n *Node) setFrontends(cfg *config.Config) error {
	if err := n.frontends.Set(cfg); err != nil {
		return err
	}
	n.owned.core.Steering().Configure(n.clock.Now(), n.frontends.Steered())
	return nil
}

// swapFile implements [changes.ReloadDeps].Swap. It switches the frontends to the new limiters only
// at the end, so that the old file's request rules are never combined with the new file's budgets.
func (n *Node) swapFile(t loop.Turn, cfg *config.Config, changeBudgets func() (refused bool)) error {
	n.owned.reloading = true
	defer func() {
		n.owned.reloading = false
		n.renewFrontends()
	}()
	if changeBudgets() {
		if err := frontend.CheckBudgets(cfg, t.Core.Document()); err != nil {
			return err
		}
	}
	if err := n.setFrontends(cfg); err != nil {
		return err
	}
	n.owned.setConfig(cfg)
	n.followKeys(t) // a new frontend may need the key counter
	return t.Core.SetFile(t.Now, epoch.FileOf(cfg.Document()))
}
