// Package delegation sets aside part of a class's share for proxies, such as Envoy, which enforce
// that rate themselves until a given time. The local buckets (package bucket) get the rest.
//
// Its API may change at any time.
//
// A delegated rate is removed from the local buckets before Delegate returns, and stays removed
// until it expires, even across schedule changes. So delegated and local rates together never
// exceed the node's current share. A proxy may always keep its rate. It may increase the rate only
// as far as the schedule guarantees for the entire duration of the delegation. The caller of Set
// must not set a total below the delegated rate. Such a schedule occurs only if capacity is removed
// outside the protocol, and Short counts the occurrences.
//
// A Schedule is safe for concurrent use. The corresponding methods of enforce.Limiter, which say
// "carve" for "delegate", document the contracts.
package delegation

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
)

// Schedule is a node's share of one budget, divided between proxies and the local buckets.
type Schedule struct {
	buckets *bucket.Group
	on      atomic.Bool // Delegable or Reserve has been called

	mu     sync.Mutex // guards what follows, and is held while the buckets' share changes
	grants []grant
	given  []bucket.Step // the schedule, including delegated rates
	pinned bool          // no delegated rate may grow until the next schedule
	covers int64         // until this time, schedules may be below the delegated rate
	short  int64         // number of schedules that were below the delegated rate
}

// previousIncarnation is the placeholder proxy name for rates that the node may have delegated
// before it restarted.
const previousIncarnation = "\x00former life"

// New returns a schedule that controls the given buckets. No other code may set their rates.
func New(buckets *bucket.Group) *Schedule { return &Schedule{buckets: buckets} }

// Set applies a new share from now on. It returns once every later decision obeys that share,
// so the node may then publish a gossip row that lends the difference to a peer (rule
// "lower-first"). Tokens carry over and are clamped, never topped up. Totals should not rise from
// step to step. Expired steps are skipped, rates are clamped to [0, bucket.MaxRate], and after the last
// step nothing is granted.
//
// A time earlier than that of a previous call is treated as stale and replaced by the newest time,
// so that the interval is not credited twice. Three such calls in a row mean that the clock stepped
// back; credit then continues from the new time, with no gain. CLOCK_BOOTTIME never steps back.
func (c *Schedule) Set(now int64, steps []bucket.Step) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buckets.SetSchedule(now, c.store(now, bucket.Clean(now, steps, c.buckets.Classes())))
}

// Delegate delegates part of a class's share to the named proxy. profile gives the delegated
// rate over time, and replaces that proxy's previous profile. From one entry to the next, Until
// must increase and Rate must decrease. When Delegate returns true, the delegated rates have been
// subtracted from the refill rates of the local buckets.
//
// Delegate changes nothing and returns false if the profile grows beyond the rate that the schedule
// guarantees, is out of order or longer than QuotasMax, or if the class is unknown. The caller must
// not remove a rate that the proxy may still be using, because the limit could then be exceeded.
func (c *Schedule) Delegate(now int64, class int, proxy string, profile []Quota) bool {
	if uint(class) >= uint(c.buckets.Classes()) || !ordered(profile) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.profileOf(class, proxy)
	fresh := grant{class, proxy, dropExpired(slices.Clone(profile), now)}
	for _, t := range c.changeTimes(now, fresh.profile) {
		want, had := rateAt(fresh.profile, t), rateAt(old, t)
		if want > had && (c.pinned || want > c.available(t, class, proxy)) {
			return false
		}
	}
	c.put(fresh)
	c.reinstall(now)
	return true
}

// Delegable returns the highest rate of a class that can be delegated to the named proxy from
// now to until, given the schedule and the rates delegated to other proxies.
func (c *Schedule) Delegable(now int64, class int, proxy string, until int64) allocator.Rate {
	if uint(class) >= uint(c.buckets.Classes()) || !c.buckets.Open(now) {
		return 0
	}
	c.turnOn()
	c.mu.Lock()
	defer c.mu.Unlock()
	minimum := allocator.Rate(math.MaxInt64)
	for _, t := range c.changeTimes(now, nil) {
		if t < until {
			minimum = min(minimum, c.available(t, class, proxy))
		}
	}
	return minimum
}

// Revocable returns the part of a class's delegable rate that the local buckets earn for other classes. Without
// a delegation, the class gets it only as their unused tokens, so they can take it back at any moment.
func (c *Schedule) Revocable(now int64, class int) allocator.Rate {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := c.stepAt(now)
	if st == nil || uint(class) >= uint(len(st.Carvable)) {
		return 0
	}
	return max(st.Carvable[class]-st.Classes[class], 0)
}

func (c *Schedule) turnOn() {
	c.on.Store(true)
	c.buckets.Notify()
}

// Delegating reports whether delegation to proxies is in use. Schedules should then set Step.Carvable.
func (c *Schedule) Delegating() bool { return c.on.Load() }

// Delegated fills dst with the rate that each class has delegated to proxies, and returns the total,
// which includes removed classes.
func (c *Schedule) Delegated(now int64, dst []allocator.Rate) (total allocator.Rate) {
	clear(dst)
	if !c.Delegating() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.grants {
		if x := &c.grants[i]; x.class >= 0 && x.class < len(dst) {
			dst[x.class] += rateAt(x.profile, now)
		}
	}
	return c.sum(now)
}

// Share fills dst with the classes' local rates, and returns the total.
func (c *Schedule) Share(now int64, dst []allocator.Rate) allocator.Rate {
	v := c.buckets.At(now)
	for k := range min(len(dst), c.buckets.Classes()) {
		dst[k] = v.Rate(k)
	}
	return v.Rate(bucket.Budget)
}

