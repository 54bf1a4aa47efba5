package epoch

import (
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/migrate"
	"github.com/subak-io/subak/internal/model/api"
)

// Merging concurrent changes needs to know which settings each side has changed, even if back to what they were.
// Settings are compared by their encoded content, so a new field counts without further code, and no message matters.

// setting is a part of a budget, of a key limit or of the list of nodes that can change by itself.
type setting struct {
	subject string
	part    part
}

// part is stored in Notes.Amended, so its values must not change.
type part string

const (
	limitPart      part = "limit"
	allowancesPart part = "allowances"
	reservesPart   part = "reserves"
	otherPart      part = "settings"
)

// nodesSubject stands for the entire list.
const nodesSubject = "node list"

func (s setting) stored() string { return s.subject + ": " + string(s.part) }

func parseSetting(stored string) setting {
	subject, name, _ := strings.Cut(migrate.AmendedSetting(stored), ": ")
	return setting{subject, part(name)}
}

// settings returns a hash of each setting. It uses sizes instead of d's own, and ignores the nodes' part in a budget.
func (d *Document) settings(sizes Sizes) map[setting]uint64 {
	all := map[setting]uint64{{nodesSubject, otherPart}: digestOf(d.Nodes, d.Auto)}
	bare := d.WithNodes(nil)
	for _, b := range bare.Budgets {
		subject, size := budgetSubject(b.Name), sizes[b.Name]
		all[setting{subject, limitPart}] = digestOf(b.Spec.Budget, b.Unit)
		all[setting{subject, allowancesPart}] = digestOf(slices.Concat(b.Allowances))
		all[setting{subject, reservesPart}] = digestOf(b.Reserves())
		b.Spec = b.SpecWith(size)
		b.Spec.Budget, b.Allowances, size.Mode, b.Spec.Classes = 0, nil, "", slices.Clone(b.Spec.Classes)
		b.setReserves(make([]allocator.Rate, len(b.Spec.Classes)))
		other := digestOf(b, size)
		for _, t := range b.Tenants {
			other += uint64(sizes[EachOf(b.Name, t.Class)].Period)
		}
		all[setting{subject, otherPart}] = other
	}
	for _, c := range d.cellsOutside(bare) {
		all[setting{budgetSubject(c.Budget), otherPart}] += digestOf(c)
	}
	for _, l := range d.KeyLimits {
		all[setting{keyLimitSubject(l.Name), limitPart}] = digestOf(l.Default, l.Unit)
		l.Default = policy.Allowed{}
		all[setting{keyLimitSubject(l.Name), otherPart}] = digestOf(l)
	}
	return all
}

// differing returns the settings that differ between two documents. It compares Sizes only if both have them.
func differing(a, b *Document) map[setting]bool {
	sizesA, sizesB := a.Sizes, b.Sizes
	if sizesA == nil || sizesB == nil {
		sizesA, sizesB = nil, nil
	}
	set, ofA, ofB := map[setting]bool{}, a.settings(sizesA), b.settings(sizesB)
	for _, all := range []map[setting]uint64{ofA, ofB} {
		for s := range all {
			if ofA[s] != ofB[s] {
				set[s] = true
			}
		}
	}
	return set
}

// SameSettings reports whether both documents have the same nodes, limits and pins.
func (d *Document) SameSettings(o *Document) bool {
	return d.SamePins(o) && len(differing(d.Unpinned(), o.Unpinned())) == 0
}

// amended returns the settings of Notes.Amended.
func (d *Document) amended() map[setting]bool {
	set := map[setting]bool{}
	for _, stored := range d.Notes.Amended {
		set[parseSetting(stored)] = true
	}
	return set
}

// changedSince returns the settings that d has changed since base, even if back to what they were.
func (d *Document) changedSince(base *Document) map[setting]bool {
	set := differing(base, d)
	maps.Copy(set, d.amended())
	return set
}

// NoteReplacing records that d takes the place of pending, a change of the active configuration.
func (d *Document) NoteReplacing(active, pending *Document) {
	active, pending = active.Unpinned(), pending.Unpinned()
	d.Notes.Amended = nil
	for s := range pending.Wanted().changedSince(active.Wanted()) {
		d.Notes.Amended = append(d.Notes.Amended, s.stored())
	}
	slices.Sort(d.Notes.Amended)
	d.noteValues(active, pending)
}

// These prefixes begin the subjects that epochs store.
const (
	budgetPrefix   = "budget "
	keyLimitPrefix = "key limit "
)

func budgetSubject(name string) string   { return budgetPrefix + name }
func keyLimitSubject(name string) string { return keyLimitPrefix + name }
func isBudget(subject string) bool       { return strings.HasPrefix(subject, budgetPrefix) }

// limitOf returns the budget or key limit that a subject names.
func limitOf(subject string) (limit api.LimitEffects, ok bool) {
	if name, ok := strings.CutPrefix(subject, keyLimitPrefix); ok {
		return api.LimitEffects{Kind: api.OfKeyLimit, Name: name}, true
	}
	return api.LimitEffects{Kind: api.OfBudget, Name: strings.TrimPrefix(subject, budgetPrefix)}, isBudget(subject)
}
