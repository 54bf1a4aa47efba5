package epoch

import "slices"

// While a node is unreachable, no epoch is activated, so the two sides of a partition have no common order of
// their changes. Notes.Values keeps the values that each side has given a limit, from which the order can often
// be recovered: a side that has had the other's latest value and has then moved on has the later one.

// valuesMax bounds the values that are kept of one limit. The oldest are dropped first.
const valuesMax = 32

// limitsBySubject returns the value of each limit in words, by the subject that a [Difference] gives it.
func (d *Document) limitsBySubject() map[string]string {
	limits := map[string]string{}
	for i := range d.Budgets {
		b := &d.Budgets[i]
		limits["budget "+b.Name] = b.limitWords()
		if b.Shadow {
			limits["budget "+b.Name] += " in shadow"
		}
	}
	for _, l := range d.KeyLimits {
		limits["key limit "+l.Name] = l.Default.Format(l.Unit)
	}
	return limits
}

// valuesSince returns, for each limit that has been set since base, its values in order.
func (d *Document) valuesSince(base *Document) map[string][]string {
	all, before := map[string][]string{}, base.limitsBySubject()
	for subject, value := range d.limitsBySubject() {
		values := d.Notes.Values[subject]
		// The first change is not noted, and an older release notes at most that there was another.
		if len(values) > 0 || value != before[subject] || slices.Contains(d.Notes.Amended, Difference{Subject: subject, What: "limit"}.setting()) {
			all[subject] = slices.Compact(slices.Concat(values, []string{value}))
		}
	}
	return all
}

// NoteValues records that d takes the place of pending, a change of the active configuration.
func (d *Document) NoteValues(active, pending *Document) {
	d.Notes.Values = nil
	earlier := pending.valuesSince(active)
	for subject, value := range d.limitsBySubject() {
		values := slices.Compact(append(earlier[subject], value))
		if len(values) < 2 {
			continue
		}
		if d.Notes.Values == nil {
			d.Notes.Values = map[string][]string{}
		}
		d.Notes.Values[subject] = values[max(len(values)-valuesMax, 0):]
	}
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
