package tenant

import (
	"sync"
	"sync/atomic"
	"time"
)

// A class that has a per-tenant limit but no fair sharing keeps no per-name usage counters. To
// report who is being refused, it keeps a small set-associative table of the tenants that were
// refused most in the recent past. A new tenant replaces the least refused one in its set, so a
// flood of invented names evicts only other invented names.

const (
	refusedSets, refusedWays = 32, 8
	// Rates are averaged over refusedSpan.
	refusedSpan = int64(5 * time.Second)
)

// Refused holds the refusal counts of a tenant in a class that is not fair, since the tenant
// entered the table.
type Refused struct {
	Name            string
	Refusals, Units int64
	Rate            float64 // recent units per second
}

type refusedTenant struct {
	key             atomic.Uint64
	refusals, units atomic.Int64
	// Time is divided into intervals of refusedSpan. span is the number of the latest interval,
	// present is the units refused in it, and past is the units refused in the interval before.
	span, present, past atomic.Int64

	length uint8 // length of label in bytes; both fields are guarded by the set's lock
	label  [labelMax]byte
}

type refusedSet struct {
	mu      sync.Mutex // requests only call TryLock, so that they never block
	tenants [refusedWays]refusedTenant
}

// RecordRefusal counts a refusal by name in a class that is not fair.
func (t *Tenant) RecordRefusal(now int64, name string) {
	if !t.bounded || t.fair != nil {
		return
	}
	set := t.table.refused.At(t.key % refusedSets)
	if x := set.find(t.key); x != nil {
		x.count(now, t.cost)
	} else if set.mu.TryLock() {
		set.add(now, t.key, name).count(now, t.cost)
		set.mu.Unlock()
	}
}

func (s *refusedSet) find(key uint64) *refusedTenant {
	for i := range s.tenants {
		if s.tenants[i].key.Load() == key {
			return &s.tenants[i]
		}
	}
	return nil
}

// add returns the tenant's entry. If the tenant has no entry yet, it takes over the entry of the
// least refused tenant. s.mu must be held.
func (s *refusedSet) add(now int64, key uint64, name string) *refusedTenant {
	if x := s.find(key); x != nil {
		return x
	}
	x := &s.tenants[0]
	minimum := x.recent(now)
	for i := 1; i < refusedWays; i++ {
		y := &s.tenants[i]
		if recent := y.recent(now); recent < minimum || recent == minimum && y.refusals.Load() < x.refusals.Load() {
			x, minimum = y, recent
		}
	}
	x.key.Store(key)
	for _, n := range [...]*atomic.Int64{&x.refusals, &x.units, &x.present, &x.past} {
		n.Store(0)
	}
	x.length = uint8(len(appendLabel(x.label[:0], name)))
	return x
}

func (x *refusedTenant) count(now, cost int64) {
	if span, was := now/refusedSpan, x.span.Load(); span > was && x.span.CompareAndSwap(was, span) {
		x.past.Store(x.present.Swap(0))
		if span > was+1 {
			x.past.Store(0)
		}
	}
	x.refusals.Add(1)
	x.units.Add(cost)
	x.present.Add(cost)
}

// recent estimates the units refused during the last refusedSpan.
func (x *refusedTenant) recent(now int64) float64 {
	left := 1 - float64(now%refusedSpan)/float64(refusedSpan)
	switch age := now/refusedSpan - x.span.Load(); {
	case age <= 0:
		return float64(x.present.Load()) + left*float64(x.past.Load())
	case age == 1:
		return left * float64(x.present.Load())
	}
	return 0
}

// MostRefused returns the tracked tenants, and false if the class does not track refusals by name.
// tb may be nil.
func (tb *Table) MostRefused(now int64) (list []Refused, counted bool) {
	if tb == nil || tb.refused == nil {
		return nil, false
	}
	for i := range uint64(refusedSets) {
		set := tb.refused.Peek(i)
		if set == nil {
			continue
		}
		set.mu.Lock()
		for k := range set.tenants {
			if x := &set.tenants[k]; x.key.Load() != 0 {
				list = append(list, Refused{string(x.label[:x.length]), x.refusals.Load(), x.units.Load(), x.recent(now) / time.Duration(refusedSpan).Seconds()})
			}
		}
		set.mu.Unlock()
	}
	return list, true
}
