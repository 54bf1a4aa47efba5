package delegation

import (
	"cmp"
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
)

// Quota is a rate of one class that is delegated to a proxy, such as Envoy, until a given time. The
// rate is subtracted from the node's share, so delegated and local rates together never
// exceed that share. The caller of [Schedule.Set] must not set a total below the delegated rate.
type Quota struct {
	Until int64 // lease clock, exclusive
	Rate  allocator.Rate
}

// QuotasMax is the maximum number of entries in the rate profile of one proxy.
const QuotasMax = 128

// grant is the rate profile that one class has delegated to one proxy.
type grant struct {
	class   int // -1 if the class was removed; the rate is then subtracted only from the budget's total
	proxy   string
	profile []Quota // from one entry to the next, Until rises and Rate falls
}

// rateAt returns the rate that a profile allows at time t.
func rateAt(profile []Quota, t int64) allocator.Rate {
	for i := range profile {
		if t < profile[i].Until {
			return profile[i].Rate
		}
	}
	return 0
}

func ordered(profile []Quota) bool {
	for i, h := range profile {
		switch {
		case h.Rate < 0 || h.Rate > bucket.MaxRate:
			return false
		case i > 0 && (h.Until <= profile[i-1].Until || h.Rate >= profile[i-1].Rate): // Until must rise, and Rate must fall
			return false
		}
	}
	return len(profile) <= QuotasMax
}

func dropExpired(profile []Quota, now int64) []Quota {
	return slices.DeleteFunc(profile, func(h Quota) bool { return h.Until <= now || h.Rate == 0 })
}

func (c *Schedule) profileOf(class int, proxy string) []Quota {
	for i := range c.grants {
		if c.grants[i].class == class && c.grants[i].proxy == proxy {
			return c.grants[i].profile
		}
	}
	return nil
}

func (c *Schedule) put(x grant) {
	c.grants = slices.DeleteFunc(c.grants, func(y grant) bool { return y.class == x.class && y.proxy == x.proxy })
	if len(x.profile) > 0 {
		c.grants = append(c.grants, x)
	}
}

// changeTimes returns, in order, now and every later time at which a rate changes: in the schedule,
// in an existing delegation, or in the proposed profile fresh.
func (c *Schedule) changeTimes(now int64, fresh []Quota) []int64 {
	ts := []int64{now}
	add := func(t int64) {
		if t > now && t != math.MaxInt64 {
			ts = append(ts, t)
		}
	}
	for _, h := range fresh {
		add(h.Until)
	}
	for i := range c.grants {
		for _, h := range c.grants[i].profile {
			add(h.Until)
		}
	}
	for i := range c.given {
		add(c.given[i].Until)
	}
	slices.SortFunc(ts, cmp.Compare[int64])
	return slices.Compact(ts)
}

// sum returns the total delegated rate at time t.
func (c *Schedule) sum(t int64) (total allocator.Rate) {
	for i := range c.grants {
		total += rateAt(c.grants[i].profile, t)
	}
	return total
}

// stepAt returns the step in force at t; nil where there is none.
func (c *Schedule) stepAt(t int64) *bucket.Step {
	for i := range c.given {
		if t < c.given[i].Until {
			return &c.given[i]
		}
	}
	return nil
}

// available returns the rate of a class that can be delegated to proxy at time t, after subtracting
// the rates of all other proxies.
func (c *Schedule) available(t int64, class int, proxy string) allocator.Rate {
	st := c.stepAt(t)
	if st == nil {
		return 0
	}
	in, total := st.Classes[class], st.Total
	if st.Carvable != nil {
		in = st.Carvable[class]
	}
	for i := range c.grants {
		x := &c.grants[i]
		if x.class == class && x.proxy == proxy {
			continue
		}
		r := rateAt(x.profile, t)
		total -= r
		if x.class == class {
			in -= r
		}
	}
	return max(0, min(in, total))
}

// store stores the schedule and returns the part that the local buckets enforce.
func (c *Schedule) store(now int64, steps []bucket.Step) []bucket.Step {
	c.given, c.pinned = steps, false
	for i := range c.grants {
		c.grants[i].profile = dropExpired(c.grants[i].profile, now)
	}
	c.grants = slices.DeleteFunc(c.grants, func(x grant) bool { return len(x.profile) == 0 })
	if len(c.grants) == 0 {
		return steps
	}
	from, short := now, false
	for i := range steps {
		short = short || c.sum(from)-rateAt(c.profileOf(-1, previousIncarnation), from) > steps[i].Total
		from = steps[i].Until
	}
	if short && now >= c.covers {
		c.short++
	}
	return c.localSteps(now)
}

// localSteps returns the schedule for the local buckets, by subtracting the rates delegated at now
// from every step. An expired delegation is returned to the buckets only by the next Set or
// Delegate, so no local rate rises merely because time passes. If a class has delegated more than
// its rate, the difference is subtracted from the other classes, lowest priority first.
func (c *Schedule) localSteps(now int64) []bucket.Step {
	out := make([]bucket.Step, 0, len(c.given))
	for i := range c.given {
		st := &c.given[i]
		if st.Until <= now && i+1 < len(c.given) {
			continue
		}
		own := bucket.Step{Until: st.Until, Total: st.Total, Classes: slices.Clone(st.Classes)}
		var lack allocator.Rate
		for j := range c.grants {
			x := &c.grants[j]
			r := rateAt(x.profile, now)
			own.Total -= r
			if x.class < 0 {
				lack += r
				continue
			}
			own.Classes[x.class] -= r
		}
		for k := range own.Classes {
			lack += max(0, -own.Classes[k])
			own.Classes[k] = max(0, own.Classes[k])
		}
		for k := len(own.Classes) - 1; k >= 0; k-- {
			x := min(lack, own.Classes[k])
			own.Classes[k] -= x
			lack -= x
		}
		own.Total = max(0, own.Total)
		out = append(out, own)
	}
	return out
}
