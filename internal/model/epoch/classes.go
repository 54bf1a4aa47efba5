package epoch

import (
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/wide"
)

// A budget that several sources, or builds of one program, declare has the classes of all of them.

// keepClasses gives d's budgets the classes that they have in former and that one of the sources declares. Such a class
// keeps its part of the limit, up to a half.
func (d *Document) keepClasses(former *Document, sources Sources) {
	for i := range former.Budgets {
		from := &former.Budgets[i]
		if from.Tenant != nil || !sources.declare(from.subject()) {
			continue
		}
		b := d.budget(from.Name)
		for _, c := range from.Spec.Classes {
			if b != nil && classAt(&b.Spec, c.Name) < 0 && sources.declareClass(from.subject(), c.Name) {
				part := min(from.partOf(c.Reservation), allocator.Whole/2)
				b.addClass(c, part*allocator.Whole/(allocator.Whole-part), from)
			}
		}
	}
}

// addClass appends the class c of the budget from. All reserves shrink in proportion to make room for its weight, which
// is in parts per million of theirs. If b has floors, which smaller reserves might not cover, c only borrows.
func (b *Budget) addClass(c allocator.ClassSpec, weight int64, from *Budget) {
	var weights []int64
	for _, reserve := range b.Reserves() {
		weights = append(weights, b.partOf(reserve))
	}
	reserves, err := allocator.LargestRemainder(b.Spec.Budget, append(weights, weight))
	if err != nil || b.Spec.Floors != nil {
		reserves, c.Borrow = append(b.Reserves(), 0), allocator.Unlimited
	}
	b.Spec.Classes = append(b.Spec.Classes, c)
	b.setReserves(reserves)
	if tenants := from.TenantsOf(c.Name); tenants != nil {
		b.Tenants = append(b.Tenants, *tenants)
	}
	for _, isCap := range []bool{false, true} {
		if table, _ := b.cellTable(isCap); *table != nil {
			*table = append(*table, nil)
		}
	}
}

// removeClass undoes addClass. It keeps a class that has the entire reserve. If the result differs from the budget
// written only by rounding, it gets that budget's reserves. written may be nil.
func (b *Budget) removeClass(name string, written *Budget) {
	k := classAt(&b.Spec, name)
	if k < 0 {
		return
	}
	var weights []int64
	for _, reserve := range slices.Delete(b.Reserves(), k, k+1) {
		weights = append(weights, int64(reserve))
	}
	reserves, err := allocator.LargestRemainder(b.Spec.Budget, weights)
	if err != nil {
		return
	}
	rounding := b.Spec.Budget/100_000 + allocator.Rate(len(reserves))
	near := func(x, y allocator.Rate) bool { return max(x-y, y-x) <= rounding }
	if written != nil && written.Spec.Budget == b.Spec.Budget && slices.EqualFunc(reserves, written.Reserves(), near) {
		reserves = written.Reserves()
	}
	b.Tenants = slices.DeleteFunc(b.Tenants, func(t Tenants) bool { return t.Class == name })
	b.Spec.Classes = slices.Delete(b.Spec.Classes, k, k+1)
	b.setReserves(reserves)
	for _, isCap := range []bool{false, true} {
		if table, _ := b.cellTable(isCap); *table != nil {
			*table = slices.Delete(*table, k, k+1)
		}
	}
}

// Reserves returns the reserves of b's classes, in their order.
func (b *Budget) Reserves() (reserves []allocator.Rate) {
	for _, c := range b.Spec.Classes {
		reserves = append(reserves, c.Reservation)
	}
	return reserves
}

func (b *Budget) setReserves(reserves []allocator.Rate) {
	for k, reserve := range reserves {
		b.Spec.Classes[k].Reservation = reserve
	}
}

// partOf returns a reserve in parts per million of b's limit.
func (b *Budget) partOf(reserve allocator.Rate) int64 {
	return wide.MulDiv(int64(reserve), allocator.Whole, int64(b.Spec.Budget), allocator.Whole)
}
