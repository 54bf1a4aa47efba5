package enforce

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/delegation"
)

// Hold is a rate of one class that is delegated to a proxy, such as Envoy, until a given time. The
// rate is subtracted ("carved") from the node's share, so delegated and local rates together never
// exceed the current total. The caller of SetSchedule must not set a total below the delegated
// rate.
type Hold struct {
	Until int64 // lease clock, exclusive
	Rate  allocator.Rate
}

// HoldsMax is the highest number of holds in one profile.
const HoldsMax = delegation.HoldsMax

// Carve delegates part of a class's share to a proxy (the carver), replacing that proxy's previous
// profile. In a profile, Until must increase and Rate must decrease. When Carve returns true, the
// local buckets no longer earn the delegated rates.
//
// It changes nothing and returns false if the profile grows beyond the rate that the schedule
// guarantees, is out of order or longer than HoldsMax, or if the class is unknown. The caller must
// not drop a rate that a proxy may still spend, because the limit could then be exceeded.
func (l *Limiter) Carve(now int64, class int, carver string, profile []Hold) bool {
	return l.schedule.Delegate(now, class, carver, convert(profile, func(h Hold) delegation.Hold { return delegation.Hold(h) }))
}

// Carvable returns the highest rate of a class that can be delegated to the proxy named carver from
// now to until, given the schedule and the rates delegated to other proxies.
func (l *Limiter) Carvable(now int64, class int, carver string, until int64) allocator.Rate {
	return l.schedule.Delegable(now, class, carver, until)
}

// Carving reports whether delegation to proxies is in use. Schedules should then set Step.Carvable.
func (l *Limiter) Carving() bool { return l.schedule.Delegating() }

// Carved fills dst with the rate that each class has delegated to proxies, and returns the total,
// which includes removed classes.
func (l *Limiter) Carved(now int64, dst []allocator.Rate) (total allocator.Rate) {
	return l.schedule.Delegated(now, dst)
}

// Pin returns the total rate delegated to proxies and prevents it from growing until the next
// SetSchedule or Unpin. Call it before computing a lower schedule.
func (l *Limiter) Pin(now int64) (total allocator.Rate) { return l.schedule.Pin(now) }

// Unpin ends a Pin without changing the schedule.
func (l *Limiter) Unpin() { l.schedule.Unpin() }

// Lapsed reports whether a delegated rate has expired but has not yet been returned to the local
// buckets. Setting the same schedule again returns it.
func (l *Limiter) Lapsed(now int64) bool { return l.schedule.Lapsed(now) }

// CarvedProfile returns the sum of the delegation profiles of all proxies.
func (l *Limiter) CarvedProfile(now int64) []Hold {
	return convert(l.schedule.DelegatedProfile(now), func(h delegation.Hold) Hold { return Hold(h) })
}

// Cover allows schedules below the delegated rate until the given time, because the node owns the
// difference by other means.
func (l *Limiter) Cover(until int64) { l.schedule.Cover(until) }

// Reserve withholds a rate from the local buckets until the given time, because proxies may still
// spend assignments from the node's previous incarnation. It turns delegation on.
func (l *Limiter) Reserve(now int64, rate allocator.Rate, until int64) {
	l.schedule.Reserve(now, rate, until)
}

// CarveShort returns the number of schedules whose total was below the rate delegated to proxies.
func (l *Limiter) CarveShort() int64 { return l.schedule.Short() }

// TakeOver moves a rate that was reserved for the node's previous incarnation (see Reserve) to a
// proxy that is known to be spending it, and returns its expiry time. The delegated total does not
// change. TakeOver fails if less is reserved, or if the schedule does not cover the reserved rate
// because the node may not use its base yet.
func (l *Limiter) TakeOver(now int64, class int, carver string, rate allocator.Rate) (until int64, ok bool) {
	return l.schedule.TakeOver(now, class, carver, rate)
}

// Lasting returns the part of the node's share that does not depend on a loan from a peer: the
// total of the schedule's last step, including delegated rates.
func (l *Limiter) Lasting() allocator.Rate { return l.schedule.Lasting() }

// ShareWithCarved is [Limiter.Share] plus the rates that proxies enforce on behalf of the node. It
// excludes a rate that is only reserved for a previous incarnation.
func (l *Limiter) ShareWithCarved(now int64, dst []allocator.Rate) allocator.Rate {
	return l.schedule.ShareWithDelegated(now, dst)
}

// clampReported limits a count reported by a proxy so that it cannot overflow the counters.
func clampReported(units int64) int64 { return min(max(units, 0), 1<<40) }

// Report adds the units that an external proxy admitted and refused to the class's demand. Each
// count is clamped to [0, 2^40]. An unknown class is ignored.
func (l *Limiter) Report(class int, admitted, refused int64) {
	if l.admitter.Has(class) {
		l.buckets.Report(class, clampReported(admitted), clampReported(refused))
	}
}

// ReportExcess counts the units that an external proxy refused because of a tenant's own limit.
// These units do not count as demand. A class without a per-tenant limit ignores them.
func (l *Limiter) ReportExcess(class int, refused int64) {
	l.admitter.Tenants(class).ReportExcess(clampReported(refused))
}
