package allocator

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
)

// Mode says how capacity moves between classes.
type Mode uint8

const (
	// PoolFirst guarantees each cell its own base, but does not guarantee a class its reservation.
	// The unused base of all classes forms one pool, from which the classes draw in priority order:
	// first their own unused base, then that of the lowest class upward. A higher class can
	// therefore take base that a lower class needs at another location, unless that class can preempt.
	// PoolFirst is the zero value, but Subak's configuration defaults to [ClassFirst].
	PoolFirst Mode = iota
	// Paper first covers each class's deficits from its own spare capacity, and lends only the
	// remainder, in proportion to what each class can lend and wants.
	Paper
	// ClassFirst first covers each class's deficits from its own spare capacity, so that a class is
	// served up to its reservation wherever its demand arrives (law 11). It lends the remainder in
	// priority order, starting with the spare capacity of the lowest class. With two classes and no
	// insurance, the result is that of Paper.
	ClassFirst
)

// Rule says how a class divides scarce capacity among its locations. Error messages call it the
// level-1 rule.
type Rule uint8

const (
	// Proportional divides in proportion to each location's deficit. A location gains by
	// overstating its demand, so use it only for classes whose demand cannot be faked.
	Proportional Rule = iota
	// MaxMin divides by weighted max-min fairness (water-filling), using the location weights. A
	// location gains nothing by overstating its demand (law 9).
	MaxMin
)

// Headroom says where the capacity of a class goes if no cell demands it.
type Headroom uint8

const (
	// HeadroomByBase distributes undemanded capacity in proportion to base, within caps, so that
	// every location can absorb a sudden increase. It is the default.
	HeadroomByBase Headroom = iota
	// HeadroomOwnerKeeps leaves each cell's unused base in that cell. Every target then lies
	// between the cell's demand and its base (law 2), but a busy cell gets no headroom.
	HeadroomOwnerKeeps
	// HeadroomByDemand distributes undemanded capacity in proportion to demand, within caps. Busy
	// locations get headroom, and idle ones get none.
	HeadroomByDemand
)

// PPM is a fraction in parts per million.
type PPM = int64

const (
	// Whole is 100 % as a PPM.
	Whole PPM = 1_000_000
	// Unlimited as a Lend or Borrow share means no limit.
	Unlimited PPM = -1

	// MaxClasses bounds the classes of one budget.
	MaxClasses = 64
	// maxNodes keeps cell indices, which combine node and class, within 32 bits.
	maxNodes = 1 << 24
)

// ClassSpec describes one service class. The zero value neither lends nor
// borrows and is not protected from preemption.
type ClassSpec struct {
	Name string
	// Reservation is the class's part of the budget, >= 0. The reservations of all classes add up
	// to the budget exactly.
	Reservation Rate
	// Lend is the maximum that the class lends to other classes, as a fraction of its reservation:
	// 0 to Whole, or Unlimited. 0 means that it lends nothing.
	Lend PPM
	// Borrow is the maximum that the class gets above its reservation, as a fraction of its
	// reservation: 0 or more (it may exceed Whole), or Unlimited. Capacity from preemption and
	// insurance counts too, so with 0 the class never exceeds its reservation.
	Borrow PPM
	// Protect is the fraction of the reservation that higher classes cannot preempt, 0 to Whole.
	// Floors are never preempted.
	Protect PPM
	// Preempts lets the class cover unmet demand with the unprotected capacity of lower classes.
	// Those classes then lose the guarantee that they keep as much of their reservation as they
	// need. Except in mode Paper, the class also gets the idle part of that capacity before the
	// insurance and before higher classes that do not preempt.
	Preempts bool
	// Rule says how the class divides scarce capacity among its locations.
	Rule Rule
}

// Spec is the configuration of one budget's allocation.
type Spec struct {
	Budget  Rate        // B > 0, micro-units per second
	Classes []ClassSpec // in priority order, highest first; 1 to MaxClasses
	Weights []int64     // one for each location in canonical order, > 0, sum < 2^63
	// Floors and Caps bound cells, indexed [class][node]. nil means none, and so
	// does a nil row. A floor is >= 0; a negative cap means no cap.
	Floors, Caps [][]Rate
	Mode         Mode
	Headroom     Headroom
	// InsurancePPM is extra headroom for class 0, as a fraction of each location's class 0 demand
	// (0 to Whole). It is served after all class 0 demand and before the deficits of lower classes,
	// apart from what those could preempt. It leaves capacity idle on purpose.
	InsurancePPM PPM
}

// Validate reports every problem of the specification, joined.
func (s *Spec) Validate() error {
	var problems []error
	add := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if s.Budget <= 0 {
		add("budget %d must be above 0", s.Budget)
	}
	if k := len(s.Classes); k < 1 || k > MaxClasses {
		add("%d classes: need 1 to %d", k, MaxClasses)
	}
	var sum, carry uint64
	for k := range s.Classes {
		c := &s.Classes[k]
		problems = append(problems, c.validate(k))
		if c.Reservation > 0 {
			var o uint64
			sum, o = bits.Add64(sum, uint64(c.Reservation), 0)
			carry += o
		}
	}
	if carry != 0 || sum != uint64(s.Budget) {
		add("reservations add up to %d, not to the budget %d", sum, s.Budget)
	}
	if s.Mode > ClassFirst {
		add("unknown mode %d", s.Mode)
	}
	if s.Headroom > HeadroomByDemand {
		add("unknown headroom rule %d", s.Headroom)
	}
	if s.InsurancePPM < 0 || s.InsurancePPM > Whole {
		add("insurance %d ppm: need 0 to %d", s.InsurancePPM, Whole)
	}
	problems = append(problems, s.validateWeights(), s.validateRules(), s.validateCells())
	return errors.Join(problems...)
}

