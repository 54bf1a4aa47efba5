package core

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/core/tenants"
	"github.com/subak-io/subak/internal/model/epoch"
)

// WallOrigin is [local.WallOrigin].
const WallOrigin = local.WallOrigin

// Usage configures the recording and persistence of tenant usage and allowances. Every field is
// optional.
type Usage struct {
	Record tenants.Recorder
	// Calendar is called with the calendar in force, at startup and whenever it changes.
	Calendar func(calendar.Calendar)
	// Stored, Save and SetAside are as in [allowance.Config]. Stored may come from another lineage
	// (another bootstrap of the cluster).
	Stored   *allowance.Stored
	Save     func(allowance.Stored) error
	SetAside func() error
	// Inherited holds allowance counts to merge at startup: results of [Accounts.Counts] from any
	// processes and lineages, in any order. If Inherited is not nil, the node is not treated as
	// starting for the first time.
	Inherited [][]byte
}

// Accounts holds the accounting that spans longer periods: each tenant's usage, the credits that
// classes earn by lending, and daily or monthly totals (allowances). Only the core's goroutine may
// use it.
type Accounts struct {
	node       *local.Node
	shares     *share.Set
	builder    *share.Builder
	credits    *classCredits
	tenants    *tenants.Tracker
	allowances *allowance.Tracker

	onCalendar func(calendar.Calendar) // may be nil
}

func newAccounts(cfg *Config, node *local.Node, shares share.Components, chunks *chunked.Transport) *Accounts {
	a, u := &Accounts{node: node, shares: shares.Set, builder: shares.Builder, onCalendar: cfg.Usage.Calendar}, cfg.Usage
	a.tenants = tenants.New(a.node, a.shares, u.Record)
	a.allowances = allowance.New(allowance.Config{
		Self: cfg.Self, Root: a.node.Epoch.Root, Incarnation: a.node.Ledger.Incarnation,
		Send:   func(peer string, msg []byte) { chunks.Send(peer, chunked.Allowances, msg) },
		Stored: u.Stored, Save: u.Save, SetAside: u.SetAside,
		First: cfg.Bootstrap && cfg.Stored == nil && u.Save != nil && u.Inherited == nil,
	})
	for _, counts := range u.Inherited {
		if !a.allowances.Inherit(counts) {
			node.CountDrop("counts-malformed")
		}
	}
	cfg.Usage.Inherited = nil
	chunks.Handle(chunked.Allowances, func(now int64, from string, msg []byte) {
		if !a.allowances.ReadSync(now, from, msg) {
			a.node.CountDrop("allowances-malformed")
		}
	})
	a.credits = newClassCredits(a.node)
	a.node.Attach(ledger.TagCredits, a.credits.appendPart)
	a.node.Attach(ledger.TagTenants, a.tenants.AppendPart)
	a.node.Attach(ledger.TagTraffic, shares.Traffic.AppendPart)
	a.node.Attach(ledger.TagTurns, shares.Turns.AppendPart)
	a.node.Attach(ledger.TagBuckets, shares.Exchange.AppendPart)
	a.node.Attach(ledger.TagWindows, a.allowances.AppendPart)
	return a
}

// replaceBudgets switches to the budgets that were built from the new configuration doc, and
// updates the accounting of credits, tenants and allowances to match.
func (a *Accounts) replaceBudgets(now int64, doc *epoch.Document, budgets []*Budget) {
	a.tenants.Collect(now)         // record tenant usage first, because the new epoch may remove a class
	days, _ := doc.Calendar.Load() // the epoch was validated
	a.allowances.SetCalendar(days)
	a.notifyCalendar()
	a.credits.replace(now, budgets)
	a.builder.Replace(now, budgets)
	a.tenants.Replace(now)
	var limited []allowance.Budget
	for _, b := range budgets {
		if b.Allowance() != nil {
			maxRate := float64(b.Doc.Spec.Budget) / float64(allocator.Unit) * (allowance.Lookahead + b.Pace().Saved()).Seconds()
			limited = append(limited, allowance.Budget{
				Name: b.Name, Allowances: b.Doc.Allowances, Enforced: b.Allowance(), Cost: b.LargestCost(), MaxUnits: int64(min(maxRate, epoch.MaxAllowance)),
				RisesAtOnce: a.node.Epoch.Scales,
			})
		}
	}
	roster := make([]string, len(a.node.Epoch.Roster))
	for i, m := range a.node.Epoch.Roster {
		roster[i] = a.node.Dir.Name(m.ID)
	}
	a.allowances.Configure(limited, allowance.Roster{Names: roster, Auto: a.node.Epoch.Auto})
}

