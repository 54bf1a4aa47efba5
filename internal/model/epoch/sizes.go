package epoch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

// Size holds the settings, other than rate and burst, that determine the size of a budget's
// buckets, and the budget's other settings that are stored in the epoch's extension.
type Size struct {
	// Period is the period in which the limit was written, such as a minute for 600/min; 0 for a
	// second. If it is set, a stored burst of one second stands for the default burst, which grows
	// with the period.
	Period time.Duration `json:"period_ns,omitempty"`
	// Typical is the usual request cost. It is set if requests vary in cost or are charged to
	// several budgets.
	Typical int64 `json:"typical_cost,omitempty"`
	// Largest is the highest request cost of any rule; 0 means 1.
	Largest int64 `json:"largest_cost,omitempty"`
	// Written marks a tenant's limit that the operator explicitly set equal to the budget's limit.
	// The mark is needed because a tenant with only allowances (daily or monthly totals) gets the
	// same limit implicitly.
	Written bool `json:"written,omitempty"`
	// SharedBucket marks a budget whose per-node buckets act as one: together they store about one
	// period of the limit, and they transfer tokens to each other. It applies only with a Period
	// and the default burst.
	SharedBucket bool `json:"joint,omitempty"`
	// Adapt lowers the rate, and thus the bucket size, to what the origin can handle.
	Adapt Adapt `json:"adapt,omitzero"`
	// Mode is [ClassFirst] or [PoolFirst], or empty if it is not stated (see mode.go).
	Mode string `json:"mode,omitempty"`
}

// Raised returns s with its typical and largest request costs raised to those of least, where they
// are lower. The result uses a shared bucket if either does, and the mode of least if s states none.
func (s Size) Raised(least Size) Size {
	s.Typical, s.Largest = max(s.Typical, least.Typical), max(s.Largest, least.Largest)
	s.SharedBucket = s.SharedBucket || least.SharedBucket
	s.Mode = cmp.Or(s.Mode, least.Mode)
	return s
}

// Sizes is keyed by budget name, or by a key from [EachOf]. It is never modified in place.
type Sizes map[string]Size

// EachOf returns the key under which Sizes stores the period of a class's per-tenant limit (the
// setting tenants.each).
func EachOf(budget, class string) string { return budget + "/" + class + "/each" }

// Raised returns s with each budget's costs raised to at least those in least. The result is never
// nil.
func (s Sizes) Raised(least Sizes) Sizes {
	out := Sizes{}
	maps.Copy(out, s)
	for name, size := range least {
		out[name] = s[name].Raised(size)
	}
	return out
}

// Reloaded returns the cluster's new sizes when one node's file changes from former to s. inForce
// has the current sizes. Other nodes' files may name higher request costs, so a cost is lowered
// only if its current value came from this node's former file.
func (s Sizes) Reloaded(former, inForce Sizes) Sizes {
	others := Sizes{}
	for name, size := range inForce {
		if size.Typical == former[name].Typical {
			size.Typical = 0
		}
		if size.Largest == former[name].Largest {
			size.Largest = 0
		}
		size.SharedBucket = size.SharedBucket && !former[name].SharedBucket
		others[name] = size
	}
	return s.Raised(others)
}

// WithSizes returns a shallow copy of d with the entries of s that belong to d's budgets.
func (d *Document) WithSizes(s Sizes) *Document {
	out := *d
	out.Sizes = nil
	if s == nil {
		return &out
	}
	out.Sizes = Sizes{}
	for _, b := range d.Budgets {
		size := s[b.Name]
		if size.Largest == 1 {
			size.Largest = 0
		}
		if b.Spec.Mode == allocator.Paper {
			size.Mode = ""
		}
		if size != (Size{}) {
			out.Sizes[b.Name] = size
		}
		for _, t := range b.Tenants {
			if each := EachOf(b.Name, t.Class); s[each].Period != 0 {
				out.Sizes[each] = Size{Period: s[each].Period}
			}
		}
	}
	return &out
}

