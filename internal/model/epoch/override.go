package epoch

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// `subak limit` overrides a limit without changing any source, and only a later request ends the override. Clocks
// cannot order requests, because one deploy reaches its hosts at different times. So Notes.Overridden lists the
// values that are known to be earlier. For each limit, the first is the one that was replaced. The others were
// waiting in a member's file or code when that member learned of the override. A member that has lost its data
// directory no longer knows which value it had, so its value counts as later unless another member had it too.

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
		return keyLimitSubject(v.KeyLimit)
	}
	return budgetSubject(v.Budget)
}

// Name returns the name of the budget or key limit.
func (v LimitValue) Name() string { return cmp.Or(v.Budget, v.KeyLimit) }

// String returns the value with its unit.
func (v LimitValue) String() string {
	if v.Budget == "" {
		return v.Amount.Format(v.Unit)
	}
	return ratePer(v.Rate, v.Unit, v.Period)
}

func (v LimitValue) compareLimit(o LimitValue) int {
	return cmp.Or(cmp.Compare(v.KeyLimit, o.KeyLimit), cmp.Compare(v.Budget, o.Budget), v.Amount.Compare(o.Amount))
}

func (v LimitValue) sameLimit(o LimitValue) bool { return v.compareLimit(o) == 0 }

// digest is the same for equivalent values of one budget or key limit.
func (v LimitValue) digest() uint32 { return uint32(digestOf(v.Rate, v.Amount, v.Unit)) }

// Equivalent reports whether both give the same limit the same value, in whichever period a rate is written.
func (v LimitValue) Equivalent(o LimitValue) bool {
	return v.sameLimit(o) && v.Rate == o.Rate && v.Amount == o.Amount && v.Unit == o.Unit
}

// Equal is like Equivalent, and also requires the same period.
func (v LimitValue) Equal(o LimitValue) bool { return v.Equivalent(o) && v.Period == o.Period }

