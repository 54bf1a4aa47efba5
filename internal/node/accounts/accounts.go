// Package accounts stores, replicates and reports the totals that a node counts over days and
// months.
//
// It does the I/O for three kinds of durable state (see [durable.Kind]), whose logic is in other
// packages:
//
//	tenants' usage    usage.go, totals.go    package internal/usage
//	allowance counts  allowances.go          package internal/core/allowance
//	bills for models  bills.go               package internal/gateway/spending
//
// Usage and bills are replicated by package internal/durable/parts. This package also serves `subak
// top` (top.go), `subak usage` (usage_report.go and bills_report.go) and `subak correct`
// (correct.go).
//
// ForCore and the methods that take a [loop.Turn] run on the node's main loop, which owns the
// counts. The other methods are safe for concurrent use.
package accounts

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/usage"
)

// Deps holds the dependencies of Accounts on the node.
type Deps struct {
	Config *config.Config        // the configuration at startup
	File   func() *config.Config // the latest configuration; call only on the main loop
	Volume *volume.Volume
	Log    *slog.Logger
	Now    func() int64 // lease clock
	Calls  loop.Calls
	Gaps   durable.Gaps
	Drops  *status.Drops
	RPC    *peer.RPC
	// Peers returns the gossip members. It is called from any goroutine, once the node is running.
	Peers   func() []gossip.Member
	Cluster parts.Cluster // Cluster.Call need not be set
	// Core returns the core, or nil if the node did not start. It is called only after the main
	// loop has ended.
	Core func() *core.Core
	// Calendar, if set, is called with the cluster's current calendar.
	Calendar func(calendar.Calendar)
}

func (d *Deps) hasDisk() bool { return d.Config.Cluster.DataDir != "" }

// Accounts stores and reports the tenants' usage and the allowance counts. Its directories in
// cluster.data_dir are created on first use.
type Accounts struct {
	deps          Deps
	inUse         atomic.Bool // some budget has an allowance, or a class that is shared fairly among tenants
	hasAllowances atomic.Bool
	roster        atomic.Pointer[[]string]
	usage         *usageKind
	totals        *totals
	transfer      *totalsTransfer
	counts        allowanceStore
	names         *nameResolver
	periods       status.Periods // used only on the main loop
	// Some class has a per-tenant limit (tenants.each) but no fair sharing; used only on the main
	// loop.
	bounded bool
}

// New returns empty accounts. The durable driver loads their state from disk.
func New(deps Deps) *Accounts {
	a := &Accounts{deps: deps, counts: allowanceStore{volume: deps.Volume, cfg: deps.Config}, names: newNameResolver(deps)}
	a.usage = newUsageKind(a)
	a.totals = newTotals(deps, a.usage)
	a.transfer = newTotalsTransfer(deps, a.totals, a.usage)
	return a
}

// InUse reports whether any budget in force has a fair class or an allowance.
func (a *Accounts) InUse() bool { return a.inUse.Load() }

// HasTenantReport reports whether Tenants has anything to show. Call it only on the main loop.
func (a *Accounts) HasTenantReport() bool { return a.InUse() || a.bounded }

// ForCore returns the callbacks through which a new core records usage and saves allowance counts.
// A provisional core (of a node that has not joined a cluster) saves nothing.
func (a *Accounts) ForCore(provisional bool) core.Usage {
	c := core.Usage{Record: func(budget, class string, id epoch.TenantID, x tenant.Use) {
		a.usage.count(usage.Class{Budget: budget, Name: class}, id,
			usage.Account{Name: x.Name, Requests: x.Requests, Used: x.Used, Refusals: x.Refusals, Refused: x.Refused})
	}}
	c.Calendar = func(days calendar.Calendar) {
		a.usage.parts.SetCalendar(days)
		a.totals.store.SetCalendar(days, time.Now())
		if a.deps.Calendar != nil {
			a.deps.Calendar(days)
		}
	}
	if a.deps.hasDisk() && !provisional {
		c.Stored = a.counts.stored
		c.Save = a.counts.save
		c.SetAside = a.counts.setAside
	}
	return c
}

// Follow updates the accounts after the core or its budgets have been replaced.
func (a *Accounts) Follow(t loop.Turn) {
	t.Core.Chunked().Handle(chunked.Usage, a.transfer.receive)
	a.bounded = slices.ContainsFunc(t.Core.Budgets(), func(b *core.Budget) bool { return boundsTenants(t.Now, b) })
	fair := slices.ContainsFunc(t.Core.Budgets(), func(b *core.Budget) bool { return len(b.Divisions) > 0 })
	limited := slices.ContainsFunc(t.Core.Budgets(), func(b *core.Budget) bool { return b.Allowance() != nil })
	a.inUse.Store(fair || limited)
	a.hasAllowances.Store(limited)
	if fair && !t.Provisional && !a.deps.Cluster.Leaving() {
		a.usage.parts.Expect()
	}
	roster := t.Core.Document().NodeNames()
	if t.Provisional { // the roster is unknown: with nodes: auto, the file names no other node
		roster = nil
	}
	a.roster.Store(&roster)
	a.adoptUnused(t)
}

// Run replicates the tenants' usage, and transfers totals to and from other nodes, until ctx ends.
func (a *Accounts) Run(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { a.transfer.run(ctx) })
	workers.Go(func() { a.transfer.runTransfers(ctx) })
	return a.usage.Run(ctx)
}

// Alarms reports the first allowance that needs an operator's attention, and any failure to save
// the tenants' usage totals. A tenant that has spent its own allowance raises no alarm.
func (a *Accounts) Alarms(t loop.Turn) (list []api.Alarm) {
	for _, x := range a.allowances(t) {
		spentByTenant := x.State == "spent" && x.Tenant != ""
		if x.State == "ok" || spentByTenant || t.Provisional {
			continue
		}
		f := describeAllowance(&x).WithPrefix("the ")
		if err := a.counts.saveErr; err != nil {
			f = f.WithSuffix(" (" + err.Error() + ")")
		}
		list = append(list, api.NewAlarm(api.AlarmAllowance, f))
		break
	}
	if err := cmp.Or(a.totals.failure(), a.usage.SaveError()); err != nil {
		cause, _, _ := strings.Cut(err.Error(), "\n")
		list = append(list, api.NewAlarm(api.AlarmUsage, fault.New("cannot save the tenants' usage (%s): new counts go to a peer with a disk, "+
			"or wait in memory, where a crash loses them", cause).WithFix("free or replace the disk of cluster.data_dir").WithID("usage")))
	}
	return list
}
