package epoch

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// merge adds a lost change to the winning one, one budget or key limit at a time. What only the lost change has
// touched is taken from it. Otherwise the later limit stays, or the lower one if their order is unknown.
type merge struct {
	base, lost *Document
	out        *Document // at first a copy of the winner
	// lostAmended and winnerAmended have the settings that each side has changed, perhaps back to their values in base.
	lostAmended, winnerAmended map[setting]bool
	// The other maps are by subject, and empty if base is unknown.
	onlyLost map[string]bool
	later    map[string]side
	movedOn  map[string]bool // both sides have set the limit, and one of them later
}

// compareWith determines which side has changed what.
func (m *merge) compareWith(winner *Document) {
	m.onlyLost = map[string]bool{}
	for s := range m.lost.changedSince(m.base) {
		m.onlyLost[s.subject] = true
	}
	for s := range winner.changedSince(m.base) {
		delete(m.onlyLost, s.subject)
	}
	ofLost, ofWinner := m.lost.valuesSince(m.base), winner.valuesSince(m.base)
	m.later, m.movedOn = map[string]side{}, map[string]bool{}
	lostDeploys, winnerDeploys := m.lost.deploysSince(m.base), winner.deploysSince(m.base)
	for subject, values := range ofLost {
		m.later[subject] = laterSide(values, ofWinner[subject])
		switch {
		// A command that was undone asks for nothing any more, even if it had the value of the other side's deploy.
		case winnerDeploys[subject] && !lostDeploys[subject] && m.lost.hasUndoneCommands(subject):
			m.later[subject] = winningSide
		case lostDeploys[subject] && !winnerDeploys[subject] && winner.hasUndoneCommands(subject):
			m.later[subject] = lostSide
		case m.later[subject] != neither:
		case winner.overridesDeploy(subject, m.base, m.lost):
			m.later[subject] = winningSide
		case m.lost.overridesDeploy(subject, m.base, winner):
			m.later[subject] = lostSide
		}
		m.movedOn[subject] = m.later[subject] != neither && ofWinner[subject] != nil
	}
	m.followParents(winner)
}

// followParents takes a tenant's copy of its budget's limit from the same side as that limit.
func (m *merge) followParents(winner *Document) {
	isCopy := func(d *Document, name string) bool {
		t := d.budget(name)
		return t != nil && t.Tenant != nil && d.copiesLimit(t, d.budget(t.Tenant.Budget))
	}
	for _, t := range m.lost.Budgets {
		if !isCopy(m.lost, t.Name) || !isCopy(winner, t.Name) {
			continue
		}
		own, parent := budgetSubject(t.Name), budgetSubject(t.Tenant.Budget)
		if later, isSet := m.later[parent]; isSet {
			m.later[own], m.movedOn[own] = later, m.movedOn[parent]
		}
	}
}

// run completes m.out.
func (m *merge) run() {
	m.nodes()
	m.budgets()
	m.keyLimits()
	m.removals()
	m.out.Canonical()
}

// lostRestored reports whether the lost change may have removed a limit and added it again. That amends all its parts.
func (m *merge) lostRestored(subject string) bool {
	return m.lostAmended[setting{subject, limitPart}] && m.lostAmended[setting{subject, otherPart}]
}

// nodes takes the lost change's nodes if the winner has not changed them.
func (m *merge) nodes() {
	untouched := slices.Equal(m.base.Nodes, m.out.Nodes) && !m.winnerAmended[setting{nodesSubject, otherPart}]
	if untouched && m.lost.Auto == nil && m.out.Auto == nil && !slices.Equal(m.lost.Nodes, m.out.Nodes) {
		m.out = m.out.withCells(m.lost.Nodes, m.lost.cellsOutside(m.out))
		m.out.Notes.Forgotten = m.lost.Notes.Forgotten
	}
}

// removals removes what only the lost change has removed, unless the winner depends on it.
func (m *merge) removals() {
	d := m.out
	d.KeyLimits = slices.DeleteFunc(d.KeyLimits, func(l policy.Limit) bool {
		return m.onlyLost[keyLimitSubject(l.Name)] && m.lost.keyLimit(l.Name) == nil
	})
	removed := func(b Budget) bool { return m.onlyLost[budgetSubject(b.Name)] && m.lost.budget(b.Name) == nil }
	needed := map[string]bool{}
	for _, l := range d.KeyLimits {
		needed[l.CostOf] = true
	}
	for _, b := range d.Budgets {
		if b.Tenant != nil && !removed(b) {
			needed[b.Tenant.Budget] = true
		}
	}
	d.Budgets = slices.DeleteFunc(d.Budgets, func(b Budget) bool { return removed(b) && !needed[b.Name] })
}

// isOutdated reports whether x is about a value of a limit from which a side has knowingly moved on.
func (m *merge) isOutdated(x Difference) bool {
	return m.movedOn[x.Subject] && (x.part() == limitPart || x.part() == reservesPart)
}

func (d *Document) budget(name string) *Budget {
	if i := slices.IndexFunc(d.Budgets, func(b Budget) bool { return b.Name == name }); i >= 0 {
		return &d.Budgets[i]
	}
	return nil
}

