// Package delegation sets aside part of a class's share for other data planes, such as Envoys,
// which enforce it themselves until a given time. The local buckets get the rest.
//
// A carved rate leaves the local buckets before Carve returns and stays out until it
// expires, across schedule changes. So carved and local rates never exceed the total in
// force. A carver keeps what it has, and grows only within what the schedule guarantees for
// the whole period. The caller of Set must not set a total below the carved rate. That
// happens only if capacity is removed outside the protocol; Short counts it.
//
// A Schedule is safe for concurrent use. The methods of enforce.Limiter of the same names
// state the contracts.
package delegation

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/bucket"
)

// Schedule is a node's share of one budget, divided between the carvers and the local buckets.
type Schedule struct {
	buckets *bucket.Group
	on      atomic.Bool // Carvable or Reserve has been called

	mu     sync.Mutex // guards what follows, and is held while the buckets' share changes
	carves []carve
	given  []bucket.Step // the schedule, including carved rates
	pinned bool          // no carver may grow until the next schedule
	covers int64         // until then schedules may be below what was carved
	short  int64         // schedules below what was carved
}

// formerLife is the carver of the rates that a former life of the node may have assigned.
const formerLife = "\x00former life"

// New returns the schedule of some buckets. Nobody else may set their share.
func New(buckets *bucket.Group) *Schedule { return &Schedule{buckets: buckets} }

// Set replaces the schedule.
func (c *Schedule) Set(now int64, steps []bucket.Step) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buckets.SetSchedule(now, c.follow(now, bucket.Clean(now, steps, c.buckets.Classes())))
}

// Carve replaces a carver's profile for a class, if the schedule has room for it.
func (c *Schedule) Carve(now int64, class int, carver string, profile []Hold) bool {
	if uint(class) >= uint(c.buckets.Classes()) || !ordered(profile) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.of(class, carver)
	fresh := carve{class, carver, dropOver(slices.Clone(profile), now)}
	for _, t := range c.instants(now, fresh.profile) {
		want, had := at(fresh.profile, t), at(old, t)
		if want > had && (c.pinned || want > c.room(t, class, carver)) {
			return false
		}
	}
	c.put(fresh)
	c.reinstall(now)
	return true
}

// Carvable returns the highest rate that a carver may have from now to until.
func (c *Schedule) Carvable(now int64, class int, carver string, until int64) allocator.Rate {
	if uint(class) >= uint(c.buckets.Classes()) || !c.buckets.Open(now) {
		return 0
	}
	c.on.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	least := allocator.Rate(math.MaxInt64)
	for _, t := range c.instants(now, nil) {
		if t < until {
			least = min(least, c.room(t, class, carver))
		}
	}
	return least
}

// Carving reports whether carving is in use.
func (c *Schedule) Carving() bool { return c.on.Load() }

// Carved fills dst with each class's carved rate and returns the total.
func (c *Schedule) Carved(now int64, dst []allocator.Rate) (total allocator.Rate) {
	clear(dst)
	if !c.Carving() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.carves {
		if x := &c.carves[i]; x.class >= 0 && x.class < len(dst) {
			dst[x.class] += at(x.profile, now)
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

// ShareWithCarved is Share plus the rates of the carvers of classes.
func (c *Schedule) ShareWithCarved(now int64, dst []allocator.Rate) allocator.Rate {
	if !c.Carving() {
		return c.Share(now, dst)
	}
	c.mu.Lock() // so that a rate which is moving is not counted twice
	defer c.mu.Unlock()
	total := c.Share(now, dst)
	for _, x := range c.carves {
		if x.class < 0 {
			continue
		}
		rate := at(x.profile, now)
		if total += rate; x.class < len(dst) {
			dst[x.class] += rate
		}
	}
	return total
}

// Pin returns the total carved rate and stops it from growing.
func (c *Schedule) Pin(now int64) (total allocator.Rate) {
	if !c.Carving() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pinned = true
	return c.sum(now)
}

// Unpin ends a Pin.
func (c *Schedule) Unpin() {
	if !c.Carving() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pinned = false
}

// Lapsed reports whether an expired rate is still missing from the local buckets.
func (c *Schedule) Lapsed(now int64) bool {
	if !c.Carving() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.carves {
		for _, h := range c.carves[i].profile {
			if h.Until <= now {
				return true
			}
		}
	}
	return false
}

// CarvedProfile returns the sum of all carvers' profiles.
func (c *Schedule) CarvedProfile(now int64) []Hold {
	if !c.Carving() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []Hold
	for _, t := range c.instants(now, nil) {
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
		out = append(out, Hold{math.MaxInt64, r})
	}
	return out
}

// Cover allows schedules below the carved rate until the given time.
func (c *Schedule) Cover(until int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covers = max(c.covers, until)
}

// Reserve keeps a rate out of the local buckets for the node's former life.
func (c *Schedule) Reserve(now int64, rate allocator.Rate, until int64) {
	c.on.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.put(carve{-1, formerLife, dropOver([]Hold{{until, min(max(rate, 0), bucket.MaxRate)}}, now)})
	c.reinstall(now)
}

// TakeOver moves a rate from the reserve of the former life to a carver.
func (c *Schedule) TakeOver(now int64, class int, carver string, rate allocator.Rate) (until int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reserve := c.of(-1, formerLife)
	if uint(class) >= uint(c.buckets.Classes()) || rate <= 0 || rate > at(reserve, now) {
		return 0, false
	}
	until = reserve[0].Until
	if st := c.stepAt(until - 1); st == nil || st.Total < reserve[0].Rate {
		return 0, false
	}
	had := c.of(class, carver)
	var sum []Hold
	for _, h := range had {
		if h.Until < until {
			sum = append(sum, Hold{h.Until, h.Rate + rate})
		}
	}
	sum = append(sum, Hold{until, at(had, until-1) + rate})
	sum = append(sum, dropOver(slices.Clone(had), until)...)
	c.put(carve{class, carver, sum})
	c.put(carve{-1, formerLife, dropOver([]Hold{{until, reserve[0].Rate - rate}}, now)})
	c.reinstall(now)
	return until, true
}

// Lasting returns the total of the schedule's last step.
func (c *Schedule) Lasting() allocator.Rate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if st := c.stepAt(math.MaxInt64 - 1); st != nil {
		return st.Total
	}
	return 0
}

// Short counts the schedules whose total was below what was carved.
func (c *Schedule) Short() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.short
}

// reinstall applies a change of carved rates. c.mu must be held.
func (c *Schedule) reinstall(now int64) {
	if c.given == nil { // no schedule yet
		c.given = bucket.Clean(now, nil, c.buckets.Classes())
	}
	c.buckets.Amend(now, c.own(now))
}

// Retire ends the schedule and empties its buckets.
func (c *Schedule) Retire(now int64) bucket.Remains {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.given = bucket.Clean(now, nil, c.buckets.Classes())
	return c.buckets.Retire(now)
}

// Inherit starts a new schedule with the carves of a retired one, and its buckets with what
// remains. from is as for [bucket.Group.Inherit].
func (c *Schedule) Inherit(prev *Schedule, r bucket.Remains, from []int, steps []bucket.Step) {
	prev.mu.Lock()
	defer prev.mu.Unlock()
	c.on.Store(prev.on.Load())
	c.short, c.covers = prev.short, prev.covers
	for _, x := range prev.carves {
		if x.class >= 0 {
			x.class = slices.Index(from, x.class)
		}
		c.carves = append(c.carves, x)
	}
	c.buckets.Inherit(r, from, c.follow(r.At, bucket.Clean(r.At, steps, c.buckets.Classes())))
}
