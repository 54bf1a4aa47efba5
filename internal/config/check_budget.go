package config

import (
	"fmt"
	"reflect"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

const (
	maxBudgets   = 1000
	maxClasses   = 64
	minBurst     = 10 * time.Millisecond
	maxBurst     = time.Hour
	maxInsurance = Whole
	maxTenants   = 16_000_000
)

func (k *checker) budgets() {
	budgets := k.c.Budgets
	switch {
	case len(budgets) == 0 && len(k.c.KeyLimits) == 0 && !k.Bad("key_limits") && !k.c.HasFrontendLimits():
		k.Fault("budgets", "lists no budget", "write at least one with a name and a limit, or key_limits; see subak config example")
	case len(budgets) > maxBudgets:
		k.Fault("budgets", fmt.Sprintf("lists more than %d budgets", maxBudgets), "list fewer")
		k.skipFrontends()
		return
	}
	k.unique("budgets", len(budgets), func(i int) string { return budgets[i].Name })
	for i := range budgets {
		k.budget(fmt.Sprintf("budgets[%d]", i), &budgets[i])
	}
	k.countLimits()
}

// skipFrontends drops the frontends from validation when the list of budgets or classes is too
// long. The file is rejected anyway, and searching such a list for each rule takes seconds.
func (k *checker) skipFrontends() { k.c.Listeners, k.c.Envoy = nil, nil }

func (k *checker) budget(path string, b *Budget) {
	limit := path + ".limit"
	switch {
	case !k.Given(limit):
		k.Fault(limit, "is missing", "write what all nodes together may admit, such as 20000/s or 5MB/s")
	case b.Limit.Rate == 0:
		k.Fault(limit, "is 0: nothing would ever be admitted", "write a rate above 0")
	}
	between(k.Report, path+".burst", b.Burst, minBurst, maxBurst, "write 1s")
	if b.Limit.Period > 0 && !k.Given(path+".burst") {
		b.Burst = 0 // 0 selects the default for the limit's period; see BurstInForce
	}
	between(k.Report, path+".takeover", b.Takeover, 0, Whole, "write 50%, or remove the line")
	between(k.Report, path+".insurance", b.Insurance, 0, maxInsurance, "write 0% for none")
	k.adapt(path+".adapt", b.Adapt)
	k.allowances(path, b, b.Allowances)
	k.classes(path, b)
	k.classCredits(path, b)
	k.cells(path, b)
}

func (k *checker) classes(path string, b *Budget) {
	list := path + ".classes"
	if n := len(b.Classes); n > maxClasses {
		k.Fault(list, fmt.Sprintf("lists %d classes; a budget can have at most %d", n, maxClasses), "merge classes, or use tenants to limit each customer within a class")
		b.Cells = nil
		k.skipFrontends()
		return
	}
	k.singleClass(list, b)
	k.unique(list, len(b.Classes), func(i int) string { return b.Classes[i].Name })
	for i := range b.Classes {
		k.class(fmt.Sprintf("%s[%d]", list, i), b, i)
	}
	k.inheritTenants(path, b)
	k.reservations(path, b)
}

// singleClass adds the default class to a budget without classes, and reserves the entire limit for
// a lone class. Later code can then assume an ordinary list of classes.
func (k *checker) singleClass(list string, b *Budget) {
	if len(b.Classes) == 0 {
		b.Classes = []Class{{Name: DefaultClass}}
		yamlfile.SetDefaults(reflect.ValueOf(&b.Classes[0]).Elem())
	}
	if reserve := list + "[0].reserve"; len(b.Classes) == 1 && !k.Given(reserve) {
		b.Classes[0].Reserve = Portion{Percent: Whole}
		k.Override(reserve, k.Place(reserve))
	}
}

// class validates one class and sets its level1 default, which depends on the class's position and
// the budget's mode.
func (k *checker) class(path string, b *Budget, i int) {
	class := &b.Classes[i]
	between(k.Report, path+".lend", class.Lend, 0, Whole, "write 100% for all of it")
	between(k.Report, path+".protect", class.Protect, 0, Whole, "write 100% for all of it")
	k.tenants(path+".tenants", b, class.Tenants, k.unreserved(path, class))
	mixed := b.maxMinUnfit()
	switch {
	case class.Level1 == "" && (i == 0 || mixed):
		class.Level1 = Proportional
	case class.Level1 == "":
		class.Level1 = MaxMin
	case class.Level1 == MaxMin && mixed:
		k.Fault(path+".level1", "maxmin with mode paper and three classes or more (insurance counts as one) lets nodes gain by overstating their demand", "write proportional, or mode: class-first")
	}
}

// maxMinUnfit reports whether max-min sharing within a class would reward nodes for overstating
// demand. That happens with "mode: paper", which divides spare capacity among classes in proportion
// to demand, as soon as two classes can compete for the spare capacity of a third.
func (b *Budget) maxMinUnfit() bool {
	classes := len(b.Classes)
	if b.Insurance > 0 {
		classes++
	}
	return b.Mode == Paper && classes >= 3
}

// reservations checks that the classes' reserves add up to exactly the limit.
func (k *checker) reservations(path string, b *Budget) {
	var percents Percent
	var rates allocator.Rate
	limited, readable := !k.Bad(path+".limit"), true
	for i := range b.Classes {
		at := fmt.Sprintf("%s.classes[%d].reserve", path, i)
		r := &b.Classes[i].Reserve
		first := &b.Classes[0].Reserve
		switch {
		case !k.Given(at):
			k.Fault(at, "is missing", "write its part of the limit, such as 60% or 12000/s; 0% to use only what others leave")
		case r.IsRate != first.IsRate && !k.Bad(at):
			k.Fault(at, "mixes a rate with percentages", "write all reservations of a budget as percentages, or all as rates")
		case r.IsRate && r.Amount.Unit != b.Limit.Unit && limited:
			k.Fault(at, fmt.Sprintf("%v is not in the limit's unit, %s", r.Amount, b.Limit.Unit), "write it in the same unit, or as a percentage")
		}
		readable = readable && !k.Bad(at)
		percents += r.Percent
		rates = min(rates+r.Amount.Rate, MaxRate+1) // saturate to avoid overflow; no limit exceeds MaxRate
	}
	switch {
	case !readable:
	case !b.Classes[0].Reserve.IsRate && percents != Whole:
		k.Fault(path+".classes", fmt.Sprintf("the reservations add up to %v", percents), fmt.Sprintf("change them by %s so that they add up to 100%%", signedDifference(int64(percents), int64(Whole), 4, "%")))
	case b.Classes[0].Reserve.IsRate && rates != b.Limit.Rate && limited:
		k.Fault(path+".classes", fmt.Sprintf("the reservations add up to %v", Amount{rates, b.Limit.Unit}), fmt.Sprintf("make them add up to the limit, %v", b.Limit))
	}
}

// signedDifference formats want - got with its sign.
func signedDifference(got, want int64, digits int, unit string) string {
	if got > want {
		return "-" + decimal(got-want, digits) + unit
	}
	return "+" + decimal(want-got, digits) + unit
}

func (k *checker) cells(path string, b *Budget) {
	if len(b.Cells) == 0 {
		return
	}
	nodes, classes := namesOf(k.c.Nodes), namesOf(b.Classes)
	first := map[[2]string]int{}
	floors := map[string]allocator.Rate{}
	for i := range b.Cells {
		at, cell := fmt.Sprintf("%s.cells[%d]", path, i), &b.Cells[i]
		node := k.known(at+".node", "node", cell.Node, nodes)
		if !k.known(at+".class", "class", cell.Class, classes) || !node {
			continue
		}
		who := [2]string{cell.Node, cell.Class}
		if j, again := first[who]; again {
			k.Fault(at, fmt.Sprintf("class %s on node %s is bounded twice, also by cells[%d]", cell.Class, cell.Node, j), "put floor and cap into one entry")
			continue
		}
		first[who] = i
		k.cell(at, b, cell)
		if cell.Floor != nil && !k.Bad(at+".floor") {
			floors[cell.Class] = min(floors[cell.Class]+cell.Floor.Rate, MaxRate)
		}
	}
	reservations, ok := b.reservations()
	if !ok || k.Bad(path+".classes") || k.Bad(path+".limit") {
		return
	}
	for i := range b.Classes {
		if sum := floors[b.Classes[i].Name]; sum > reservations[i] {
			k.Fault(path+".cells", fmt.Sprintf("the floors of class %s add up to %v, above its reservation of %v", b.Classes[i].Name, Amount{sum, b.Limit.Unit}, Amount{reservations[i], b.Limit.Unit}), "lower the floors or reserve more")
		}
	}
}

func (k *checker) cell(path string, b *Budget, cell *Cell) {
	unit := func(field string, a *Amount) {
		if a != nil && a.Unit != b.Limit.Unit && !k.Bad(path+"."+field) && b.Limit.Unit != "" {
			k.Fault(path+"."+field, fmt.Sprintf("%v is not in the limit's unit, %s", *a, b.Limit.Unit), "write it in the same unit")
		}
	}
	unit("floor", cell.Floor)
	unit("cap", cell.Cap)
	switch {
	case !k.Given(path+".floor") && !k.Given(path+".cap"):
		k.Fault(path, "bounds nothing", "write floor, cap or both, or remove the entry")
	case cell.Floor != nil && cell.Cap != nil && cell.Floor.Rate > cell.Cap.Rate && !k.Bad(path+".floor"):
		k.Fault(path+".cap", fmt.Sprintf("%v is below the floor %v", *cell.Cap, *cell.Floor), "write a cap of at least the floor")
	}
}

// reservations converts the classes' reserves into rates that add up to the limit. Percentages are
// rounded by largest remainder, with ties going to the higher priority. It returns false if the
// reserves do not add up.
func (b *Budget) reservations() ([]allocator.Rate, bool) {
	out := make([]allocator.Rate, len(b.Classes))
	parts := make([]int64, len(b.Classes))
	var sum allocator.Rate
	var whole int64
	for i := range b.Classes {
		out[i] = b.Classes[i].Reserve.Amount.Rate
		parts[i] = int64(b.Classes[i].Reserve.Percent)
		sum = min(sum+out[i], MaxRate+1)
		whole += parts[i]
	}
	if len(out) == 0 || b.Classes[0].Reserve.IsRate {
		return out, len(out) > 0 && sum == b.Limit.Rate
	}
	if whole != int64(Whole) {
		return nil, false
	}
	out, err := allocator.LargestRemainder(b.Limit.Rate, parts)
	return out, err == nil
}
