package enforce

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
)

// Hold is a rate of one class that is delegated to a proxy, such as Envoy, until a given time. The
// rate is subtracted ("carved") from the node's share, so delegated and local rates together never
// exceed that share. The caller of SetSchedule must not set a total below the delegated rate.
type Hold struct {
	Until int64 // lease clock, exclusive
	Rate  allocator.Rate
}

// HoldsMax is the maximum number of Hold entries in the profile that is passed to [Limiter.Carve].
const HoldsMax = delegation.QuotasMax

// Carve delegates part of a class's share to the proxy named carver. profile gives the delegated
// rate over time, and replaces that proxy's previous profile. From one entry to the next, Until
// must increase and Rate must decrease. When Carve returns true, the delegated rates have been
// subtracted from the refill rates of the local buckets.
//
// Carve changes nothing and returns false if the profile grows beyond the rate that the schedule
// guarantees, is out of order or longer than HoldsMax, or if the class is unknown. The caller must
// not remove a rate that the proxy may still be using, because the limit could then be exceeded.
func (l *Limiter) Carve(now int64, class int, carver string, profile []Hold) bool {
	return l.schedule.Delegate(now, class, carver, convert(profile, func(h Hold) delegation.Quota { return delegation.Quota(h) }))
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

// Pin returns the total rate delegated to proxies, and prevents that total from growing until the
// next SetSchedule or Unpin. Call Pin before computing a lower schedule, which must still cover the
// total.
func (l *Limiter) Pin(now int64) (total allocator.Rate) { return l.schedule.Pin(now) }

// Unpin ends a Pin without changing the schedule.
func (l *Limiter) Unpin() { l.schedule.Unpin() }

// Lapsed reports whether a rate delegated to a proxy has expired but has not yet been returned to
// the local buckets. To return the rate, call SetSchedule again with the same schedule.
func (l *Limiter) Lapsed(now int64) bool { return l.schedule.Lapsed(now) }

// CarvedProfile returns the total rate delegated to all proxies, as steps over time.
func (l *Limiter) CarvedProfile(now int64) []Hold {
	return convert(l.schedule.DelegatedProfile(now), func(h delegation.Quota) Hold { return Hold(h) })
}

// Cover permits, until the given time, schedules whose total is below the rate delegated to
// proxies. The caller guarantees that the node owns the missing rate, although the schedule does
// not show it.
func (l *Limiter) Cover(until int64) { l.schedule.Cover(until) }

// Reserve withholds a rate from the local buckets until the given time. It is used after a restart,
// when proxies may still be using rates that the node delegated before the restart. It also enables
// delegation (see Carving).
func (l *Limiter) Reserve(now int64, rate allocator.Rate, until int64) {
	l.schedule.Reserve(now, rate, until)
}

// CarveShort returns the number of schedules whose total was below the rate delegated to proxies.
func (l *Limiter) CarveShort() int64 { return l.schedule.Short() }

// TakeOver assigns to a proxy part of the rate that Reserve withheld after a restart, once that
// proxy is known to be using it. It returns the time at which the rate expires. The delegated total
// does not change. TakeOver fails if less than rate is reserved, or if the schedule does not cover
// the reserved rate because the node may not use its base share yet.
func (l *Limiter) TakeOver(now int64, class int, carver string, rate allocator.Rate) (until int64, ok bool) {
	return l.schedule.TakeOver(now, class, carver, rate)
}

// Lasting returns the rate that the node keeps after all capacity borrowed from peers has expired.
// That is the total of the schedule's last step, including rates delegated to proxies.
func (l *Limiter) Lasting() allocator.Rate { return l.schedule.Lasting() }

// ShareWithCarved is [Limiter.Share] plus the rates that proxies enforce on behalf of the node. It
// excludes any rate that [Limiter.Reserve] withholds after a restart.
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
