package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node/accounts"
	"github.com/subak-io/subak/internal/node/changes"
)

// admin combines the components that together implement web.Backend, the admin interface's view of
// the node.
type admin struct {
	*Node
	*changes.Manager
	*accounts.Accounts
}

// facts collects the input for the status from all components.
func (n *Node) facts(t loop.Turn) status.Facts {
	keys, keyAlarms := n.keys.Status()
	lossAlarms, awaited := n.lossAlarms()
	reload := n.reloader.Status(t)
	if problem := n.rollout.Problem(t); !problem.IsZero() {
		reload.Add(problem)
	}
	reload.Add(fault.Whole(n.frontends.Problems())...)
	var calls uint64
	var domains *api.Domains
	for _, r := range n.RateLimits() {
		calls += r.Calls()
		domains = domains.With(r.Domains())
	}
	unready := cmp.Or(n.frontends.Unready(), n.durable.Unready(), n.checkpointer.Waiting(), n.rollout.Unready(t), n.keys.Unready(), n.opts.Replica.unready(n.keys))
	return status.Facts{
		Turn: t, Config: n.cfg, File: n.owned.loadedConfig, Gossip: n.gossip, Replica: n.opts.Replica != nil, Leaving: n.leaving.Load(), Unready: fault.Fault{What: unready}, Lineage: n.joining.Status(t.Now), Change: n.changes.Summary(t),
		Alarms:     slices.Concat(n.network.Alarms(), n.accounts.Alarms(t), n.bills.Alarms(), n.joining.Alarms(t.Now), n.owned.mergeWatch.limits.alarms(t.Now, t.Core.Document()), n.checkpointAlarms(), lossAlarms, n.incidents.Alarms(t.Now), t.Core.Steering().Alarms(t.Now), n.frontends.Alarms(), n.digests.alarms(), n.clocks.Alarms(), n.frontends.KeyEntryAlarms(), n.keyFiles.Alarms(), keyAlarms, n.opts.Replica.alarms()),
		ServesKeys: n.keys.ServesAlone(), Awaited: awaited, NetworkFault: n.network.Finding().Fault, DiskHangs: n.volume.Hangs(), Starved: n.watchdog.recentStarvation(t.Now),
		Prefilled: api.Status{
			Version: n.opts.Version, Baseline: n.opts.Baseline, Uptime: time.Since(n.started).Seconds(), Dropped: n.drops.Counts(),
			FileDiffers: n.reloader.Differs(t), Overridden: n.reloader.Overridden(t), SetElsewhere: n.reloader.Shared(t), RollingOut: n.rollout.UnderWay(t),
			DifferingReplicas: n.rollout.DifferingReplicas(t), ChangedFile: n.rollout.ChangedFile(t), Pins: t.Core.Document().DescribePins(), Reload: reload, Tenants: n.accounts.HasTenantReport(), Keys: keys, RateLimitCalls: calls, RateLimitDomains: domains,
			Unpriced: n.bills.Spending.Unpriced(time.Now()), PausedConnections: n.frontends.PausedConnections(),
		},
	}
}

func (n *Node) scrape() *status.Scrape {
	s := &status.Scrape{Status: n.cachedStatus("")}
	s.Stalls, s.Silent = n.watchdog.stalls.Load(), n.watchdog.sinceLastBeat(n.clock.Now())
	s.Dropped, s.Limiters = n.drops.Counts(), n.inForce.Load().budgets
	_, s.Suspended = n.clock.Jumps()
	return s
}

// Ready implements web.Backend.
func (n *Node) Ready() (bool, string) {
	s := n.cachedStatus("")
	return s.Ready, s.Reason
}

// Healthy implements web.Backend. It fails only if the main loop has been stalled for ten seconds,
// since nothing else justifies restarting the process.
func (n *Node) Healthy() (bool, string) {
	if silent := n.watchdog.sinceLastBeat(n.clock.Now()); silent > 10*time.Second {
		return false, fmt.Sprintf("the decision loop has been stalled for %.0f s", silent.Seconds())
	}
	return true, "the decision loop runs"
}

// Freeze implements web.Backend. Freezing is a kill switch that returns the node to its fixed share
// of each budget, without help from any peer.
func (n *Node) Freeze(on bool) error {
	if !n.calls.Do(func(t loop.Turn) { t.Core.Freeze(t.Now, loop.WallMillis(), on); n.refreshStatus(t) }) {
		return loop.ErrBusy
	}
	return nil
}

// Sums implements web.Backend. If the main loop does not respond, it returns nil, which leaves a
// gap in the history.
func (n *Node) Sums() []api.Sum {
	sums, _ := loop.Query(n.calls, func(t loop.Turn) ([]api.Sum, error) { return n.owned.board.Sums(t), nil })
	return sums
}

// Shares implements web.Backend.
func (n *Node) Shares() api.Shares { return status.Shares(n.clock.Now(), n.inForce.Load().budgets) }

// Explain implements web.Backend.
func (n *Node) Explain(budget, class, node string) (api.Explanation, error) {
	e, err := loop.Query(n.calls, func(t loop.Turn) (api.Explanation, error) {
		return n.owned.board.Explain(n.facts(t), budget, class, node)
	})
	if err != nil {
		return e, err
	}
	if elsewhere := n.refusals.Elsewhere(context.Background(), e.Budget, e.Class, e.Node); elsewhere != "" {
		e.Words = append(e.Words, elsewhere)
	}
	return e, nil
}

// Steering implements web.Backend.
func (n *Node) Steering() (api.Steering, error) {
	return loop.Query(n.calls, func(t loop.Turn) (api.Steering, error) {
		return api.Steering{Node: n.cfg.Node.Name, Listeners: append([]api.SteeredListener{}, t.Core.Steering().Status(t.Now, true)...)}, nil
	})
}

// Reach implements web.Backend. It probes the seeds, and has peers probe this node. It does not use
// the main loop.
func (n *Node) Reach(ctx context.Context) (api.Reach, error) {
	r, err := n.network.Reach(ctx)
	return status.ReachOf(r), err
}