// budgets takes from the lost change the budgets whose limit must stay. It copies entire
// budgets, because their reserves and cells must fit their limits.
func (m *merge) budgets() {
	d, base, lost := m.out, m.base, m.lost.WithNodes(m.out.Nodes).Clone()
	for i := range lost.Budgets { // sorted, so a budget precedes the limits of its tenants
		b := &lost.Budgets[i]
		before, ours := base.budget(b.Name), d.budget(b.Name)
		switch {
		case b.Tenant != nil && d.budget(b.Tenant.Budget) == nil:
		case ours == nil:
			if before == nil || m.lostRestored(budgetSubject(b.Name)) || b.enforcesLess(before) || !slices.Equal(lowerAllowances(before.Allowances, nil, b.Allowances), before.Allowances) {
				d.Budgets = append(d.Budgets, *b)
				d.copySizes(lost, *b)
			}
		case m.onlyLost[budgetSubject(b.Name)] && b.Unit == ours.Unit:
			*ours = *b
			d.copySizes(lost, *b)
		default:
			var former []Allowance
			changed := before == nil || m.lostAmended[setting{budgetSubject(b.Name), limitPart}]
			if before != nil {
				former = before.Allowances
				changed = changed || b.enforcesLess(before) || before.enforcesLess(b)
			}
			allowances := lowerAllowances(ours.Allowances, former, b.Allowances)
			if before != nil && slices.Equal(ours.Allowances, former) && !m.winnerAmended[setting{budgetSubject(b.Name), allowancesPart}] {
				allowances = b.Allowances
			}
			//mutant:lower-stays set false
			lower := changed && b.enforcesLess(ours)
			later := m.later[budgetSubject(b.Name)]
			if later == lostSide || later == neither && lower {
				*ours = *b
				d.copySizes(lost, *b)
			}
			ours.Allowances = allowances
		}
	}
}

// enforcesLess reports whether b admits a lower rate than o.
func (b *Budget) enforcesLess(o *Budget) bool {
	return !b.Shadow && (o.Shadow || b.Spec.Budget < o.Spec.Budget)
}

// lowerAllowances returns ours, with each allowance of lost that is not in former and is lower or new.
func lowerAllowances(ours, former, lost []Allowance) []Allowance {
	ours = slices.Clone(ours)
	for _, a := range lost {
		switch i := slices.IndexFunc(ours, func(x Allowance) bool { return x.Per == a.Per }); {
		case slices.Contains(former, a):
		case i < 0:
			ours = append(ours, a)
		default:
			ours[i].Amount = min(ours[i].Amount, a.Amount)
		}
	}
	slices.SortFunc(ours, func(x, y Allowance) int { return cmp.Compare(x.Per, y.Per) })
	return ours
}

// copySizes gives d the sizes that the budgets have in the document from.
func (d *Document) copySizes(from *Document, budgets ...Budget) {
	if from.Sizes == nil || len(budgets) == 0 {
		return
	}
	sizes := maps.Clone(d.Sizes)
	if sizes == nil {
		sizes = maps.Clone(from.Sizes)
	}
	for _, b := range budgets {
		sizes[b.Name] = from.Sizes[b.Name]
		for _, t := range b.Tenants {
			each := EachOf(b.Name, t.Class)
			sizes[each] = from.Sizes[each]
		}
	}
	d.Sizes = sizes
}

func (d *Document) keyLimit(name string) *policy.Limit {
	if i := slices.IndexFunc(d.KeyLimits, func(l policy.Limit) bool { return l.Name == name }); i >= 0 {
		return &d.KeyLimits[i]
	}
	return nil
}

// keyLimits takes from the lost change the key limits that must stay.
func (m *merge) keyLimits() {
	d, base, lost := m.out, m.base, m.lost
	d.KeyLimits = slices.Clone(d.KeyLimits)
	for _, l := range lost.KeyLimits {
		before, ours := base.keyLimit(l.Name), d.keyLimit(l.Name)
		if ours != nil {
			m.shareLaterDefault(&l, ours)
		}
		switch {
		case l.CostOf != "" && l.CostOf != policy.Priced && d.budget(l.CostOf) == nil:
		case ours != nil && m.onlyLost[keyLimitSubject(l.Name)]:
			*ours = l
		case ours == nil && m.lostRestored(keyLimitSubject(l.Name)):
			d.KeyLimits = append(d.KeyLimits, l)
		case before != nil && !before.AllowsMoreThan(&l) && !m.setsLowerDefault(&l, ours):
		case ours == nil:
			d.KeyLimits = append(d.KeyLimits, l)
		case ours.AllowsMoreThan(&l) && (!l.AllowsMoreThan(ours) || reflect.DeepEqual(ours, before)):
			*ours = l
		}
	}
	slices.SortFunc(d.KeyLimits, func(a, b policy.Limit) int { return cmp.Compare(a.Name, b.Name) })
}

// shareLaterDefault gives both versions of a key limit the later of their default amounts, if that is known
// and fits the other settings.
func (m *merge) shareLaterDefault(lost, winner *policy.Limit) {
	from, to := lost, winner
	switch m.later[keyLimitSubject(lost.Name)] {
	case neither:
		return
	case winningSide:
		from, to = winner, lost
	case lostSide:
	}
	changed := *to
	changed.Default = from.Default
	if from.Unit == to.Unit && policy.Validate([]policy.Limit{changed}) == nil {
		*to = changed
	}
}

// setsLowerDefault reports whether the lost change has set a key limit's default amounts below the
// winner's. Both may have raised them.
func (m *merge) setsLowerDefault(lost, winner *policy.Limit) bool {
	_, set := m.later[keyLimitSubject(lost.Name)]
	return set && winner != nil && winner.Default.Raises(lost.Default)
}
