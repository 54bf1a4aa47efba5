package epoch

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Both sides of a partition may accept changes, and only one epoch can win. Its version says nothing
// about which change matters more. But a limit is usually lowered because something is failing, so
// raising it again unasked does harm, whereas any other change can be repeated (rule "lower-stays").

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
// lost has been discarded. The result is winner's, except that it keeps each limit that the lost change
// added or changed, if winner has a higher one or none. Its notes list the parts of either change that
// it lacks. base is nil if it is unknown; all of lost then counts as changed.
//
// The result depends only on the arguments, so all nodes that see the loss create the same epoch. It
// shares nothing with them.
func Reconcile(base, lost, winner *Document) *Document {
	lost = lost.Over(winner) // automatic changes of the members are not an operator's
	known := base != nil
	if known {
		base = base.Over(winner)
	} else {
		base = &Document{}
	}
	out := winner.Clone()
	out.keepLowerBudgets(base, lost)
	out.keepLowerKeyLimits(base, lost)
	out.Canonical()
	out.mergeOverrides(base, lost, winner)

	var missing []Difference
	if known {
		kept := Diff(base, out)
		missing = slices.DeleteFunc(slices.Concat(Diff(base, lost), Diff(base, winner)), func(d Difference) bool { return slices.Contains(kept, d) })
		missing = slices.Concat(missing, restored(base, lost, out), restored(base, winner, out))
	} else {
		missing = slices.Concat(Diff(out, lost), Diff(out, winner))
	}
	out.noteDropped(missing, base, lost)
	return out
}

// Abandoned is like Reconcile, but keeps no limit of lost. It is for a change so old that later ones may
// have had good reason to differ.
func Abandoned(base, lost, winner *Document) *Document {
	lost = lost.Over(winner)
	base = cmp.Or(base, winner).Over(winner)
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

func (d *Document) budget(name string) *Budget {
	if i := slices.IndexFunc(d.Budgets, func(b Budget) bool { return b.Name == name }); i >= 0 {
		return &d.Budgets[i]
	}
	return nil
}

// keepLowerBudgets copies to d the budgets whose limit lost has changed to below d's. It copies entire
// budgets, because their reserves and cells must fit their limits.
func (d *Document) keepLowerBudgets(base, lost *Document) {
	lost = lost.WithNodes(d.Nodes).Clone()
	for i := range lost.Budgets { // sorted, so a budget precedes the limits of its tenants
		b := &lost.Budgets[i]
		before, ours := base.budget(b.Name), d.budget(b.Name)
		switch {
		case b.Tenant != nil && d.budget(b.Tenant.Budget) == nil:
		case ours == nil:
			if before == nil || b.enforcesLess(before) || !slices.Equal(lowerAllowances(before.Allowances, nil, b.Allowances), before.Allowances) {
				d.Budgets = append(d.Budgets, *b)
				d.copySizes(lost, b)
			}
		default:
			var former []Allowance
			changed := before == nil || slices.Contains(lost.Notes.Amended, Difference{Subject: "budget " + b.Name, What: "limit"}.setting())
			if before != nil {
				former = before.Allowances
				changed = changed || b.enforcesLess(before) || before.enforcesLess(b)
			}
			allowances := lowerAllowances(ours.Allowances, former, b.Allowances)
			//mutant:lower-stays set false
			if changed && b.enforcesLess(ours) {
				*ours = *b
				d.copySizes(lost, b)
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

// copySizes gives d the sizes that the budget b has in the document from.
func (d *Document) copySizes(from *Document, b *Budget) {
	if from.Sizes == nil {
		return
	}
	sizes := maps.Clone(d.Sizes)
	if sizes == nil {
		sizes = maps.Clone(from.Sizes)
	}
	sizes[b.Name] = from.Sizes[b.Name]
	for _, t := range b.Tenants {
		each := EachOf(b.Name, t.Class)
		sizes[each] = from.Sizes[each]
	}
	d.Sizes = sizes
}

func (d *Document) keyLimit(name string) *policy.Limit {
	if i := slices.IndexFunc(d.KeyLimits, func(l policy.Limit) bool { return l.Name == name }); i >= 0 {
		return &d.KeyLimits[i]
	}
	return nil
}

// keepLowerKeyLimits copies to d the key limits that lost has added, or has made stricter than d's.
func (d *Document) keepLowerKeyLimits(base, lost *Document) {
	d.KeyLimits = slices.Clone(d.KeyLimits)
	for _, l := range lost.KeyLimits {
		before, ours := base.keyLimit(l.Name), d.keyLimit(l.Name)
		switch {
		case before != nil && !before.AllowsMoreThan(&l):
		case l.CostOf != "" && l.CostOf != policy.Priced && d.budget(l.CostOf) == nil:
		case ours == nil:
			d.KeyLimits = append(d.KeyLimits, l)
		case ours.AllowsMoreThan(&l) && (!l.AllowsMoreThan(ours) || reflect.DeepEqual(ours, before)):
			*ours = l
		}
	}
	slices.SortFunc(d.KeyLimits, func(a, b policy.Limit) int { return cmp.Compare(a.Name, b.Name) })
}
