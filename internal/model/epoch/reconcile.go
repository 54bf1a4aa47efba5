package epoch

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Both sides of a partition may accept changes, and only one epoch can win. Its version says nothing
// about which change matters more, so the changes are merged. Where they conflict, the lower limit stays: it is
// usually lowered because something is failing, whereas any other change can be repeated (rule "lower-stays").

// droppedMax bounds Notes.Dropped, which is only reported.
const droppedMax = 32

// restored returns the differences from out to side in the settings that side has changed and then set back
// to their values in base.
func restored(base, side, out *Document) []Difference {
	amended, changed := side.amended(), differing(base, side)
	return slices.DeleteFunc(Diff(out, side), func(d Difference) bool {
		s := parseSetting(setting{d.Subject, d.part()}.stored())
		return !amended[s] || changed[s]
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
	pinnedWinner := winner.Wanted()
	pinnedLost := lost.Wanted().Over(pinnedWinner) // automatic changes of the members are not an operator's
	winner, lost = pinnedWinner.Unpinned(), pinnedLost.Unpinned()
	m := merge{base: &Document{}, lost: lost, out: winner.Clone(), lostAmended: lost.amended(), winnerAmended: winner.amended()}
	known := base != nil
	if known {
		m.base = base.Wanted().Over(winner).Unpinned()
		m.compareWith(winner)
	}
	m.run()
	base, out := m.base, m.out
	out.mergeOverrides(base, lost, winner)
	out.mergeSources(base, lost, winner)
	out.Notes.Agreement = mergedAgreement(base.Notes.Agreement, lost.Notes.Agreement, winner.Notes.Agreement)
	out.Notes.Countings = policy.MergeCountings(winner.Notes.Countings, lost.Notes.Countings)
	out.Journal = winner.Journal.merged(lost.Journal)
	pinned := out.WithMergedPins(pinnedWinner, pinnedLost)
	out = pinned.Unpinned()

	var missing []Difference
	if known {
		kept := Diff(base, out)
		missing = slices.DeleteFunc(slices.Concat(Diff(base, lost), Diff(base, winner)), func(d Difference) bool { return slices.Contains(kept, d) })
		missing = slices.Concat(missing, restored(base, lost, out), restored(base, winner, out))
	} else {
		missing = slices.Concat(Diff(out, lost), Diff(out, winner))
	}
	pinned.noteDropped(append(slices.DeleteFunc(missing, m.isOutdated), pinned.droppedPins(pinnedWinner, pinnedLost)...), base, lost)
	return pinned
}

// Abandoned is like Reconcile, but keeps no limit of lost. It is for the change of a node that has
// been removed. It ignores pins, which that node restores once it is a member again.
func Abandoned(base, lost, winner *Document) *Document {
	winner = winner.Wanted()
	lost = lost.Wanted().Over(winner).Unpinned()
	base = cmp.Or(base, winner).Wanted().Over(winner).Unpinned()
	kept := Diff(base, winner.Unpinned())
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
	slices.Sort(dropped)
	dropped = slices.Compact(dropped)
	d.Notes.Dropped = dropped[:min(len(dropped), droppedMax)]
}

// mergeSources completes d, which reconciles the changes from base to lost and to winner. If the two sides
// disagree about a declaration, it keeps the one whose values d has, and otherwise the one that has changed.
func (d *Document) mergeSources(base, lost, winner *Document) {
	exists, values := d.subjects(), d.requestedValues()
	for _, source := range slices.Sorted(maps.Keys(lost.Notes.Sources)) {
		before, theirs, merged := base.Notes.Sources[source], lost.Notes.Sources[source], Declarations{}
		for subject := range exists {
			x, ours := winner.Notes.Sources[source][subject], winner.Notes.Sources[source].has(subject)
			fits, theirsFits := slices.Equal(x.Values, values[subject]), slices.Equal(theirs[subject].Values, values[subject])
			onlyTheirsFits := theirsFits && !fits
			onlyOursFits := fits && !theirsFits && theirs.has(subject) // a removed declaration has no values to compare
			oursUnchanged := x.equal(before[subject])
			switch {
			case theirs[subject].equal(before[subject]): // the side that lost has not changed it
			case onlyTheirsFits, oursUnchanged && !onlyOursFits:
				x, ours = theirs[subject], theirs.has(subject)
			}
			if ours {
				merged[subject] = x
			}
		}
		// If the winner has no record of a source, that source records itself again.
		if _, recorded := winner.Notes.Sources[source]; recorded || before == nil {
			d.Notes.record(source, merged)
		}
	}
}
