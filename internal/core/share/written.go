package share

import (
	"cmp"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/model/epoch"
)

// writtenOf returns a budget's limit in the form in which the configuration states it, including
// its period and unit.
func writtenOf(file epoch.File, all *epoch.Document, doc *epoch.Budget) enforce.Written {
	w := enforce.Written{
		Limit: doc.Spec.Budget, Period: file.SizeOf(all, doc).Period, Unit: nounOf(doc.Unit), ForTenant: file.WrittenForTenant(all, doc),
	}
	if doc.Blocks() {
		w.Limit = 0
	}
	for _, class := range doc.Spec.Classes {
		maxRate := w.Limit
		if class.Borrow != allocator.Unlimited {
			maxRate = allocator.Rate(wide.MulDiv(int64(class.Reservation), allocator.Whole+class.Borrow, allocator.Whole, int64(maxRate)))
		}
		w.Most = append(w.Most, maxRate)
	}
	return w
}

// nounOf turns a unit such as "/s", "B/s" or " tokens/s" into a plural.
func nounOf(unit string) string {
	if unit == "B/s" {
		return "bytes"
	}
	return cmp.Or(strings.TrimSpace(strings.TrimSuffix(unit, "/s")), "requests")
}

// rewritten reports whether the budget's tenant limits, as written in the node's configuration
// file, have changed since the budget was built.
func (b *Budget) rewritten(file epoch.File, all *epoch.Document, pos int) bool {
	return file.WrittenForTenant(all, b.Doc) != b.written.ForTenant || !slices.Equal(tenants(file, all, b.Doc, b.Alloc, pos), b.shape.Tenants)
}
