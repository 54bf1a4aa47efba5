package evaluation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
)

// Method is an algorithm for dividing a budget among locations and classes.
type Method struct {
	Name        string // on the command line
	Title       string
	Description string // a one-sentence description
	// Revocable lets the classes of one location use each other's unused capacity.
	Revocable bool
	// change adapts the budget's specification; it may be nil.
	change func(*allocator.Spec)
	// rule computes the targets. If it is nil, Subak's allocator computes them.
	rule rule
	// estimate forecasts the demand; it may be nil.
	estimate estimator
	// guardPPM is the fraction of a class's base share at a location that the other classes there
	// cannot take, as long as the class has demand for it. It applies only with Revocable.
	guardPPM int64
}

// Product is the name of the allocation method whose settings match those of the real nodes in the
// testbed.
const Product = "revocable10"

// Configured is the name of the method that takes the settings of the budget file.
const Configured = "configured"

// Methods returns all methods, in the order in which the tables show them.
func Methods() []Method {
	return []Method{
		{Name: "static-equal", Title: "static, equal", Description: "every location keeps an equal part of each reservation", rule: static,
			change: func(s *allocator.Spec) {
				s.Weights = slices.Repeat([]int64{1}, len(s.Weights))
				s.Floors, s.Caps = nil, nil
			}},
		{Name: "static", Title: "static, by weight", Description: "every location keeps its base", rule: static},
		{Name: "no-level1", Title: "no level 1", Description: "the classes of a location lend to each other, locations do not", change: paper, rule: perLocation},
		{Name: "no-borrowing", Title: "no borrowing", Description: "locations share within each class, classes lend nothing", change: func(s *allocator.Spec) {
			paper(s)
			for k := range s.Classes {
				s.Classes[k].Lend, s.Classes[k].Borrow = 0, 0
			}
		}},
		{Name: "paper", Title: "paper", Description: "the two levels of the source paper: within a class first, then borrowing", change: paper},
		{Name: "class-first", Title: "class-first", Description: "the default: within a class first, then borrowing by class priority", change: classFirst(0)},
		{Name: "insurance10", Title: "class-first, insurance 10 %", Description: "class-first, with 10 % of headroom for the first class", change: classFirst(10)},
		{Name: "insurance20", Title: "class-first, insurance 20 %", Description: "class-first, with 20 % of headroom for the first class", change: classFirst(20)},
		{Name: Product, Title: "+ insurance 10 %, revocable", Description: "insurance10, and a location's classes use each other's unused part at once", change: classFirst(10),
			Revocable: true, guardPPM: allocator.Whole},
		{Name: "revocable", Title: "+ insurance 20 %, revocable", Description: "insurance20, and a location's classes use each other's unused part at once", change: classFirst(20),
			Revocable: true, guardPPM: allocator.Whole},
		protecting(75), protecting(50), protecting(25),
		{Name: "pool-first", Title: "pool-first", Description: "all unused base is one pool, taken by class priority; reservations are not guaranteed", change: poolFirst(0)},
		{Name: "pool-revocable", Title: "pool-first, insurance 20 %, revocable", Description: "pool-first, with the insurance and the lending of revocable", change: poolFirst(20),
			Revocable: true, guardPPM: allocator.Whole},
		poolProtecting(),
		{Name: "maxmin", Title: "max-min over cells", Description: "max-min fairness over all locations and classes, ignoring priority", rule: maxmin},
		{Name: "lp1", Title: "single-class LP", Description: "each class maximizes its throughput within its own reservation", rule: perClass},
		{Name: "lp2", Title: "two-class LP, centre", Description: "maximum total throughput, serving the same fraction of every demand", rule: byDemand},
		{Name: "lp2-low", Title: "two-class LP, last class first", Description: "maximum total throughput, serving the first class least", rule: ranked(true)},
		{Name: "oracle", Title: "strict priority", Description: "classes are served in order of priority, without reservations", rule: ranked(false)},
		{Name: Configured, Title: "as configured", Description: "the settings of the budget file"},
	}
}

// Find looks up methods by name in [Methods] and [Ablations].
func Find(names []string) ([]Method, error) {
	all := append(Methods(), Ablations()...)
	var found []Method
	for _, name := range names {
		i := slices.IndexFunc(all, func(m Method) bool { return m.Name == name })
		if i < 0 {
			var known []string
			for _, m := range all {
				known = append(known, m.Name)
			}
			return nil, fmt.Errorf("no method %q; fix: one of %s", name, strings.Join(known, ", "))
		}
		found = append(found, all[i])
	}
	return found, nil
}

// paper selects the allocation mode of the paper on which Subak is based, without insurance or
// preemption.
func paper(s *allocator.Spec) {
	inMode(allocator.Paper, 0)(s)
}

func classFirst(insurancePercent int64) func(*allocator.Spec) {
	return inMode(allocator.ClassFirst, insurancePercent)
}

func poolFirst(insurancePercent int64) func(*allocator.Spec) {
	return inMode(allocator.PoolFirst, insurancePercent)
}

// inMode sets the mode and the insurance, and turns preemption off.
func inMode(mode allocator.Mode, insurancePercent int64) func(*allocator.Spec) {
	return func(s *allocator.Spec) {
		s.Mode, s.InsurancePPM = mode, insurancePercent*allocator.Whole/100
		for k := range s.Classes {
			s.Classes[k].Preempts = false
		}
	}
}

// protecting returns a method in which higher classes may take all but the given percentage of a
// lower class's reservation.
func protecting(percent int64) Method {
	ppm := percent * allocator.Whole / 100
	return Method{
		Name: fmt.Sprintf("protect%d", percent), Title: fmt.Sprintf("+ insurance 20 %%, revocable, protect %d %%", percent),
		Description: fmt.Sprintf("revocable, and a higher class may take all but %d %% of a lower one's reservation", percent),
		change: func(s *allocator.Spec) {
			classFirst(20)(s)
			for k := range s.Classes {
				s.Classes[k].Preempts, s.Classes[k].Protect = true, ppm
			}
		},
		Revocable: true, guardPPM: ppm,
	}
}

// poolProtecting returns the method protect50 in mode pool-first.
func poolProtecting() Method {
	m := protecting(50)
	protect := m.change
	m.Name = "pool-protect50"
	m.Title = "pool-first, insurance 20 %, revocable, protect 50 %"
	m.Description = "protect50, in mode pool-first"
	m.change = func(s *allocator.Spec) {
		protect(s)
		s.Mode = allocator.PoolFirst
	}
	return m
}
