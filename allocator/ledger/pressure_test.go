package ledger

import (
	"fmt"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
)

func TestPressuresThatDifferInAnyFieldAreNotEqual(t *testing.T) {
	list := []Pressure{{}, {Section: 1}, {Repeats: []allocator.Rate{DemandGrain}}, {Tenants: 1}, {Refusing: true}}
	for i, p := range list {
		if p.None() != (i < 2) {
			t.Errorf("%+v is empty: %v", p, p.None())
		}
		for j, q := range list {
			if p.Equal(q) != (i == j) {
				t.Errorf("%+v equals %+v: %v", p, q, p.Equal(q))
			}
		}
	}
}

func TestARowReportsThePressureOfALimitedNumberOfBudgetsAndNoLoadWhileFrozen(t *testing.T) {
	var names []string
	for i := range MaxPressures + 5 {
		names = append(names, fmt.Sprintf("budget-%02d", i))
	}
	f := startFixture(t, bootstrapped, directory(), twoBudgets(1, nil, names...))
	for i := 2; i < len(names); i++ {
		f.l.SetPressure(Pressure{Section: i, Refusing: true})
	}
	demand := slices.Repeat([]allocator.Rate{unit}, f.epoch.Budgets[0].Classes)
	f.l.SetDemand(0, demand)
	if r := f.publish(); len(r.Pressures) != MaxPressures || r.Pressures[0].Section != 2 || !slices.Equal(r.Sections[0].Demand, demand) {
		t.Errorf("got the pressures %+v and the demand %v", r.Pressures, r.Sections[0].Demand)
	}
	f.l.Freeze(true)
	if r := f.publish(); r.Pressures != nil || slices.Max(r.Sections[0].Demand) != 0 {
		t.Errorf("while frozen: got the pressures %+v and the demand %v", r.Pressures, r.Sections[0].Demand)
	}
}

func TestAViewHasOnlyThePeersLoadThatFitsTheBudget(t *testing.T) {
	repeats := func(classes int) []Pressure { return []Pressure{{Repeats: make([]allocator.Rate, classes)}} }
	for name, tc := range map[string]struct {
		edit            func(*BudgetBase) // of the peer's epoch
		pressures       []Pressure
		ceiling, demand allocator.Rate
		pressed         bool
	}{
		"no pressure":                {func(*BudgetBase) {}, nil, 10, 1, false},
		"repeats":                    {func(*BudgetBase) {}, repeats(1), 10, 1, true},
		"repeats of other classes":   {func(*BudgetBase) {}, repeats(2), 10, 1, false},
		"pressure on another budget": {func(*BudgetBase) {}, []Pressure{{Section: 1, Refusing: true}}, 10, 1, false},
		"an epoch of other classes":  {func(b *BudgetBase) { b.Classes = 2 }, repeats(2), 10, 0, false},
		"an epoch without it":        {func(b *BudgetBase) { b.Name = "other" }, repeats(1), 0, 0, false},
	} {
		f := three(t)
		theirs := f.child(firstThree)
		tc.edit(&theirs.Budgets[0])
		if err := f.l.Learn(theirs); err != nil {
			t.Fatal(err)
		}
		r := f.row(b, incB, 1, f.publish().Seq, theirs)
		r.Sections[0].Demand[0], r.Pressures = unit, tc.pressures
		f.merge(r)
		var v View
		f.l.View(f.now, 0, &v)
		if v.Ceilings[b] != tc.ceiling*unit || v.Demand[b] != tc.demand*unit || (len(v.Pressures) > 0) != tc.pressed {
			t.Errorf("%s: got %+v", name, v)
		}
	}
}
