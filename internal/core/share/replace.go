package share

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/pace"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Builder builds the budgets of each config epoch, and puts them in force.
type Builder struct {
	node      *local.Node
	set       *Set
	quotas    Quotas
	sizing    *Sizing
	exchange  *Exchange
	planner   *Planner
	installer *Installer
	wakeup    *sharedbucket.Wakeup // see [Sampler]
	clock     Clock
}

// Draft builds the budgets for a new config epoch from the current budgets, without putting them in
// force. All steps that can fail happen here, so that errors occur before the epoch is adopted.
func (bl *Builder) Draft(now int64, rec *epoch.Record) ([]*Budget, error) {
	bl.set.wakeAll() // the new meters continue the current ones
	budgets := make([]*Budget, len(rec.Doc.Budgets))
	isAdded := bl.addedBy(rec)
	for i := range budgets {
		doc := &rec.Doc.Budgets[i]
		b, err := bl.draftBudget(now, rec.Doc, i, rec.Epoch.Position(bl.node.ID))
		if err != nil {
			return nil, fmt.Errorf("core: budget %q: %w", doc.Name, err)
		}
		old := Named(bl.set.budgets, b.Name)
		b.firstTried = bl.triesFirstLimit(rec, b, old)
		if old != nil {
			b.follow(old)
		} else if bl.beginsHere(rec, isAdded(b.Name)) {
			b.turn.first = firstRequest{had: true, due: true, mine: true}
		}
		bl.exchange.draftShared(rec, b, old, old == nil && isAdded(b.Name))
		budgets[i] = b
	}
	return budgets, nil
}

// addedBy returns a test for the budgets that this process does not have yet. It reports whether such
// a budget is certainly new in rec, so that this node has never had its initial tokens.
func (bl *Builder) addedBy(rec *epoch.Record) func(name string) bool {
	present, next := bl.node.Epoch, rec.Epoch
	if bl.set.budgets == nil {
		return func(string) bool { return bl.node.Founds }
	}
	if present.ID == next.Parent {
		// This node may have missed a sibling of rec, under which its peers took their tokens by the
		// old weights.
		sure := next.ID.Version == present.ID.Version+1 || slices.Equal(present.Roster, next.Roster)
		return func(string) bool { return sure }
	}
	pending := bl.node.Ledger.PendingAfter(next)
	return func(name string) bool { return pending != nil && slices.Contains(pending.Added, name) }
}

// Replace puts in force the budgets that Draft built, after the ledger has adopted their config
// epoch. Any reduced rates are already enforced when it returns (rule "lower-first").
func (bl *Builder) Replace(now int64, budgets []*Budget) {
	old := bl.set.replace(budgets)
	bl.sizing.read(now)
	for _, b := range budgets {
		if b.shared.mayGrow {
			bl.node.Ledger.DeferAck(bl.sizing.grantsEnd(now, b))
		}
		if b.Limiter == nil {
			b.Limiter = enforce.NewLimiter(b.shape, now)
			b.Plane = &Plane{limiter: b.Limiter}
		}
		b.report(bl.node.Ledger)
	}
	bl.quotas.Replace(now, old, budgets)
	for _, b := range old {
		if Named(budgets, b.Name) == nil {
			b.Plane.retire(now)
		}
	}
	for _, b := range budgets {
		bl.planner.settleOne(now, b)
	}
	bl.installer.InstallAll(now)
	for _, b := range budgets {
		b.Limiter.SetWritten(b.written)
	}
}

// Retire ends all budgets: their limiters never admit again.
func (bl *Builder) Retire(now int64) {
	for _, b := range bl.set.budgets {
		b.Plane.retire(now)
	}
}

// Resized reports whether the budgets must be rebuilt because the node's configuration file gives
// them different periods, costs, adapt settings or modes.
func (bl *Builder) Resized(present *epoch.Document) bool {
	return slices.ContainsFunc(bl.set.budgets, func(b *Budget) bool {
		size := bl.node.File.SizeOf(present, b.Doc)
		return b.Doc.SpecWith(size).Mode != b.Spec.Mode || size.Adapt != b.Adapt || pace.LargestCost(size) != b.shape.LargestCost ||
			pace.Of(b.Doc, size, bl.node.Tick) != b.Pace() || b.rewritten(bl.node.File, present, bl.node.Pos)
	})
}

