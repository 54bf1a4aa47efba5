package epoch

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// `subak limit` overrides a limit without changing any file. Notes.Overridden keeps the value that the files
// have, so that a reload can distinguish a file that asks for another limit from one that was edited elsewhere.

// LimitValue is the value of something that `subak limit` can set: a budget's limit, or a key limit's default
// amount for one period.
type LimitValue struct {
	Budget string         `json:"budget,omitempty"`
	Rate   allocator.Rate `json:"rate,omitempty"`
	Period time.Duration  `json:"period_ns,omitempty"` // as in [Size]
	// Reserves are those of the budget's classes. Every override scales these, so that rounding errors do not add up.
	Reserves []allocator.Rate `json:"reserves,omitempty"`

	KeyLimit string        `json:"key_limit,omitempty"`
	Amount   policy.Amount `json:"amount,omitzero"`

	Unit string `json:"unit,omitempty"`
}

// Subject names the limit as a [Difference] does.
func (v LimitValue) Subject() string {
	if v.Budget == "" {
		return "key limit " + v.KeyLimit
	}
	return "budget " + v.Budget
}

// String returns the value with its unit.
func (v LimitValue) String() string {
	if v.Budget == "" {
		return v.Amount.Format(v.Unit)
	}
	perPeriod := math.Round(float64(v.Rate) / float64(allocator.Unit) * v.Period.Seconds())
	if perPeriod < 1 {
		return rate(v.Rate, v.Unit)
	}
	name := map[time.Duration]string{time.Minute: "min", time.Hour: "h"}[v.Period]
	return fmt.Sprintf("%.0f%s/%s", perPeriod, strings.TrimSuffix(v.Unit, "/s"), cmp.Or(name, v.Period.String()))
}

func (v LimitValue) sameLimit(o LimitValue) bool {
	return v.Budget == o.Budget && v.KeyLimit == o.KeyLimit && v.Amount.Compare(o.Amount) == 0
}

// Equivalent reports whether both give the same limit the same value, in whichever period a rate is written.
func (v LimitValue) Equivalent(o LimitValue) bool {
	return v.sameLimit(o) && v.Rate == o.Rate && v.Amount == o.Amount && v.Unit == o.Unit
}

func (v LimitValue) equal(o LimitValue) bool { return v.Equivalent(o) && v.Period == o.Period }

// limitValues lists everything in d that `subak limit` can set.
func (d *Document) limitValues() (values []LimitValue) {
	for _, b := range d.Budgets {
		if b.Tenant == nil {
			values = append(values, LimitValue{Budget: b.Name, Rate: b.Spec.Budget, Period: d.Sizes[b.Name].Period, Reserves: b.Reserves(), Unit: b.Unit})
		}
	}
	for _, l := range d.KeyLimits {
		for _, amount := range l.Default.Amounts {
			values = append(values, LimitValue{KeyLimit: l.Name, Amount: amount, Unit: l.Unit})
		}
	}
	return values
}

// Reserves returns the reserves of b's classes, in their order.
func (b *Budget) Reserves() (reserves []allocator.Rate) {
	for _, c := range b.Spec.Classes {
		reserves = append(reserves, c.Reservation)
	}
	return reserves
}

func findLimit(values []LimitValue, limit LimitValue) (LimitValue, bool) {
	if i := slices.IndexFunc(values, limit.sameLimit); i >= 0 {
		return values[i], true
	}
	return LimitValue{}, false
}

// ValueOf returns d's value of the given limit, if d has that limit.
func (d *Document) ValueOf(limit LimitValue) (LimitValue, bool) {
	return findLimit(d.limitValues(), limit)
}

// fileValueOf is like ValueOf, but returns the files' value of an overridden limit.
func (d *Document) fileValueOf(limit LimitValue) (LimitValue, bool) {
	return findLimit(slices.Concat(d.Notes.Overridden, d.limitValues()), limit)
}

// NoteOverrides records that `subak limit` has turned before into d. A limit that is back at the files' value is
// no longer overridden.
func (d *Document) NoteOverrides(before *Document) {
	d.Notes.Overridden = nil
	inFiles := slices.Concat(before.Notes.Overridden, before.limitValues())
	for _, v := range d.limitValues() {
		if file, ok := findLimit(inFiles, v); ok && !file.equal(v) {
			d.Notes.Overridden = append(d.Notes.Overridden, file)
		}
	}
}

// EndedOverrides describes the overrides of old that fresh lacks.
func EndedOverrides(old, fresh *Document) (out []Difference) {
	for _, file := range old.Notes.Overridden {
		was, existed := old.ValueOf(file)
		if !existed || slices.ContainsFunc(fresh.Notes.Overridden, file.sameLimit) {
			continue
		}
		what := fmt.Sprintf("undoes the %v that subak limit set", was)
		if is, _ := fresh.ValueOf(file); is.equal(was) {
			what = fmt.Sprintf("the file now has the %v that subak limit set", was)
		}
		out = append(out, Difference{Subject: file.Subject(), What: what})
	}
	return out
}

// mergeOverrides completes d, which reconciles the changes from base to lost and to winner. A limit stays
// overridden if d has its value from a side that overrode it. The files' value is the one that either side has
// deployed since base, because all nodes will get that file.
func (d *Document) mergeOverrides(base, lost, winner *Document) {
	d.Notes.Overridden = nil
	for _, v := range d.limitValues() {
		if !lost.overridesTo(v) && !winner.overridesTo(v) {
			continue
		}
		file, inWinner := winner.fileValueOf(v)
		before, _ := base.fileValueOf(v)
		if other, inLost := lost.fileValueOf(v); inLost && (!inWinner || file.equal(before) && !other.equal(before)) {
			file = other
		}
		if !file.equal(v) {
			d.Notes.Overridden = append(d.Notes.Overridden, file)
		}
	}
	for _, content := range lost.Notes.Files {
		d.Notes.AddFile(content)
	}
}

func (d *Document) overridesTo(v LimitValue) bool {
	return slices.ContainsFunc(d.Notes.Overridden, v.sameLimit) && slices.ContainsFunc(d.limitValues(), v.Equivalent)
}

// AddFile adds a content hash to n.Files.
func (n *Notes) AddFile(content uint64) {
	if !slices.Contains(n.Files, content) {
		n.Files = append([]uint64{content}, n.Files[:min(len(n.Files), HistoryMax-1)]...)
	}
}
