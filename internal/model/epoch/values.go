package epoch

import "slices"

// While a node is unreachable, no epoch is activated, so the two sides of a partition have no common order of
// their changes. Notes.Values keeps the values that each side has given a limit, from which the order can often
// be recovered: a side that has had the other's latest value and has then moved on has the later one.

// valuesMax bounds the values that are kept of one limit. The oldest are dropped first.
const valuesMax = 32

// storedValues returns the value of each limit as Notes.Values stores it, by subject. Stored epochs have
// these strings, so their wording must not change.
func (d *Document) storedValues() map[string]string {
	values := map[string]string{}
	for i := range d.Budgets {
		b := &d.Budgets[i]
		value := rate(b.Spec.Budget, b.Unit)
		if b.Blocks() {
			value = "blocked"
		}
		if b.Shadow {
			value += " in shadow"
		}
		values[budgetSubject(b.Name)] = value
	}
	for _, l := range d.KeyLimits {
		values[keyLimitSubject(l.Name)] = l.Default.Format(l.Unit)
	}
	return values
}

// valuesSince returns, for each limit that has been set since base, its values in order.
func (d *Document) valuesSince(base *Document) map[string][]string {
	all, before, amended := map[string][]string{}, base.storedValues(), d.amended()
	for subject, value := range d.storedValues() {
		values := d.Notes.Values[subject]
		// The first change is not noted, and a stored epoch may note only that there was another.
		if len(values) > 0 || value != before[subject] || amended[setting{subject, limitPart}] {
			all[subject] = slices.Compact(slices.Concat(values, []string{value}))
		}
	}
	return all
}

// ForgetValues empties the notes about the values since the active epoch.
func (n *Notes) ForgetValues() { n.Values, n.OnlyCommanded = nil, nil }

// noteValues sets those notes for [Document.NoteReplacing].
func (d *Document) noteValues(active, pending *Document) {
	d.Notes.ForgetValues()
	own, earlier := d.Unpinned(), pending.valuesSince(active)
	ownDeploys, pendingDeploys := own.deploysSince(active), pending.deploysSince(active)
	for subject, value := range own.storedValues() {
		values := slices.Compact(append(earlier[subject], value))
		if len(values) < 2 {
			continue
		}
		if d.Notes.Values == nil {
			d.Notes.Values = map[string][]string{}
		}
		d.Notes.Values[subject] = values[max(len(values)-valuesMax, 0):]
		deployedEarlier := pendingDeploys[subject] || pending.Notes.Values[subject] != nil && !slices.Contains(pending.Notes.OnlyCommanded, subject)
		if !ownDeploys[subject] && !deployedEarlier {
			d.Notes.OnlyCommanded = append(d.Notes.OnlyCommanded, subject)
		}
	}
	slices.Sort(d.Notes.OnlyCommanded)
}

// deploysSince returns the limits whose deployed value differs from that in base.
func (d *Document) deploysSince(base *Document) map[string]bool {
	deploys, before := map[string]bool{}, base.requestedValues()
	for subject, values := range d.requestedValues() {
		deploys[subject] = !slices.Equal(values, before[subject])
	}
	for _, b := range d.Budgets {
		if was := base.budget(b.Name); was != nil && was.Shadow != b.Shadow {
			deploys[budgetSubject(b.Name)] = true
		}
	}
	return deploys
}

// hasUndoneCommands reports whether only `subak limit` has changed a limit, and has restored the deployed value since.
func (d *Document) hasUndoneCommands(subject string) bool {
	isOverridden := slices.ContainsFunc(d.Notes.Overridden, func(v LimitValue) bool { return v.Subject() == subject })
	return !isOverridden && slices.Contains(d.Notes.OnlyCommanded, subject)
}

// side names one of two concurrent changes, or neither.
type side uint8

const (
	neither side = iota
	lostSide
	winningSide
)

// laterSide returns the side whose latest value is known to be the later one (rule "later-value-stays").
func laterSide(lost, winner []string) side {
	// The sides may have got their first values together, in an earlier incident.
	for len(lost) > 0 && len(winner) > 0 && lost[0] == winner[0] {
		lost, winner = lost[1:], winner[1:]
	}
	hasHad := func(values, other []string) bool {
		//mutant:later-value-stays set false at 2
		return len(other) == 0 || slices.Contains(values, other[len(other)-1])
	}
	switch {
	case hasHad(lost, winner) == hasHad(winner, lost):
		return neither
	case hasHad(lost, winner):
		return lostSide
	}
	return winningSide
}