func (d *Document) validateSizes() error {
	for _, name := range slices.Sorted(maps.Keys(d.Sizes)) {
		if s := d.Sizes[name]; s.Period < 0 || s.Period%time.Second != 0 || min(s.Typical, s.Largest) < 0 || max(s.Typical, s.Largest) > enforce.MaxCost {
			return fmt.Errorf("epoch: budget %q: a period of %v, or a cost of %d or %d, is out of range", name, s.Period, s.Typical, s.Largest)
		}
		if a := d.Sizes[name].Adapt; !a.valid() {
			return fmt.Errorf("epoch: budget %q: adapt with %v is out of range", name, a)
		}
	}
	return nil
}

// File holds the content hash and bucket sizes of a node's own configuration file.
type File struct {
	Content uint64 // the hash of the file's document; 0 if there is none
	Sizes   Sizes
}

// FileOf returns the File for a document loaded from a node's own file. It sorts d canonically.
func FileOf(d *Document) File {
	content, _ := ContentOf(d) // on an encoding error the hash is 0, which matches no epoch
	return File{content, d.WithoutDefaultModes(nil).Sizes}
}

// SizeOf returns the Size that a node with this file uses for a budget of an epoch. The costs in
// the node's own file always apply, or its buckets could be too small for its most expensive rule.
func (f File) SizeOf(d *Document, b *Budget) Size {
	sizes := f.sizesOf(d)
	if b.Tenant == nil {
		return sizes[b.Name].Raised(f.Sizes[b.Name])
	}
	// A tenant's limit has its own period, but the same request costs as its parent budget.
	return Size{Period: b.Tenant.Period}.Raised(sizes[b.Tenant.Budget]).Raised(f.Sizes[b.Tenant.Budget])
}

func (f File) sizesOf(d *Document) Sizes {
	if d.Sizes == nil {
		return f.Sizes
	}
	return d.Sizes
}

// PeriodOfEach returns the period of a class's per-tenant limit (the setting tenants.each), such as
// a minute for 30/min. It returns 0 for a per-second limit.
func (f File) PeriodOfEach(d *Document, b *Budget, class string) time.Duration {
	return f.sizesOf(d)[EachOf(b.Name, class)].Period
}

// WrittenForTenant reports whether b is a tenant's limit that the operator configured explicitly. A
// tenant with only allowances (daily or monthly totals) has such a budget too, as an implicit copy
// of its parent budget's limit.
func (f File) WrittenForTenant(d *Document, b *Budget) bool {
	switch {
	case b.Tenant == nil:
		return false
	case len(b.Allowances) == 0: // only allowances cause an implicit copy
		return true
	case f.sizesOf(d)[b.Name].Written: // explicitly set to the parent's limit
		return true
	}
	isParentWithSameLimit := func(o Budget) bool { return o.Name == b.Tenant.Budget && o.Spec.Budget == b.Spec.Budget }
	return !slices.ContainsFunc(d.Budgets, isParentWithSameLimit)
}

func (c *comparison) tenantSizes(before, after Sizes, b *Budget) {
	c.note("replaces each", yes(before[b.Name].Written), yes(after[b.Name].Written))
	for _, t := range b.Tenants {
		each := EachOf(b.Name, t.Class)
		c.note("class "+t.Class+": period of each", max(before[each].Period, time.Second).String(), max(after[each].Period, time.Second).String())
	}
}

func (c *comparison) size(a, b Size, defaultBurst bool) {
	c.note(whatPeriod, max(a.Period, time.Second).String(), max(b.Period, time.Second).String())
	if defaultBurst {
		c.note(whatDefaultBurst, enforce.DefaultBurstFor(a.Period).String(), enforce.DefaultBurstFor(b.Period).String())
	}
	c.note("adapt", a.Adapt.String(), b.Adapt.String())
	c.note("shared bucket", yes(a.SharedBucket), yes(b.SharedBucket))
	c.cost("typical cost", a.Typical, b.Typical)
	c.cost("largest cost", cmp.Or(a.Largest, 1), cmp.Or(b.Largest, 1))
}

func (c *comparison) cost(what string, before, after int64) {
	words := strconv.FormatInt(after, 10)
	if after < before {
		words += " (but more at a node whose own file says so)"
	}
	c.note(what, strconv.FormatInt(before, 10), words)
}