// ShareWithDelegated is [Schedule.Share] plus the rates that proxies enforce on behalf of the node. It
// excludes any rate that [Schedule.Reserve] withholds after a restart.
func (c *Schedule) ShareWithDelegated(now int64, dst []allocator.Rate) allocator.Rate {
	if !c.Delegating() {
		return c.Share(now, dst)
	}
	c.mu.Lock() // so that a rate that is being delegated or returned is not counted twice
	defer c.mu.Unlock()
	total := c.Share(now, dst)
	for _, x := range c.grants {
		if x.class < 0 {
			continue
		}
		rate := rateAt(x.profile, now)
		total += rate
		if x.class < len(dst) {
			dst[x.class] += rate
		}
	}
	return total
}

// Pin returns the total rate delegated to proxies, and prevents that total from growing until the
// next Set or Unpin. Call Pin before computing a lower schedule, which must still cover the
// total.
func (c *Schedule) Pin(now int64) (total allocator.Rate) {
	if !c.Delegating() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pinned = true
	return c.sum(now)
}

// Unpin ends a Pin without changing the schedule.
func (c *Schedule) Unpin() {
	if !c.Delegating() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pinned = false
}

// Lapsed reports whether a rate delegated to a proxy has expired but has not yet been returned to
// the local buckets. To return the rate, call Set again with the same schedule.
func (c *Schedule) Lapsed(now int64) bool {
	if !c.Delegating() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.grants {
		for _, h := range c.grants[i].profile {
			if h.Until <= now {
				return true
			}
		}
	}
	return false
}

// DelegatedProfile returns the total rate delegated to all proxies, as steps over time.
func (c *Schedule) DelegatedProfile(now int64) []Quota {
	if !c.Delegating() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []Quota
	for _, t := range c.changeTimes(now, nil) {
		r := c.sum(t)
		if n := len(out); n > 0 {
			out[n-1].Until = t
			if out[n-1].Rate == r {
				out = out[:n-1]
			}
		}
		if r == 0 {
			break
		}
		out = append(out, Quota{math.MaxInt64, r})
	}
	return out
}

// Cover permits, until the given time, schedules whose total is below the rate delegated to
// proxies. The caller guarantees that the node owns the missing rate, although the schedule does
// not show it.
func (c *Schedule) Cover(until int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covers = max(c.covers, until)
}

// Reserve withholds a rate from the local buckets until the given time. It is used after a restart,
// when proxies may still be using rates that the node delegated before the restart. It also enables
// delegation (see Delegating).
func (c *Schedule) Reserve(now int64, rate allocator.Rate, until int64) {
	c.turnOn()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.put(grant{-1, previousIncarnation, dropExpired([]Quota{{until, min(max(rate, 0), bucket.MaxRate)}}, now)})
	c.reinstall(now)
}

// TakeOver assigns to a proxy part of the rate that Reserve withheld after a restart, once that
// proxy is known to be using it. It returns the time at which the rate expires. The delegated total
// does not change. TakeOver fails if less than rate is reserved, or if the schedule does not cover
// the reserved rate because the node may not use its base share yet.
func (c *Schedule) TakeOver(now int64, class int, proxy string, rate allocator.Rate) (until int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reserve := c.profileOf(-1, previousIncarnation)
	if uint(class) >= uint(c.buckets.Classes()) || rate <= 0 || rate > rateAt(reserve, now) {
		return 0, false
	}
	until = reserve[0].Until
	if st := c.stepAt(until - 1); st == nil || st.Total < reserve[0].Rate {
		return 0, false
	}
	had := c.profileOf(class, proxy)
	var sum []Quota
	for _, h := range had {
		if h.Until < until {
			sum = append(sum, Quota{h.Until, h.Rate + rate})
		}
	}
	sum = append(sum, Quota{until, rateAt(had, until-1) + rate})
	sum = append(sum, dropExpired(slices.Clone(had), until)...)
	c.put(grant{class, proxy, sum})
	c.put(grant{-1, previousIncarnation, dropExpired([]Quota{{until, reserve[0].Rate - rate}}, now)})
	c.reinstall(now)
	return until, true
}

// Lasting returns the total rate of the schedule's last step, which is the share that remains after
// all loans from peers have expired.
func (c *Schedule) Lasting() allocator.Rate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if st := c.stepAt(math.MaxInt64 - 1); st != nil {
		return st.Total
	}
	return 0
}

// Short returns the number of schedules whose total was below the rate delegated to proxies.
func (c *Schedule) Short() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.short
}

// reinstall updates the local buckets after a change of delegated rates. c.mu must be held.
func (c *Schedule) reinstall(now int64) {
	if c.given == nil { // no schedule yet
		c.given = bucket.Clean(now, nil, c.buckets.Classes())
	}
	c.buckets.Amend(now, c.localSteps(now))
}

// Retire ends the schedule and empties its buckets.
func (c *Schedule) Retire(now int64) bucket.Remains {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.given = bucket.Clean(now, nil, c.buckets.Classes())
	return c.buckets.Retire(now)
}

// Inherit initialises a new schedule with the delegations of a retired one, and its buckets with
// the remaining tokens. from is as for [bucket.Group.Inherit].
func (c *Schedule) Inherit(prev *Schedule, r bucket.Remains, from []int, steps []bucket.Step) {
	prev.mu.Lock()
	defer prev.mu.Unlock()
	c.on.Store(prev.on.Load())
	c.short, c.covers = prev.short, prev.covers
	for _, x := range prev.grants {
		if x.class >= 0 {
			x.class = slices.Index(from, x.class)
		}
		c.grants = append(c.grants, x)
	}
	c.buckets.Inherit(r, from, c.store(r.At, bucket.Clean(r.At, steps, c.buckets.Classes())))
}
