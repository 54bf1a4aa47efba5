package epoch

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// The overview blames a change for refusals only if it can refuse a request that was admitted before. This
// file decides that for budgets, and effects_keys.go for key limits. A setting that moves capacity between
// nodes or classes can refuse more in both directions, and so can one that these files do not know.

// settingsMax bounds the settings of one limit in the journal.
const settingsMax = 12

// effectsOf returns the effects on each limit that has differences, first those that can refuse more.
func effectsOf(old, fresh *Document, differences []Difference) []api.LimitEffects {
	bySubject := map[string][]Difference{}
	for _, d := range differences {
		bySubject[d.Subject] = append(bySubject[d.Subject], d)
	}
	var tightened, others []api.LimitEffects
	for _, subject := range slices.Sorted(maps.Keys(bySubject)) {
		l, ok := limitOf(subject)
		if !ok {
			continue
		}
		var e effects
		if l.Kind == api.OfKeyLimit {
			e.keyLimit(old.keyLimit(l.Name), fresh.keyLimit(l.Name))
		} else {
			e.budget(old, fresh, l.Name)
		}
		l.Lines, l.Settings = api.Abbreviate(DescribeAll(bySubject[subject]), api.EffectLinesMax), e.bounded()
		if slices.ContainsFunc(l.Settings, tightens) {
			tightened = append(tightened, l)
		} else {
			others = append(others, l)
		}
	}
	return append(tightened, others...)
}

// Loosens reports whether fresh may admit a request that old refuses.
func Loosens(old, fresh *Document) bool {
	undone := effectsOf(fresh, old, Diff(fresh, old))
	return len(undone) > 0 && slices.ContainsFunc(undone[0].Settings, tightens)
}

func tightens(e api.SettingEffect) bool { return e.Tightens }

// effects collects the changed settings of one limit.
type effects []api.SettingEffect

func (e effects) bounded() effects {
	if len(e) <= settingsMax {
		return e
	}
	return append(e[:settingsMax:settingsMax], api.SettingEffect{Setting: "more", Tightens: slices.ContainsFunc(e[settingsMax:], tightens)})
}

// note records a setting if it has changed.
func (e *effects) note(setting string, changed, tightens bool) {
	if changed {
		*e = append(*e, api.SettingEffect{Setting: setting, Tightens: tightens})
	}
}

// other records a setting that can refuse more whichever way it changes.
func (e *effects) other(setting string, before, after any) {
	e.note(setting, !reflect.DeepEqual(before, after), true)
}

// shift records a setting that takes capacity from a class and leaves it to the others if gain is negative,
// and the reverse if it is positive.
func (e *effects) shift(setting, class string, gain int) {
	switch {
	case gain < 0:
		*e = append(*e, api.SettingEffect{Setting: setting + " of " + class, Tightens: true, Only: class})
	case gain > 0:
		*e = append(*e, api.SettingEffect{Setting: setting + " of " + class, Tightens: true, Except: class})
	}
}

// within records a setting that concerns only one class.
func (e *effects) within(setting, class string, changed, tightens bool) {
	if changed {
		*e = append(*e, api.SettingEffect{Setting: setting + " of " + class, Tightens: tightens, Only: class})
	}
}

// compareBounds compares two upper bounds, of which the value none sets no bound.
func compareBounds[T cmp.Ordered](a, b, none T) int {
	switch {
	case a == b:
		return 0
	case a == none:
		return 1
	case b == none:
		return -1
	}
	return cmp.Compare(a, b)
}

func (e *effects) budget(old, fresh *Document, name string) {
	a, b := old.budget(name), fresh.budget(name)
	if a == nil || b == nil {
		e.note(api.SettingAdded, true, b != nil)
		return
	}
	was, is := old.Sizes[name], fresh.Sizes[name]
	if old.Sizes == nil || fresh.Sizes == nil {
		was, is = Size{}, Size{}
	}
	e.rateAndBurst(a, b, old.periodOf(a), fresh.periodOf(b))
	e.note("shadow", a.Shadow != b.Shadow, !b.Shadow)
	e.note("allowances", !slices.Equal(a.Allowances, b.Allowances), lowers(allowedBy(a.Allowances), allowedBy(b.Allowances)))
	e.size(was, is)
	e.classes(a, b)
	e.cells(old, fresh, &a.Spec, &b.Spec)
	if a.Tenant != nil && b.Tenant != nil {
		e.note("applies in", !slices.Equal(a.Tenant.Classes, b.Tenant.Classes), !isSubset(b.Tenant.Classes, a.Tenant.Classes))
	}
	e.other("sharing", sharingOf(*a, was), sharingOf(*b, is))
}

// sharingOf returns the settings of a budget for which there is no rule above.
func sharingOf(b Budget, size Size) any {
	b.Spec = b.SpecWith(size)
	b.Unit, b.Burst, b.Shadow, b.Allowances, b.Tenants, b.Tenant = "", 0, false, nil, nil, nil
	b.Spec.Budget, b.Spec.Classes, b.Spec.Weights, b.Spec.Floors, b.Spec.Caps, b.Spec.InsurancePPM = 0, nil, nil, nil, nil, 0
	return b
}

