package epoch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
)

// Size is what decides the depth of a budget's buckets, besides its rate and burst.
type Size struct {
	// Period is the time that the limit was written for; 0 for a second. With a longer one, a
	// burst of one second counts as the default, and is scaled to suit the period.
	Period time.Duration `json:"period_ns,omitempty"`
	// Typical is set if requests vary in cost or draw on several budgets.
	Typical int64 `json:"typical_cost,omitempty"`
	// Largest is the cost of the most expensive rule; 0 means 1.
	Largest int64 `json:"largest_cost,omitempty"`
	// Written marks a tenant's limit that was written as high as its budget's. A tenant that has
	// only allowances has the same record.
	Written bool `json:"written,omitempty"`
	// SharedBucket marks a budget whose buckets together store about a period, and pass tokens to each
	// other. It counts only with a Period and the default burst.
	SharedBucket bool `json:"joint,omitempty"`
	// Adapt lowers the rate, and with it the depth, to what the origin takes.
	Adapt Adapt `json:"adapt,omitzero"`
}

// Raised returns s with costs that are at least those of least.
func (s Size) Raised(least Size) Size {
	s.Typical, s.Largest = max(s.Typical, least.Typical), max(s.Largest, least.Largest)
	s.SharedBucket = s.SharedBucket || least.SharedBucket
	return s
}

// Sizes are by the budget's name, or by [EachOf]. They are never changed in place.
type Sizes map[string]Size

// EachOf returns the name under which Sizes has the period of a class's tenants.each.
func EachOf(budget, class string) string { return budget + "/" + class + "/each" }

// Raised returns s with costs that are at least those of least. It is never nil.
func (s Sizes) Raised(least Sizes) Sizes {
	out := Sizes{}
	maps.Copy(out, s)
	for name, size := range least {
		out[name] = s[name].Raised(size)
	}
	return out
}

// Reloaded returns the sizes that follow inForce when a node's file changes from former to s.
// Nodes may have different rules, so a file lowers only the costs that it had named itself.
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

// WithSizes returns d with other sizes, of which it takes those of its budgets. The two
// share everything else.
func (d *Document) WithSizes(s Sizes) *Document {
	out := *d
	if out.Sizes = nil; s == nil {
		return &out
	}
	out.Sizes = Sizes{}
	for _, b := range d.Budgets {
		size := s[b.Name]
		if size.Largest == 1 {
			size.Largest = 0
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

// File is what a node's own file says.
type File struct {
	Content uint64 // the hash of its document; 0 if it has none
	Sizes   Sizes
}

// FileOf returns what the file of a document says. It sorts d canonically.
func FileOf(d *Document) File {
	content, _ := ContentOf(d) // a document that cannot be encoded is that of no epoch
	return File{content, d.Sizes}
}

// SizeOf returns the size that a node with this file gives a budget of an epoch. The node's own
// costs always count, or its buckets could never pay for its most expensive rule.
func (f File) SizeOf(d *Document, b *Budget) Size {
	sizes := f.sizesOf(d)
	if b.Tenant == nil {
		return sizes[b.Name].Raised(f.Sizes[b.Name])
	}
	// A tenant's limit has a period of its own, and sees the requests of the tenant's budget.
	return Size{Period: b.Tenant.Period}.Raised(sizes[b.Tenant.Budget]).Raised(f.Sizes[b.Tenant.Budget])
}

func (f File) sizesOf(d *Document) Sizes {
	if d.Sizes == nil {
		return f.Sizes
	}
	return d.Sizes
}

// PeriodOfEach returns the time that a class's tenants.each was written for; 0 for a second.
func (f File) PeriodOfEach(d *Document, b *Budget, class string) time.Duration {
	return f.sizesOf(d)[EachOf(b.Name, class)].Period
}

// WrittenForTenant reports whether b is a limit that was written for a tenant. That of a tenant
// with only allowances is a copy of its budget's.
func (f File) WrittenForTenant(d *Document, b *Budget) bool {
	copied := func(o Budget) bool { return o.Name == b.Tenant.Budget && o.Spec.Budget == b.Spec.Budget }
	return b.Tenant != nil && (len(b.Allowances) == 0 || f.sizesOf(d)[b.Name].Written || !slices.ContainsFunc(d.Budgets, copied))
}

func (c *comparison) tenantSizes(before, after Sizes, b *Budget) {
	c.note("replaces each", yes(before[b.Name].Written), yes(after[b.Name].Written))
	for _, t := range b.Tenants {
		each := EachOf(b.Name, t.Class)
		c.note("class "+t.Class+": period of each", max(before[each].Period, time.Second).String(), max(after[each].Period, time.Second).String())
	}
}

func (c *comparison) size(a, b Size, defaultBurst bool) {
	c.note("period", max(a.Period, time.Second).String(), max(b.Period, time.Second).String())
	if defaultBurst {
		c.note("default burst", enforce.DefaultBurstFor(a.Period).String(), enforce.DefaultBurstFor(b.Period).String())
	}
	c.note("adapt", a.Adapt.String(), b.Adapt.String())
	c.note("joint bucket", yes(a.SharedBucket), yes(b.SharedBucket))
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
