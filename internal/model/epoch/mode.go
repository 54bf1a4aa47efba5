package epoch

import (
	"maps"

	"github.com/subak-io/subak/allocator"
)

// A budget's mode is stored in two places. Spec.Mode is part of the content hash, and is 0 for every
// mode except paper. [Size].Mode, in the extension, says which mode that 0 stands for. If it is
// empty, each node uses the mode in its own file, and otherwise class-first. See
// docs/internals/adr/0004-class-first.md.

// The values of [Size].Mode. An unknown value counts as ClassFirst.
const (
	ClassFirst = "class-first"
	PoolFirst  = "pool-first"
)

// ModeName returns a mode as the configuration file spells it.
func ModeName(m allocator.Mode) string {
	return [...]string{allocator.PoolFirst: PoolFirst, allocator.Paper: "paper", allocator.ClassFirst: ClassFirst}[m]
}

// hasUnstoredMode reports whether b has a mode that [Document.Canonical] replaces.
func hasUnstoredMode(b Budget) bool { return b.Spec.Mode == allocator.ClassFirst }

// SpecWith returns the specification to allocate by, given the budget's [Size].
func (b *Budget) SpecWith(size Size) allocator.Spec {
	spec := b.Spec
	if spec.Mode == allocator.PoolFirst && size.Mode != PoolFirst {
		spec.Mode = allocator.ClassFirst
	}
	return spec
}

// WithModes returns a shallow copy of d that takes the modes which d does not state from file. A
// document without Sizes is returned as it is.
func (d *Document) WithModes(file Sizes) *Document {
	if d.Sizes == nil || !file.AddsModeTo(d.Sizes) {
		return d
	}
	sizes := maps.Clone(d.Sizes)
	for name, size := range file {
		sizes[name] = sizes[name].Raised(Size{Mode: size.Mode})
	}
	return d.WithSizes(sizes)
}

// AddsModeTo reports whether s states the mode of a budget for which other states none.
func (s Sizes) AddsModeTo(other Sizes) bool {
	for name, size := range s {
		if size.Mode != "" && other[name].Mode == "" {
			return true
		}
	}
	return false
}

// WithoutDefaultModes returns a shallow copy of d that states the default mode only for the budgets
// for which replaced states a mode. A cluster that has never used pool-first thus needs no epoch to
// record its modes.
func (d *Document) WithoutDefaultModes(replaced Sizes) *Document {
	sizes := maps.Clone(d.Sizes)
	for name, size := range sizes {
		if size.Mode == ClassFirst && replaced[name].Mode == "" {
			size.Mode = ""
			sizes[name] = size
		}
	}
	return d.WithSizes(sizes)
}