// rateAndBurst judges a burst by the tokens that it stores, so a shorter one may come with a higher limit.
// A default burst only follows the limit's period.
func (e *effects) rateAndBurst(a, b *Budget, periodOfA, periodOfB time.Duration) {
	stored := func(b *Budget, period time.Duration) float64 {
		burst := b.Burst
		if burst == enforce.DefaultBurst {
			burst = enforce.DefaultBurstFor(period)
		}
		return float64(b.Spec.Budget) * burst.Seconds()
	}
	storesLess := stored(b, periodOfB) < stored(a, periodOfA)
	sameRate := a.Spec.Budget == b.Spec.Budget
	e.note("limit", !sameRate || a.Unit != b.Unit, b.Spec.Budget < a.Spec.Budget || a.Unit != b.Unit)
	e.note("burst", a.Burst != b.Burst || sameRate && periodOfA != periodOfB, storesLess)
}

func allowedBy(allowances []Allowance) (allowed policy.Allowed) {
	for _, a := range allowances {
		allowed.Amounts = append(allowed.Amounts, policy.Amount{Units: a.Amount, Calendar: a.Per})
	}
	return allowed
}

func (e *effects) size(a, b Size) {
	// A latency of 0 is derived from measurements, so a change from it or to it may lower the threshold.
	latencyMayFall := b.Adapt.Latency != a.Adapt.Latency && (a.Adapt.Latency == 0 || b.Adapt.Latency < a.Adapt.Latency)
	lowersMore := b.Adapt.MinPPM < a.Adapt.MinPPM || latencyMayFall
	e.note("adapt", a.Adapt != b.Adapt, b.Adapt.On() && (!a.Adapt.On() || lowersMore))
	e.note("shared bucket", a.SharedBucket != b.SharedBucket, !b.SharedBucket)
	e.note("replaces each", a.Written != b.Written, true)
	// These follow the costs of the rules.
	e.note("costs", a.Typical != b.Typical || a.Largest != b.Largest, b.Typical > a.Typical || b.Largest > a.Largest)
}

func (e *effects) classes(a, b *Budget) {
	names := func(s *allocator.Spec) (names []string) {
		for _, c := range s.Classes {
			names = append(names, c.Name)
		}
		return names
	}
	e.other("classes", names(&a.Spec), names(&b.Spec))
	for k, y := range b.Spec.Classes {
		at := classAt(&a.Spec, y.Name)
		if at < 0 {
			continue
		}
		x := a.Spec.Classes[at]
		// A reserve that only follows the limit is no setting of its own.
		const rounding = 1e-4
		parts := float64(y.Reservation)/float64(b.Spec.Budget) - float64(x.Reservation)/float64(a.Spec.Budget)
		e.within("reserve", y.Name, math.Abs(parts) > rounding, y.Reservation < x.Reservation)
		e.tenants(y.Name, a.TenantsOf(y.Name), b.TenantsOf(y.Name))
		e.within("level 1", y.Name, x.Rule != y.Rule, true)
		e.shift("borrow", y.Name, compareBounds(y.Borrow, x.Borrow, allocator.Unlimited))
		e.shift("lend", y.Name, compareBounds(x.Lend, y.Lend, allocator.Unlimited))
		e.shift("protect", y.Name, cmp.Compare(y.Protect, x.Protect))
		e.shift("preempts", y.Name, boolToInt(y.Preempts)-boolToInt(x.Preempts))
		if k == 0 {
			e.shift("insurance", y.Name, cmp.Compare(b.Spec.InsurancePPM, a.Spec.InsurancePPM))
		}
	}
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (e *effects) tenants(class string, a, b *Tenants) {
	if a == nil || b == nil {
		e.within("tenants", class, a != b, b != nil)
		return
	}
	lowersEach := compareBounds(b.Rate, a.Rate, 0) < 0 || compareBounds(b.SharePPM, a.SharePPM, 0) < 0
	shortensBurst := a.Burst != b.Burst && (a.Burst == 0 || b.Burst < a.Burst) // 0 stands for the budget's
	reweighs := !reflect.DeepEqual(a.Fair, b.Fair)
	e.within("tenants", class, !reflect.DeepEqual(a, b), lowersEach || shortensBurst || b.Keys < a.Keys || reweighs)
}

// cells compares the floors and caps of the nodes that are in both documents.
func (e *effects) cells(old, fresh *Document, a, b *allocator.Spec) {
	at := func(rows [][]allocator.Rate, k, i int, none allocator.Rate) allocator.Rate {
		if k >= len(rows) || i >= len(rows[k]) {
			return none
		}
		return rows[k][i]
	}
	for k, class := range b.Classes {
		was := classAt(a, class.Name)
		var floors, lowered, raised bool
		for i, n := range fresh.Nodes {
			if j := old.node(n.Name); j >= 0 && was >= 0 {
				floors = floors || at(a.Floors, was, j, 0) != at(b.Floors, k, i, 0)
				gain := compareBounds(at(b.Caps, k, i, -1), at(a.Caps, was, j, -1), -1)
				lowered, raised = lowered || gain < 0, raised || gain > 0
			}
		}
		e.note("floors of "+class.Name, floors, true)
		e.shift("caps", class.Name, -boolToInt(lowered))
		e.shift("caps", class.Name, boolToInt(raised))
	}
}

func isSubset[T comparable](some, all []T) bool {
	return !slices.ContainsFunc(some, func(x T) bool { return !slices.Contains(all, x) })
}
