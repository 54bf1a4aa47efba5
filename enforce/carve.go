package enforce

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/delegation"
)

// Hold is a rate of one class that other data planes, such as Envoys, may spend until a given
// time. It is carved out of the node's share: carved and local rates never exceed the total in
// force. The caller of SetSchedule must not set a total below the carved rate.
type Hold struct {
	Until int64 // lease clock, exclusive
	Rate  allocator.Rate
}

// HoldsMax is the highest number of holds in one profile.
const HoldsMax = delegation.HoldsMax

// Carve replaces the carver's profile for a class. In a profile, Until rises and Rate
// falls. When Carve returns true, the rates have left the local buckets.
//
// It changes nothing and returns false if the profile grows beyond what the schedule
// guarantees, is out of order or longer than HoldsMax, or if the class is unknown. The
// caller must not drop a rate that a data plane may still spend: that breaks the bound.
func (l *Limiter) Carve(now int64, class int, carver string, profile []Hold) bool {
	return l.schedule.Delegate(now, class, carver, convert(profile, func(h Hold) delegation.Hold { return delegation.Hold(h) }))
}

// Carvable returns the highest rate of a class that the carver may have from now to until,
// given the schedule and the other carvers.
func (l *Limiter) Carvable(now int64, class int, carver string, until int64) allocator.Rate {
	return l.schedule.Delegable(now, class, carver, until)
}

// Carving reports whether carving is in use. Schedules should then set Step.Carvable.
func (l *Limiter) Carving() bool { return l.schedule.Delegating() }

// Carved fills dst with each class's carved rate and returns the total, which includes
// removed classes.
func (l *Limiter) Carved(now int64, dst []allocator.Rate) (total allocator.Rate) {
	return l.schedule.Delegated(now, dst)
}

// Pin returns the total carved rate and stops it from growing until the next SetSchedule or
// Unpin. Call it before computing a lower schedule.
func (l *Limiter) Pin(now int64) (total allocator.Rate) { return l.schedule.Pin(now) }

// Unpin ends a Pin without changing the schedule.
func (l *Limiter) Unpin() { l.schedule.Unpin() }

// Lapsed reports whether an expired carved rate is still missing from the local buckets.
// Setting the same schedule again returns it to them.
func (l *Limiter) Lapsed(now int64) bool { return l.schedule.Lapsed(now) }

// CarvedProfile returns the sum of all carvers' profiles.
func (l *Limiter) CarvedProfile(now int64) []Hold {
	return convert(l.schedule.DelegatedProfile(now), func(h delegation.Hold) Hold { return Hold(h) })
}

// Cover allows schedules below the carved rate until the given time, because the node owns
// the difference by other means.
func (l *Limiter) Cover(until int64) { l.schedule.Cover(until) }

// Reserve keeps a rate out of the local buckets until the given time, for data planes that
// may still spend assignments of the node's former life. It turns carving on.
func (l *Limiter) Reserve(now int64, rate allocator.Rate, until int64) {
	l.schedule.Reserve(now, rate, until)
}

// CarveShort counts the schedules whose total was below what was carved.
func (l *Limiter) CarveShort() int64 { return l.schedule.Short() }

// TakeOver moves a rate from the reserve for a former life (see Reserve) to a carver whose
// data plane is known to be spending it, and returns when it expires. The carved total does
// not change. It fails if less is reserved, or if the schedule does not cover the reserve
// because the node may not use its base yet.
func (l *Limiter) TakeOver(now int64, class int, carver string, rate allocator.Rate) (until int64, ok bool) {
	return l.schedule.TakeOver(now, class, carver, rate)
}

// Lasting returns the part of the share that depends on no loan: the total of the
// schedule's last step, including carved rates.
func (l *Limiter) Lasting() allocator.Rate { return l.schedule.Lasting() }

// ShareWithCarved is [Limiter.Share] plus the rates that other data planes enforce for the
// node. A rate that is only reserved for a former life is left out.
func (l *Limiter) ShareWithCarved(now int64, dst []allocator.Rate) allocator.Rate {
	return l.schedule.ShareWithDelegated(now, dst)
}

// clampReported keeps a figure of another data plane from overflowing the counters.
func clampReported(units int64) int64 { return min(max(units, 0), 1<<40) }

// Report counts the units that another data plane admitted and refused as demand. Each
// figure is clamped to [0, 2^40]. An unknown class is ignored.
func (l *Limiter) Report(class int, admitted, refused int64) {
	if l.admitter.Has(class) {
		l.buckets.Report(class, clampReported(admitted), clampReported(refused))
	}
}

// ReportExcess counts the units that another data plane refused because of a tenant's own
// limit. They are not demand. A class without such a limit ignores them.
func (l *Limiter) ReportExcess(class int, refused int64) {
	l.admitter.Tenants(class).ReportExcess(clampReported(refused))
}
