package epoch

import (
	"cmp"
	"slices"
)

// Both sides of a partition may accept changes, and only one epoch can win. Its version says nothing
// about which change matters more, so the changes are merged. Where they conflict, the lower limit stays: it is
// usually lowered because something is failing, whereas any other change can be repeated (rule "lower-stays").

// notesMax bounds Notes.Dropped and Notes.Amended, which later epochs carry.
const notesMax = 32

// setting names what a difference is about, without its values.
func (d Difference) setting() string { return d.Subject + ": " + d.What }

// Amend records that a pending change is amended by these differences.
func (n *Notes) Amend(differences []Difference) {
	settings := slices.Clone(n.Amended)
	for _, d := range differences {
		settings = append(settings, d.setting())
	}
	n.Amended = bounded(settings)
}

// bounded sorts a list for Notes, and removes its repetitions and its excess.
func bounded(list []string) []string {
	slices.Sort(list)
	list = slices.Compact(list)
	return list[:min(len(list), notesMax)]
}

// restored returns the differences from out to side in the settings that side has changed and then set back
// to their values in base.
func restored(base, side, out *Document) []Difference {
	changed := Diff(base, side)
	return slices.DeleteFunc(Diff(out, side), func(d Difference) bool {
		return !slices.Contains(side.Notes.Amended, d.setting()) ||
			slices.ContainsFunc(changed, func(x Difference) bool { return x.setting() == d.setting() })
	})
}

// Reconcile returns the document that follows winner, given that the concurrent change from base to
// lost has been discarded. The result merges both (see merge.go), and has the wanted nodes
// of any postponed change. Its notes list the parts of either change that
// it lacks. base is nil if it is unknown; all of lost then counts as changed.
//
// The result depends only on the arguments, so all nodes that see the loss create the same epoch. It
// shares nothing with them.
func Reconcile(base, lost, winner *Document) *Document {
	winner = winner.Wanted()
	lost = lost.Wanted().Over(winner) // automatic changes of the members are not an operator's
	m := merge{base: &Document{}, lost: lost, out: winner.Clone()}
	known := base != nil
	if known {
		m.base = base.Wanted().Over(winner)
		m.compareWith(winner)
	}
	m.run()
	base, out := m.base, m.out
	out.mergeOverrides(base, lost, winner)

	var missing []Difference
	if known {
		kept := Diff(base, out)
		missing = slices.DeleteFunc(slices.Concat(Diff(base, lost), Diff(base, winner)), func(d Difference) bool { return slices.Contains(kept, d) })
		missing = slices.Concat(missing, restored(base, lost, out), restored(base, winner, out))
	} else {
		missing = slices.Concat(Diff(out, lost), Diff(out, winner))
	}
	out.noteDropped(slices.DeleteFunc(missing, m.isOutdated), base, lost)
	return out
}

// Abandoned is like Reconcile, but keeps no limit of lost. It is for the change of a node that has
// been removed.
func Abandoned(base, lost, winner *Document) *Document {
	winner = winner.Wanted()
	lost = lost.Wanted().Over(winner)
	base = cmp.Or(base, winner).Wanted().Over(winner)
	kept := Diff(base, winner)
	out := winner.Clone()
	out.noteDropped(slices.DeleteFunc(Diff(base, lost), func(d Difference) bool { return slices.Contains(kept, d) }), base, lost)
	return out
}

// noteDropped adds the differences to d's notes, and also the notes that lost has gained since base.
func (d *Document) noteDropped(missing []Difference, base, lost *Document) {
	dropped := slices.Clone(d.Notes.Dropped)
	for _, text := range lost.Notes.Dropped {
		if !slices.Contains(base.Notes.Dropped, text) {
			dropped = append(dropped, text)
		}
	}
	for _, x := range missing {
		dropped = append(dropped, x.String())
	}
	d.Notes.Dropped = bounded(dropped)
}
