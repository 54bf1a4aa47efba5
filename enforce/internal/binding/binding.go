// Package binding describes the one limit that is reported to a client: the most restrictive limit
// on its request. The code that enforces a limit describes it as a [Limit], package enforce chooses
// among the descriptions, and package answer renders the choice for every frontend. All functions
// are pure.
package binding

import (
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/base/wide"
)

// Limit is one limit as it was configured, with the client's remaining quota.
type Limit struct {
	// Name distinguishes the limits of one class: each, tenant, day, month, tenant-day or
	// tenant-month. It is "" for the class itself.
	Name string
	// Unit is requests, bytes or another plural; "" if the limiter has no configured unit.
	Unit string
	// Quota units are allowed in each Window, which is whole seconds.
	Quota  int64
	Window time.Duration
	// Remaining is in whole units. It is 0 for a refused request, even if a cheaper one could pass.
	Remaining int64
	// Reset is, for a refused request, the time until it could pass. Otherwise it is the time until
	// the client's quota is restored.
	Reset time.Duration
	// Renews says that Reset is the end of a day or month.
	Renews bool
	// Reduced says that a key has used only the part of its limit that the reachable nodes have.
	Reduced bool
	// Cause is why the request was refused; the zero value if it was not.
	Cause cause.Cause
}

// The names of a tenant's limits. Allowances are named by their period.
const (
	Each   = "each"
	Tenant = "tenant"
)

// The name and the unit of a key's limit on requests in progress. The unit is registered by the
// RateLimit draft. The Window of such a limit has no meaning.
const (
	Concurrent     = "concurrent"
	ConcurrentUnit = "concurrent-requests"
)

// Withheld replaces the Quota of a limit whose amount a refusal must not tell the client.
const Withheld = -1

// OfTenant returns the name of a tenant's allowance for a period.
func OfTenant(period string) string {
	if period == "day" {
		return Tenant + "-day"
	}
	return Tenant + "-month"
}

// AsWritten returns the quota and window of a rate that was configured per period, or per second if
// period is 0. A fraction such as 0.5/s is expressed over a longer window, because clients expect
// integers.
func AsWritten(rate allocator.Rate, period time.Duration) Limit {
	period = max(period, time.Second)
	for _, window := range [...]time.Duration{period, time.Minute, time.Hour, 24 * time.Hour} {
		if quota, exact := wide.Earned(int64(rate), window); exact && window >= period {
			return Limit{Quota: quota, Window: window}
		}
	}
	return About(rate, period)
}

// About is AsWritten for a computed rate, which need not be exact. It rounds down.
func About(rate allocator.Rate, window time.Duration) Limit {
	window = max(window, time.Second)
	if quota, _ := wide.Earned(int64(rate), window); quota > 0 || rate == 0 {
		return Limit{Quota: quota, Window: window}
	}
	return Limit{Quota: 1, Window: time.Duration((allocator.Unit-1)/rate+1) * time.Second}
}

// OfBucket describes a bucket whose configured limit is unknown. The quota is the bucket's size,
// and the window is its refill time.
func OfBucket(rate allocator.Rate, size int64) Limit {
	if rate <= 0 {
		return Limit{Quota: size, Window: time.Second}
	}
	seconds := (size*int64(allocator.Unit)-1)/int64(rate) + 1
	return Limit{Quota: size, Window: time.Duration(min(max(seconds, 1), maxSeconds)) * time.Second}
}

// maxSeconds is the maximum of a reported duration, in seconds. It is far too small to overflow.
const maxSeconds = math.MaxInt32

// With returns l with Remaining and Reset set for a bucket that holds the given units and will be
// full after the duration full. Reset is at least the time in which the limit earns that many
// units. A client that spreads its Remaining evenly over Reset therefore stays within the limit.
func (l Limit) With(units int64, full time.Duration) Limit {
	l.Remaining, l.Reset = units, full
	if l.Quota > 0 && units > 0 {
		window := int64(l.Window / time.Second)
		seconds := wide.MulDiv(units, window, l.Quota, maxSeconds)
		if wide.MulDiv(seconds, l.Quota, window, math.MaxInt64) < units {
			seconds++
		}
		l.Reset = max(full, time.Duration(seconds)*time.Second)
	}
	return l
}

// Exists reports whether l is a limit, and not the zero value.
func (l *Limit) Exists() bool { return l.Window > 0 }

// Tighten replaces l by another limit of the same request if l is the zero value, or if other has
// no more units remaining than l.
func (l *Limit) Tighten(other Limit) {
	if other.Exists() && (!l.Exists() || other.Remaining <= l.Remaining) {
		*l = other
	}
}
