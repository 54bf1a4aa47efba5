package epoch

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A source changes only what differs from its record, and removes only what it has declared and no other source
// declares (see sources.go). All functions here return a copy, and need documents in canonical order.

// Request is what a source asks for.
type Request struct {
	Source Source
	// Declared has the source's limits as they are written.
	Declared Declarations
	// Asked has the same limits, but with the values that stay (see [Document.KeepsValue]), and their overrides.
	Asked *Document
}

// WithAdditions returns d with the budgets, classes and key limits of a program's code that it lacks, and reports
// whether there were any. It changes and removes nothing that replicas with other code may use.
func (d *Document) WithAdditions(program Source, code *Document) (out *Document, added bool) {
	exists, declared := d.subjects(), Declarations{}
	maps.Copy(declared, d.Notes.Sources[program])
	inCode := code.Declarations()
	out = d.taking(code, func(subject string) bool { return !exists[subject] })
	for subject, x := range inCode {
		before := declared[subject]
		if exists[subject] {
			before.Unowned = before.Unowned || !d.Notes.Sources.declare(subject)
			before.Classes = joined(before.Classes, x.Classes)
			x = before
		}
		declared[subject], added = x, added || !exists[subject]
	}
	for i := range code.Budgets {
		from := &code.Budgets[i]
		for _, c := range from.Spec.Classes {
			if b := out.budget(from.Name); from.Tenant == nil && classAt(&b.Spec, c.Name) < 0 {
				b.addClass(c, from.partOf(c.Reservation), from)
				added = true
			}
		}
	}
	out.Notes.record(program, declared)
	return out, added
}

// WithChanges returns d with the limits that the source has added or changed, and without those that it has removed.
func (d *Document) WithChanges(r Request) *Document {
	before, others := d.Notes.Sources[r.Source], d.Notes.Sources.without(r.Source)
	exists := d.subjects()
	out := d.taking(r.Asked, func(subject string) bool {
		if !r.Declared.has(subject) {
			return false
		}
		addedOrChanged := !exists[subject] || !before[subject].sameSettings(r.Declared[subject])
		// Only this source can have changed a limit that no other declares. A program cannot rely on that,
		// because a stored epoch may lack the record of what `subak apply` has declared.
		alone := !r.Source.IsProgram() && !others.declare(subject)
		return addedOrChanged || alone
	})
	out = out.withoutLimits(func(subject string) bool {
		return before.has(subject) && !before[subject].Unowned && !r.Declared.has(subject) && !others.declare(subject)
	})
	out.keepClasses(d, others)
	for i := range out.Budgets {
		b := &out.Budgets[i]
		for _, class := range before[b.subject()].Classes {
			if b.Tenant == nil && !slices.Contains(r.Declared[b.subject()].Classes, class) && !others.declareClass(b.subject(), class) {
				b.removeClass(class, r.Asked.budget(b.Name))
			}
		}
	}
	out.Canonical()
	out.Notes.record(r.Source, r.Declared)
	return out
}

// WithChangesOfReplica is like WithChanges for a program whose other replicas may have other limits. What the program
// removes stays declared, and so exists until its rollout ends.
func (d *Document) WithChangesOfReplica(r Request) *Document {
	before, declared := d.Notes.Sources[r.Source], maps.Clone(r.Declared)
	for subject, x := range before {
		if fresh, ok := declared[subject]; ok {
			fresh.Classes = joined(fresh.Classes, x.Classes)
			x = fresh
		}
		declared[subject] = x
	}
	exists := d.subjects()
	out := d.taking(r.Asked, func(subject string) bool {
		return r.Declared.has(subject) && (!exists[subject] || !before[subject].sameSettings(r.Declared[subject]))
	})
	out.Notes.record(r.Source, declared)
	out.keepClasses(d, out.Notes.Sources)
	out.Canonical()
	return out
}