func (c *ClassSpec) validate(k int) error {
	var problems []error
	add := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("class %d (%s): %w", k, c.Name, fmt.Errorf(format, args...)))
	}
	if c.Reservation < 0 {
		add("reservation %d is negative", c.Reservation)
	}
	if c.Lend != Unlimited && (c.Lend < 0 || c.Lend > Whole) {
		add("lend %d ppm: need 0 to %d, or %d for no limit", c.Lend, Whole, Unlimited)
	}
	if c.Borrow < Unlimited {
		add("borrow %d ppm: need 0 or more, or %d for no limit", c.Borrow, Unlimited)
	}
	if c.Protect < 0 || c.Protect > Whole {
		add("protect %d ppm: need 0 to %d", c.Protect, Whole)
	}
	if c.Rule > MaxMin {
		add("unknown level-1 rule %d", c.Rule)
	}
	return errors.Join(problems...)
}

func (s *Spec) validateWeights() error {
	if n := len(s.Weights); n < 1 || n > maxNodes {
		return fmt.Errorf("%d locations: need 1 to %d", n, maxNodes)
	}
	var problems []error
	var sum int64
	for i, w := range s.Weights {
		switch {
		case w <= 0:
			problems = append(problems, fmt.Errorf("location %d: weight %d must be above 0", i, w))
		case w > math.MaxInt64-sum:
			return errors.Join(append(problems, errors.New("weights add up to 2^63 or more"))...)
		default:
			sum += w
		}
	}
	return errors.Join(problems...)
}

// validateRules rejects MaxMin in mode Paper if two classes can compete for the spare capacity of a
// third. A location that overstates its demand would then win capacity for the other locations of
// its class. The insurance counts as a class.
func (s *Spec) validateRules() error {
	k := len(s.Classes)
	if s.InsurancePPM > 0 {
		k++
	}
	if s.Mode != Paper || k < 3 {
		return nil
	}
	var problems []error
	for k := range s.Classes {
		if c := &s.Classes[k]; c.Rule == MaxMin {
			problems = append(problems, fmt.Errorf("class %d (%s): max-min sharing with mode paper and three or more classes "+
				"(insurance counts as one) lets classmates gain from an inflated report: use mode class-first or proportional sharing", k, c.Name))
		}
	}
	return errors.Join(problems...)
}

func (s *Spec) validateCells() error {
	if err := errors.Join(s.validateShape("floors", s.Floors), s.validateShape("caps", s.Caps)); err != nil {
		return err
	}
	var problems []error
	for k := range s.Classes {
		var sum uint64
		for i := range s.Weights {
			lo, hi := s.floor(k, i), s.limit(k, i)
			if lo < 0 {
				problems = append(problems, fmt.Errorf("class %d, location %d: floor %d is negative", k, i, lo))
				continue
			}
			if lo > hi {
				problems = append(problems, fmt.Errorf("class %d, location %d: floor %d is above the cap %d", k, i, lo, hi))
			}
			sum = min(sum+uint64(lo), 1<<63) // saturates above every valid reservation
		}
		if sum > uint64(max(0, s.Classes[k].Reservation)) {
			problems = append(problems, fmt.Errorf("class %d (%s): floors add up to more than the reservation %d",
				k, s.Classes[k].Name, s.Classes[k].Reservation))
		}
	}
	return errors.Join(problems...)
}

func (s *Spec) validateShape(what string, cells [][]Rate) error {
	if cells == nil {
		return nil
	}
	if len(cells) != len(s.Classes) {
		return fmt.Errorf("%s for %d classes, there are %d", what, len(cells), len(s.Classes))
	}
	for k, row := range cells {
		if row != nil && len(row) != len(s.Weights) {
			return fmt.Errorf("class %d: %s for %d locations, there are %d", k, what, len(row), len(s.Weights))
		}
	}
	return nil
}

// floor is the configured floor of a cell, 0 if none.
func (s *Spec) floor(k, i int) Rate {
	if s.Floors == nil || s.Floors[k] == nil {
		return 0
	}
	return s.Floors[k][i]
}

// limit is the configured cap of a cell, the largest rate if none.
func (s *Spec) limit(k, i int) Rate {
	if s.Caps == nil || s.Caps[k] == nil || s.Caps[k][i] < 0 {
		return math.MaxInt64
	}
	return s.Caps[k][i]
}

// partOf returns floor(r * share / Whole), limited to maximum.
func partOf(r Rate, share PPM, maximum Rate) Rate {
	if share == Unlimited {
		return maximum
	}
	hi, lo := bits.Mul64(uint64(r), uint64(share))
	if hi >= uint64(Whole) {
		return maximum
	}
	q, _ := bits.Div64(hi, lo, uint64(Whole))
	return Rate(min(q, uint64(maximum)))
}
