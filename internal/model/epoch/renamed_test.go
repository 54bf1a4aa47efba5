package epoch

import (
	"maps"
	"testing"

	"github.com/subak-io/subak/allocator"
)

func TestBudgetsArePairedAsRenamedOnlyIfThatIsUnambiguous(t *testing.T) {
	type limits map[string]allocator.Rate
	document := func(l limits) *Document {
		d := &Document{Notes: Notes{Sources: Sources{Program("p"): {budgetSubject("pool"): {}}}}}
		for name, limit := range l {
			unit := "/s"
			if name == "bytes" {
				unit = "B/s"
			}
			d.Budgets = append(d.Budgets, Budget{Name: name, Unit: unit, Spec: allocator.Spec{Budget: limit}})
		}
		return d
	}
	for _, tc := range []struct {
		name          string
		source        Source
		inForce, file limits
		want          map[string]string
	}{
		{"with a new limit", Operators, limits{"a": 1, "kept": 2}, limits{"x": 2, "kept": 2}, map[string]string{"x": "a"}},
		{"two, by their limits", Operators, limits{"a": 1, "b": 2}, limits{"x": 3, "y": 1}, map[string]string{"x": "b", "y": "a"}},
		{"beside an addition", Operators, limits{"a": 1}, limits{"x": 1, "y": 2}, map[string]string{"x": "a"}},
		{"two candidates in the file", Operators, limits{"a": 1}, limits{"x": 1, "y": 1}, nil},
		{"two candidates in force", Operators, limits{"a": 1, "b": 1}, limits{"x": 1}, nil},
		{"only an addition", Operators, limits{"a": 1}, limits{"a": 1, "x": 1}, nil},
		{"another unit", Operators, limits{"bytes": 1}, limits{"x": 1}, nil},
		{"a program's budget", Operators, limits{"pool": 1}, limits{"x": 1}, nil},
		{"a program renames its own", Program("p"), limits{"a": 1, "pool": 1}, limits{"x": 1}, map[string]string{"x": "pool"}},
	} {
		if got := document(tc.inForce).RenamedIn(tc.source, document(tc.file)); !maps.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}