// Applied returns the result of `subak apply`, which asks for everything in r, even if it is unchanged. Of the other
// limits, only those of the running programs stay.
func (d *Document) Applied(r Request, running []Source) *Document {
	programs := maps.Clone(d.Notes.Sources)
	maps.DeleteFunc(programs, func(s Source, _ Declarations) bool { return !slices.Contains(running, s) })
	asked := r.Asked.subjects()
	out := r.Asked.taking(d, func(subject string) bool { return !asked[subject] && programs.declare(subject) })
	out.keepClasses(d, programs)
	out.Canonical()

	out.Notes.Sources, out.Notes.Deployed = programs, d.Notes.Deployed
	if len(programs) < len(d.Notes.Sources.Programs()) {
		out.Notes.Deployed = nil // it may be that of a program that has gone
	}
	for program, declared := range programs {
		out.Notes.record(program, declared)
	}
	out.Notes.record(r.Source, r.Declared)
	return out
}

// DeclarationsOver returns what the operators declare with a file that has only some sections. d is the file's
// result, which has the other sections from present.
func (d *Document) DeclarationsOver(present *Document, budgets, keyLimits bool) Declarations {
	inFile := func(subject string) bool {
		if isBudget(subject) {
			return budgets
		}
		return keyLimits
	}
	declared := d.Declarations()
	maps.DeleteFunc(declared, func(subject string, _ Declaration) bool { return !inFile(subject) })
	for subject, x := range present.Notes.Sources[Operators] {
		if !inFile(subject) {
			declared[subject] = x
		}
	}
	return declared
}

// WithSectionsOf returns d with the cluster-wide settings of file that are not limits.
func (d *Document) WithSectionsOf(file *Document) *Document {
	out := d.WithNodes(file.Nodes)
	out.Cluster, out.Auto, out.Calendar = file.Cluster, file.Auto, file.Calendar
	return out
}

// taking returns a copy of d in which the selected budgets and key limits are as in from, or absent.
func (d *Document) taking(from *Document, selected func(subject string) bool) *Document {
	out := d.Clone()
	from = from.WithNodes(d.Nodes).Clone()
	out.Budgets = replaceSelected(out.Budgets, from.Budgets, func(b Budget) bool { return selected(b.subject()) })
	out.KeyLimits = replaceSelected(d.KeyLimits, from.KeyLimits, func(l policy.Limit) bool { return selected(keyLimitSubject(l.Name)) })
	out.Notes.Overridden = replaceSelected(d.Notes.Overridden, from.Notes.Overridden, func(v LimitValue) bool { return selected(v.Subject()) })
	slices.SortStableFunc(out.Notes.Overridden, LimitValue.compareLimit)
	out.copySizes(from, slices.DeleteFunc(from.Budgets, func(b Budget) bool { return !selected(b.subject()) })...)
	slices.SortFunc(out.KeyLimits, func(a, b policy.Limit) int { return cmp.Compare(a.Name, b.Name) })
	out.Canonical()
	return out
}

// withoutLimits removes the selected limits, except for a budget from which a remaining key limit takes its costs.
func (d *Document) withoutLimits(selected func(subject string) bool) *Document {
	needed := map[string]bool{}
	for _, l := range d.KeyLimits {
		if !selected(keyLimitSubject(l.Name)) {
			needed[budgetSubject(l.CostOf)] = true
		}
	}
	return d.taking(&Document{}, func(subject string) bool { return selected(subject) && !needed[subject] })
}

// replaceSelected returns a new list with the elements of ours that are not selected, and those of theirs that are.
func replaceSelected[T any](ours, theirs []T, selected func(T) bool) (out []T) {
	for _, x := range ours {
		if !selected(x) {
			out = append(out, x)
		}
	}
	for _, x := range theirs {
		if selected(x) {
			out = append(out, x)
		}
	}
	return out
}

// joined returns a new list with the names of a, and then those of b that a lacks.
func joined(a, b []string) []string {
	return slices.Concat(a, slices.DeleteFunc(slices.Clone(b), func(name string) bool { return slices.Contains(a, name) }))
}
