package share

import (
	"slices"

	"github.com/subak-io/subak/allocator"
)

// SetCredits is [allocator.Allocator.SetCredits] for a budget. It keeps credits, which must
// have a rate for each class.
func (s *Set) SetCredits(b *Budget, credits []allocator.Rate) {
	if !slices.Equal(b.Credits, credits) && b.Alloc.SetCredits(credits) == nil {
		b.Credits, b.due = credits, true
		s.Mark(b.Index)
	}
}
