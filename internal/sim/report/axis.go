package report

import (
	"math"
	"slices"
	"strconv"
)

// Axis is one axis of a plot. The zero value fits the points.
type Axis struct {
	// Title is written under an X axis. What the Y axis shows belongs in the plot's title.
	Title string
	// Min and Max are the ends of the axis. They are ignored unless Max is greater than Min.
	Min, Max float64
	// Log requests a logarithmic axis. It takes effect only if all values are positive and span
	// more than a factor of five.
	Log bool
	// Names, if set, are the labels of the axis values 0, 1, 2 and so on. The axis then has no
	// numeric labels.
	Names []string
	// Format writes the label of a value. Nil writes the bare number.
	Format func(float64) string
}

// Unit returns a format that writes a number and then the unit.
func Unit(unit string) func(float64) string {
	return func(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) + unit }
}

// scale maps an axis to pixels. Its Min and Max are logarithms if Log is set.
type scale struct {
	Axis
	from, to float64
}

func newScale(a Axis, values []float64) scale {
	s := scale{Axis: a}
	if s.Format == nil {
		s.Format = Unit("")
	}
	fixed := a.Max > a.Min
	if fixed {
		values = []float64{a.Min, a.Max}
	}
	values = slices.DeleteFunc(values, func(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) })
	if len(values) == 0 {
		values = []float64{0, 1}
	}
	low, high := slices.Min(values), slices.Max(values)
	s.Log = a.Log && low > 0 && high > 5*low
	s.Min, s.Max = s.measure(low), s.measure(high)
	switch {
	case len(a.Names) > 0:
		s.Min, s.Max = -0.5, float64(len(a.Names))-0.5
	case !fixed || low == high:
		padding := max(0.04*(s.Max-s.Min), 1e-3*max(1, math.Abs(s.Max)))
		s.Min, s.Max = s.Min-padding, s.Max+padding
	}
	return s
}

func (s scale) measure(v float64) float64 {
	if s.Log {
		return math.Log10(max(v, 0))
	}
	return v
}

// place returns the pixel coordinate of a value, rounded to a tenth.
func (s scale) place(v float64) float64 {
	return tenth(s.from + (s.to-s.from)*min(1, max(0, (s.measure(v)-s.Min)/(s.Max-s.Min))))
}

type tick struct {
	value float64
	label string
}

// ticks returns round values at which to label the axis. A linear axis is divided into at most
// maxSteps steps.
func (s scale) ticks(maxSteps float64) (ticks []tick) {
	span := s.Max - s.Min
	add := func(v float64) {
		if at := s.measure(v); at >= s.Min && at <= s.Max+1e-9*span {
			ticks = append(ticks, tick{v, s.Format(v)})
		}
	}
	switch {
	case len(s.Names) > 0:
		for i, name := range s.Names {
			ticks = append(ticks, tick{float64(i), name})
		}
	case s.Log:
		for power := int(math.Floor(s.Min)); float64(power) <= s.Max; power++ {
			add(math.Pow10(power))
			if span < 3 {
				add(2 * math.Pow10(power))
				add(5 * math.Pow10(power))
			}
		}
	default:
		step := math.Pow10(int(math.Floor(math.Log10(span))) - 1)
		for k := 0; span/step > max(maxSteps, 1); k++ {
			step *= []float64{2, 2.5, 2}[k%3] // 1, 2, 5, 10
		}
		for k := 0.0; k <= span/step+1; k++ {
			add((math.Floor(s.Min/step) + k) * step)
		}
	}
	return ticks
}