func (bl *Builder) draftBudget(now int64, all *epoch.Document, index, pos int) (*Budget, error) {
	doc, file := &all.Budgets[index], bl.node.File
	size := file.SizeOf(all, doc)
	spec := doc.SpecWith(size)
	alloc, err := allocator.New(spec)
	if err != nil {
		return nil, err
	}
	k, n := alloc.Classes(), alloc.Nodes()
	b := &Budget{
		set: bl.set, Name: doc.Name, Index: index, InTurn: -1, Doc: doc, Spec: spec, Alloc: alloc, written: writtenOf(file, all, doc), Adapt: size.Adapt,
		Target: make([]allocator.Rate, k*n), Total: make([]allocator.Rate, n),
		static: make([]allocator.Rate, k), zero: make([]allocator.Rate, k*n),
	}
	lends, borrows := make([]bool, k), make([]bool, k)
	for i, class := range doc.Spec.Classes {
		lends[i] = class.Lend != 0
		borrows[i] = class.Borrow != 0
	}
	p := pace.Of(doc, size, bl.node.Tick)
	b.shape = enforce.LimiterConfig{
		Classes: k, Burst: p.Burst, LargestCost: pace.LargestCost(size), Revocable: doc.Revocable,
		Lends: lends, Borrows: borrows, Shadow: doc.Shadow, CoarseClock: bl.clock.Coarse, Now: bl.clock.Now, Tenants: tenants(file, all, doc, alloc, pos),
		Fair: doc.FairConfigs(),
	}
	b.shapeLimits(Named(bl.set.budgets, b.Name))
	b.Meter = demand.New(demand.Config{
		Section: index, Classes: k, Limit: doc.Spec.Budget, Tenants: b.shape.Tenants, Pace: p, Tick: bl.node.Tick, Wakeup: bl.wakeup,
	}, now)
	return b, b.shape.Validate()
}

// tenants returns each class's tenant limits at a roster position, or nil if there are none.
func tenants(file epoch.File, all *epoch.Document, doc *epoch.Budget, alloc *allocator.Allocator, pos int) []enforce.TenantConfig {
	if len(doc.Tenants) == 0 {
		return nil
	}
	out := make([]enforce.TenantConfig, len(doc.Spec.Classes))
	for k, class := range doc.Spec.Classes {
		if t := doc.TenantsOf(class.Name); t.Bounded() {
			out[k] = enforce.TenantConfig{Share: t.SharePPM, Rate: t.Rate, Burst: t.Burst, Keys: t.Keys, Period: file.PeriodOfEach(all, doc, class.Name)}
			if t.SharePPM > 0 && pos >= 0 {
				out[k].Base = alloc.Base(k, pos)
			}
		}
	}
	return out
}

// follow gives b the demand estimates and the limiter of old, which is the same budget in the
// previous epoch. If the limiter's configuration has changed, a new limiter is created later and
// inherits the old one's tokens (rule "no-fresh-burst").
func (b *Budget) follow(old *Budget) {
	b.Plane = old.Plane
	b.Limiter = old.Limiter
	b.turn = old.turn
	b.turn.queue, b.turn.first.until = queue{}, 0 // roster positions are valid only within one epoch
	fits := sameShape(&b.shape, &old.shape)
	from := make([]int, b.Classes())
	for k, class := range b.Doc.Spec.Classes {
		from[k] = slices.IndexFunc(old.Doc.Spec.Classes, func(c allocator.ClassSpec) bool { return c.Name == class.Name })
		fits = fits && from[k] == k
	}
	b.Continue(&old.Meter, from, fits)
	if !fits {
		b.oldClassIndex = from
	}
}

func sameShape(a, b *enforce.LimiterConfig) bool {
	return a.Classes == b.Classes && a.Burst == b.Burst && a.LargestCost == b.LargestCost && a.Revocable == b.Revocable &&
		a.Shadow == b.Shadow && a.Allowance == b.Allowance && slices.Equal(a.Lends, b.Lends) && slices.Equal(a.Borrows, b.Borrows) &&
		slices.Equal(a.Tenants, b.Tenants) && slices.EqualFunc(a.Fair, b.Fair, (*tenant.FairConfig).Equal)
}

// beginsHere reports whether this node gets the initial tokens of a new budget. Only the first node
// of the roster does, and not after a restart, when the budget is new only to this process.
func (bl *Builder) beginsHere(rec *epoch.Record, isNew bool) bool {
	//mutant:one-first-request set true at 1
	return isNew && rec.Epoch.Position(bl.node.ID) == 0
}