// LimitValues lists everything in d that `subak limit` can set.
func (d *Document) LimitValues() (values []LimitValue) {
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

// FindLimit returns the first of the values that belongs to the same limit.
func FindLimit(values []LimitValue, limit LimitValue) (LimitValue, bool) {
	if i := slices.IndexFunc(values, limit.sameLimit); i >= 0 {
		return values[i], true
	}
	return LimitValue{}, false
}

// ValueOf returns d's value of the given limit, if d has that limit.
func (d *Document) ValueOf(limit LimitValue) (LimitValue, bool) {
	return FindLimit(d.LimitValues(), limit)
}

// fileValueOf is like ValueOf, but returns the files' value of an overridden limit.
func (d *Document) fileValueOf(limit LimitValue) (LimitValue, bool) {
	return FindLimit(slices.Concat(d.Notes.Overridden, d.LimitValues()), limit)
}

// earlierValues returns the entries of Notes.Overridden for one limit.
func (d *Document) earlierValues(limit LimitValue) []LimitValue {
	return slices.DeleteFunc(slices.Clone(d.Notes.Overridden), func(v LimitValue) bool { return !v.sameLimit(limit) })
}

// Overrides returns the values in force that `subak limit` has set.
func (d *Document) Overrides() []LimitValue {
	if len(d.Notes.Overridden) == 0 {
		return nil
	}
	return slices.DeleteFunc(d.LimitValues(), func(v LimitValue) bool { return !slices.ContainsFunc(d.Notes.Overridden, v.sameLimit) })
}

// RestoreCommand returns the command that ends the overrides of the named limit, or "" if it has none.
func (d *Document) RestoreCommand(name string) string {
	var deployed []LimitValue
	for _, v := range d.Overrides() {
		if v.Name() == name {
			was, _ := FindLimit(d.Notes.Overridden, v)
			deployed = append(deployed, was)
		}
	}
	if len(deployed) == 0 {
		return ""
	}
	return commandsSetting(deployed, "")[0] // a budget comes before a key limit of the same name
}

// NoteOverrides records that `subak limit` has turned before into d. A limit that is back at the replaced value is
// no longer overridden.
func (d *Document) NoteOverrides(before *Document) {
	d.Notes.Overridden = nil
	inFiles := slices.Concat(before.Notes.Overridden, before.LimitValues())
	for _, v := range d.LimitValues() {
		if file, ok := FindLimit(inFiles, v); ok && !file.Equal(v) {
			d.Notes.Overridden = append(d.Notes.Overridden, file)
		}
	}
	slices.SortStableFunc(d.Notes.Overridden, LimitValue.compareLimit)
	d.NoteWaiting(before.Notes.Overridden...)
}

// IsUnknownToOverride reports whether the limit is overridden, and v is neither its value nor an earlier one.
func (d *Document) IsUnknownToOverride(v LimitValue) bool {
	earlier := d.earlierValues(v)
	if len(earlier) == 0 || slices.ContainsFunc(earlier, v.Equivalent) {
		return false
	}
	inForce, _ := d.ValueOf(v)
	return v.Unit == inForce.Unit && !v.Equivalent(inForce)
}

// NoteWaiting records that the values were requested before the overrides of their limits, if there are any.
func (d *Document) NoteWaiting(values ...LimitValue) {
	for _, v := range values {
		if d.IsUnknownToOverride(v) {
			d.Notes.Overridden = append(slices.Clone(d.Notes.Overridden), v)
			slices.SortStableFunc(d.Notes.Overridden, LimitValue.compareLimit)
		}
	}
}

// KeepsValue reports whether a limit keeps the value in force although the source has the value written. That is so
// if the source has not changed its value, or has done so before an override. The list has the entries of
// Notes.Overridden for that limit from then on.
func (d *Document) KeepsValue(source Source, written LimitValue) (overridden []LimitValue, keeps bool) {
	earlier := d.earlierValues(written)
	before := d.Notes.Sources[source][written.Subject()]
	first := before.isPending()
	// Without programs, the record of the operators' file may be outdated (see [Notes.SameRecords]).
	unchanged := len(d.Notes.Sources.Programs()) > 0 && slices.Contains(before.Values, written.digest())
	i := slices.IndexFunc(earlier, written.Equivalent)
	isReplacedValue := i == 0
	deploysWaitingValue := i > 0 && !first && !unchanged // the source changes to a value from before the override
	// A value that would be in force without the override becomes the replaced one.
	if isReplacedValue || deploysWaitingValue {
		return slices.Insert(slices.Delete(earlier, i, i+1), 0, written), true
	}
	return earlier, unchanged || first && len(earlier) > 0
}

// EndedOverrides describes the overrides of old that fresh lacks.
func EndedOverrides(old, fresh *Document) (out []Difference) {
	for _, was := range old.Overrides() {
		if _, pinned := fresh.pinOf(was); pinned || slices.ContainsFunc(fresh.Notes.Overridden, was.sameLimit) {
			continue
		}
		what := fmt.Sprintf("undoes the %v that subak limit set", was)
		if is, _ := fresh.ValueOf(was); is.Equal(was) {
			what = fmt.Sprintf("the file now has the %v that subak limit set", was)
		}
		out = append(out, Difference{Subject: was.Subject(), What: what})
	}
	return out
}

// overridesDeploy reports whether other has deployed values of a limit since base, and all of them were already
// waiting when d overrode that limit.
func (d *Document) overridesDeploy(subject string, base, other *Document) bool {
	deployed := slices.DeleteFunc(other.LimitValues(), func(v LimitValue) bool {
		if v.Subject() != subject {
			return true
		}
		before, _ := base.fileValueOf(v)
		return v.Equivalent(before)
	})
	return len(deployed) > 0 && !slices.ContainsFunc(deployed, func(v LimitValue) bool {
		return other.overridesTo(v) || !slices.ContainsFunc(d.Notes.Overridden, v.Equivalent)
	})
}

// mergeOverrides completes d, which reconciles the changes from base to lost and to winner. A limit stays
// overridden if d has its value from a side that overrode it. The files' value is the one that either side has
// deployed since base, because all nodes will get that file.
func (d *Document) mergeOverrides(base, lost, winner *Document) {
	d.Notes.Overridden = nil
	for _, v := range d.LimitValues() {
		if !lost.overridesTo(v) && !winner.overridesTo(v) {
			continue
		}
		file, inWinner := winner.fileValueOf(v)
		before, _ := base.fileValueOf(v)
		other, inLost := lost.fileValueOf(v)
		onlyLostDeployed := file.Equal(before) && !other.Equal(before)
		if inLost && (!inWinner || onlyLostDeployed) {
			file = other
		}
		if !file.Equal(v) {
			d.Notes.Overridden = append(d.Notes.Overridden, file)
		}
		for _, side := range []*Document{winner, lost} {
			if earlier := side.earlierValues(v); len(earlier) > 1 {
				d.NoteWaiting(earlier[1:]...)
			}
		}
	}
	for _, content := range lost.Notes.Files {
		d.Notes.AddFile(content)
	}
}

func (d *Document) overridesTo(v LimitValue) bool {
	return slices.ContainsFunc(d.Notes.Overridden, v.sameLimit) && slices.ContainsFunc(d.LimitValues(), v.Equivalent)
}

// AddFile adds a content hash to n.Files.
func (n *Notes) AddFile(content uint64) {
	if !slices.Contains(n.Files, content) {
		n.Files = append([]uint64{content}, n.Files[:min(len(n.Files), HistoryMax-1)]...)
	}
}
