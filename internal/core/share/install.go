package share

import (
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/core/local"
)

// Installer turns each budget's share into a schedule of rates, and programs its limiter with it.
type Installer struct {
	node     *local.Node
	set      *Set
	source   Source
	quotas   Quotas
	exchange *Exchange

	scheduleEnd int64 // ScheduleEnd when all limiters, including the sleeping ones, were last programmed
}

// Install programs the limiter of each budget that is marked for recomputation (stale) with its new
// schedule, and clears the marks.
func (in *Installer) Install(now int64) {
	budgets := in.set.awake
	if end := in.node.ScheduleEnd(); end != in.scheduleEnd && (in.set.aged || in.set.allStale) {
		budgets = in.set.budgets
		in.scheduleEnd = end // the schedule of a sleeping budget also ends with the membership lease
	}
	for _, b := range budgets {
		if in.set.aged || in.set.isStale(b.Index) {
			in.installOne(now, b)
		}
	}
	in.set.clearMarks()
}

// InstallAll programs every limiter with its schedule, without clearing the stale marks.
func (in *Installer) InstallAll(now int64) {
	in.set.wakeAll()
	in.scheduleEnd = in.node.ScheduleEnd()
	for _, b := range in.set.budgets {
		in.installOne(now, b)
	}
}

func (in *Installer) installOne(now int64, b *Budget) {
	in.schedule(now, b)
	succeeds := b.oldClassIndex != nil
	if succeeds {
		b.Limiter = b.Plane.renew(now, b.shape, b.oldClassIndex, b.plan)
		b.oldClassIndex = nil
	}
	b.fallBack(now, in.node)
	b.Limiter.Origin().Enforce(b.ShedTo() > 0 || b.Paused(), b.shed.pausedUntil)
	b.Limiter.Savings().SetShortage(now, b.shortage)
	leeway := enforce.Leeway{Deep: b.Deep(now, b.View.Pressures), Reach: b.reach, Wait: b.longestWait(in.node)}
	changed := !leeway.Equal(b.leeway) || !slices.EqualFunc(b.plan, b.applied, sameStep) || b.Plane.overridden() || b.Limiter.Schedule().Lapsed(now)
	if changed && !succeeds {
		b.Plane.set(now, b.plan, leeway)
		b.leeway = leeway
	} else {
		b.Limiter.Schedule().Unpin()
	}
	if changed {
		b.plan, b.applied = b.applied, b.plan
	}
	in.exchange.sizeShared(now, b)
}

// longestWait returns the maximum wait for tokens that is reported to clients, or 0 if the wait can
// be computed from the current rate.
//
// The limiter's schedule does not show that lent capacity returns when the node needs it. So if a
// node has lent most of its base and its bucket is in debt, the remaining rate would suggest a wait
// of minutes. Such a node instead reports a fixed wait (enforce.NoToken), plus the time in which
// its full base earns one request.
func (b *Budget) longestWait(node *local.Node) time.Duration {
	if wait := b.waitForTurn(); wait > 0 || node.Pos < 0 || len(b.steps) == 0 {
		return wait
	}
	base := node.Base(b.Index)
	if unlent := b.steps[len(b.steps)-1].Rate; unlent >= base/2 {
		return 0
	}
	earn := wide.MulDiv(max(1, b.shape.LargestCost), int64(time.Second)*int64(allocator.Unit), int64(base), int64(time.Hour))
	return enforce.NoToken + time.Duration(earn)
}

// fallBack records the share that the watchdog installs if the control loop stalls.
func (b *Budget) fallBack(now int64, node *local.Node) {
	if node.Pos < 0 {
		clear(b.static)
		b.Plane.fallBack(0, b.static, now, node.ScheduleEnd())
		return
	}
	ceiling, from := node.Ledger.Fallback(b.Index)
	ceiling = b.scaledDown(ceiling)
	b.shedAlloc().Split(b.static, ceiling, node.Pos, b.zero)
	//mutant:lease-expires/watchdog set 0 at 4
	b.Plane.fallBack(ceiling, b.static, from, node.ScheduleEnd())
}

// schedule computes b.plan, the rates that the node may enforce from now on. A node outside the
// roster admits nothing: it has no base, returns all borrowed capacity, and has no targets by which
// to split a share over classes.
func (in *Installer) schedule(now int64, b *Budget) {
	b.plan = b.plan[:0]
	if in.node.Pos < 0 {
		b.plan = append(b.plan, bucket.Step{Until: math.MaxInt64, Classes: make([]allocator.Rate, b.Classes())})
		return
	}
	b.steps = in.quotas.Extend(now, b, in.source.Allowed(now, b, b.steps))
	// If this node is the canary for a limit on a previously unlimited tenant, it admits the entire
	// limit. It does so only while the ledger lets it use its own capacity: once its membership
	// lease has expired, the other nodes may have removed it and divided the limit among
	// themselves.
	if b.firstTried && in.node.Ledger.Usable() {
		b.steps = append(b.steps[:0], ledger.Step{Until: math.MaxInt64, Rate: b.Doc.Spec.Budget})
	}
	for _, step := range b.steps {
		b.plan = appendStep(b.plan, step, b.Classes())
		classes := b.plan[len(b.plan)-1].Classes
		// While credits are being repaid between classes, use the plain split. The revocable split
		// would let a class keep the base that it must give up.
		if b.Doc.Revocable && !b.Alloc.Repaid() {
			b.Alloc.SplitRevocable(classes, step.Rate, in.node.Pos, b.Target)
		} else {
			b.Alloc.Split(classes, step.Rate, in.node.Pos, b.Target)
		}
	}
	b.lowerPlan(now, in.node.Pos)
	in.quotas.Entitle(now, b, b.plan)
	//mutant:lease-expires drop
	b.plan = cut(b.plan, in.node.ScheduleEnd())
}

// appendStep grows plan by one step, reusing the memory of an earlier plan.
func appendStep(plan []bucket.Step, s ledger.Step, classes int) []bucket.Step {
	plan = slices.Grow(plan, 1)[:len(plan)+1]
	last := &plan[len(plan)-1]
	last.Until, last.Total = s.Until, s.Rate
	if len(last.Classes) != classes {
		last.Classes = make([]allocator.Rate, classes)
	}
	return plan
}

func sameStep(a, b bucket.Step) bool {
	return a.Until == b.Until && a.Total == b.Total && slices.Equal(a.Classes, b.Classes) && slices.Equal(a.Carvable, b.Carvable)
}