func (a *Accounts) notifyCalendar() {
	if a.onCalendar != nil {
		a.onCalendar(a.allowances.Calendar())
	}
}

func (a *Accounts) tick(now int64, wallMillis uint64, leaving bool) {
	a.tenants.Tick(now)
	a.credits.tick(now)
	if leaving {
		a.allowances.Leave()
	}
	before := a.allowances.Calendar().Spec()
	if a.allowances.Step(now, time.UnixMilli(WallOrigin+int64(wallMillis)), a.node.Ledger.Active() == a.node.Epoch.ID) {
		a.node.Urgent = true
	}
	if a.allowances.Calendar().Spec() != before {
		a.notifyCalendar()
	}
}

func (a *Accounts) merge(now int64, row *ledger.Row) {
	a.tenants.Merged(now, row)
	a.credits.merge(now, row)
	if part := row.Tagged.Part(ledger.TagWindows); part != nil &&
		!a.allowances.Read(now, a.node.Dir.Name(row.Node), row.Inc, a.node.Ledger.Live(now, row.Node), part) {
		a.node.CountDrop("allowances-malformed")
	}
}

// Close records the last requests and saves the exact use of the allowances. Call it when no more
// requests can arrive.
func (a *Accounts) Close(now int64) {
	a.tenants.Collect(now)
	a.allowances.Close()
}

// Collect passes the tenants' usage so far to the recorder, without waiting for a tick.
func (a *Accounts) Collect(now int64) { a.tenants.Collect(now) }

// Tenants calls [tenants.Tracker.Classes].
func (a *Accounts) Tenants() []tenants.Class { return a.tenants.Classes() }

// TenantName calls [tenants.Tracker.Name].
func (a *Accounts) TenantName(id epoch.TenantID) string { return a.tenants.Name(id) }

// Allowances calls [allowance.Tracker.Status].
func (a *Accounts) Allowances(now int64) []allowance.Status { return a.allowances.Status(now) }

// Counts calls [allowance.Tracker.Counts]. After [Core.Retire], the result contains exactly the
// units that this node spent.
func (a *Accounts) Counts() []byte { return a.allowances.Counts() }

// Facts calls [allowance.Tracker.Facts].
func (a *Accounts) Facts(now int64, wall time.Time) [][]byte { return a.allowances.Facts(now, wall) }

// MergeFacts calls [allowance.Tracker.MergeFacts].
func (a *Accounts) MergeFacts(wall time.Time, chunk []byte) (unused []allowance.Status, err error) {
	return a.allowances.MergeFacts(wall, chunk)
}

// HandedOver calls [allowance.Tracker.HandedOver]. Call it after [Core.Leave] and, with "nodes:
// auto", after the members have released the node.
func (a *Accounts) HandedOver() bool { return a.allowances.HandedOver() }

// CopiedTo calls [allowance.Tracker.CopiedTo].
func (a *Accounts) CopiedTo(members int) bool { return a.allowances.CopiedTo(members) }

// missing reports whether the node is unready because it lacks units of its allowances (daily or
// monthly totals). There are two cases: the node has not yet obtained its first units, or it has
// spent its units in every budget and too few members have approved its request for more.
//
// While a member is unreachable, either case may last long. So a node that also has a budget
// without an allowance is unready only in the first case, and only while all members are reachable.
// That lets it serve the budget without an allowance.
func (a *Accounts) missing(now int64) bool {
	unlimited := func(b *Budget) bool { return b.Allowance() == nil && b.Doc.Tenant == nil }
	if slices.ContainsFunc(a.shares.Budgets(), unlimited) {
		return !a.allowances.Initialized() && !a.allowances.MemberUnreachable(now)
	}
	return !a.allowances.Initialized() || a.allPursesDry(now)
}

func (a *Accounts) allPursesDry(now int64) (dry bool) {
	all := a.allowances.Status(now)
	for _, b := range a.shares.Budgets() {
		if b.Doc.Tenant != nil {
			continue
		}
		if dry = slices.ContainsFunc(all, func(s allowance.Status) bool {
			return s.Budget == b.Name && s.Waiting && !s.Spent && s.Here < b.LargestCost()
		}); !dry {
			break
		}
	}
	return dry
}

// Correct calls [allowance.Tracker.Correct].
func (a *Accounts) Correct(now int64, budget string, per calendar.Period, used int64) (before int64, err error) {
	return a.allowances.Correct(now, budget, per, used)
}

// Correcting calls [allowance.Tracker.Correcting].
func (a *Accounts) Correcting(budget string, per calendar.Period) bool {
	return a.allowances.Correcting(budget, per)
}
