package bucket

import (
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
)

const (
	forever = int64(math.MaxInt64)
	filled  = 100 * sec // a time by which the buckets of most tests are full
)

// stepOf returns a step with the given units per second of each class, and their sum as its total.
func stepOf(until int64, rates ...int64) Step {
	st := Step{Until: until}
	for _, r := range rates {
		st.Classes = append(st.Classes, allocator.Rate(r*Unit))
		st.Total += allocator.Rate(r * Unit)
	}
	return st
}

// earning returns a group whose classes have earned the given units per second since the time 0.
func earning(cfg Config, rates ...int64) *Group {
	cfg.Classes, cfg.Cores = len(rates), max(cfg.Cores, 1)
	g := newGroup(cfg, 0)
	g.set(0, []Step{stepOf(forever, rates...)})
	return g
}

// lending returns a configuration in which all classes lend and borrow.
func lending(classes int) Config {
	all := slices.Repeat([]bool{true}, classes)
	return Config{Lends: all, Borrows: all}
}

// byBucket returns a value for the budget, and then for each class.
func byBucket(g *Group, of func(k int) int64) (values []int64) {
	for k := Budget; k < g.Classes(); k++ {
		values = append(values, of(k))
	}
	return values
}

// tokensOf returns the tokens of the budget and of each class, rounded to units.
func tokensOf(g *Group, now int64) []int64 {
	return byBucket(g, func(k int) int64 { return int64(math.Round(float64(g.At(now).Tokens(k)) / float64(Unit))) })
}

// sizesOf returns the whole units that the budget and each class can store.
func sizesOf(g *Group, now int64) []int64 {
	return byBucket(g, func(k int) int64 { return g.At(now).Cap(k) / Unit })
}

// about reports whether a wait is as expected, apart from the rounding of rates.
func about(got, want time.Duration) bool { return (got - want).Abs() < time.Millisecond }
