package epoch

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Several sources can configure one cluster: the operators' file, and each program that embeds a node.
// Notes.Sources records what each has declared, and is the base of a three-way merge. What differs between the
// record and a source's present limits is that source's request. Any other difference from the cluster was
// requested by someone else, and stays. declare.go applies such requests.

// Source identifies who has declared a limit. Epochs store it.
type Source string

// Operators is the source of `subak apply`, and of the file of every node that runs the binary.
const Operators Source = "file"

// Program returns the source of all replicas of a program.
func Program(name string) Source { return Source("program " + name) }

// IsProgram reports whether s is a program.
func (s Source) IsProgram() bool { return s != Operators }

// Digest returns a short hash of s.
func (s Source) Digest() uint32 { return uint32(digestOf(s)) }

// Declaration is one source's version of a budget, with its tenants' limits, or of a key limit. Epochs store the
// hashes, so their input must never change.
type Declaration struct {
	Version uint64   `json:"version,omitempty"` // a hash of all settings
	Values  []uint32 `json:"values,omitempty"`  // a hash of each value that `subak limit` can set
	// Classes also has those of other builds while a program is being rolled out.
	Classes []string `json:"classes,omitempty"`
	// Unowned marks a pending declaration of a limit whose source was unknown. An aborted rollout leaves such a limit.
	Unowned bool `json:"unowned,omitempty"`
	// StoredVersion is the Version that a stored record has if the source spells out a takeover of 0%, which Version
	// ignores (see unset_takeover.go). It is 0 in a record.
	StoredVersion uint64 `json:"-"`
}

// isPending reports whether the source has yet to request the limit. A rollout declares a limit that the cluster
// already has at its start, and requests it at its end.
func (d Declaration) isPending() bool { return d.Version == 0 }

func (d Declaration) equal(o Declaration) bool {
	return d.sameSettings(o) && slices.Equal(d.Classes, o.Classes)
}

func (d Declaration) sameSettings(o Declaration) bool {
	spellsOutZero := d.Version == o.StoredVersion || d.StoredVersion == o.Version
	sameAsStored := spellsOutZero && !d.isPending() && !o.isPending()
	same := d.Version == o.Version || sameAsStored
	return same && slices.Equal(d.Values, o.Values)
}

// Declarations has the limits of one source, by subject. It is never modified in place.
type Declarations map[string]Declaration

// Equal reports whether both declare the same.
func (d Declarations) Equal(o Declarations) bool { return maps.EqualFunc(d, o, Declaration.equal) }

// Digest returns a short hash of d.
func (d Declarations) Digest() uint32 { return uint32(digestOf(d)) }

// HashAt returns the entry of Notes.Files which says that a program has replaced these declarations.
func (d Declarations) HashAt(program Source) uint64 {
	return uint64(program.Digest())<<32 | uint64(d.Digest())
}

func (d Declarations) has(subject string) bool {
	_, ok := d[subject]
	return ok
}

// Sources has the declarations of each source. A limit that is in none has an unknown source, because the first
// epoch has no notes, and a stored one may lack them. It is never modified in place.
type Sources map[Source]Declarations

// Programs returns the recorded programs in sorted order.
func (s Sources) Programs() []Source {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(x Source) bool { return !x.IsProgram() })
}

// Declaring returns the sources that declare a limit, in sorted order.
func (s Sources) Declaring(subject string) []Source {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(x Source) bool { return !s[x].has(subject) })
}

func (s Sources) without(source Source) Sources {
	out := maps.Clone(s)
	delete(out, source)
	return out
}

func (s Sources) declare(subject string) bool {
	for _, declared := range s {
		if declared.has(subject) {
			return true
		}
	}
	return false
}

func (s Sources) declareClass(subject, class string) bool {
	for _, declared := range s {
		if slices.Contains(declared[subject].Classes, class) {
			return true
		}
	}
	return false
}

// record replaces the declarations of a source.
func (n *Notes) record(source Source, declared Declarations) {
	sources := Sources{}
	maps.Copy(sources, n.Sources)
	sources[source] = maps.Clone(declared)
	for subject, x := range declared {
		x.StoredVersion = 0
		sources[source][subject] = x
	}
	n.Sources = sources
	if slices.Equal(sources.Programs(), []Source{source}) {
		n.Deployed = deployedOf(declared)
	}
}

// SameRecords reports whether both have the same overrides, notes on pins and sources. If the operators' file is the only source,
// it has declared all that its nodes' files have, so that record alone is not worth an epoch.
func (n *Notes) SameRecords(o *Notes) bool {
	onlyFile := len(n.Sources.Programs())+len(o.Sources.Programs()) == 0
	sameSources := onlyFile || maps.EqualFunc(n.Sources, o.Sources, Declarations.Equal)
	return sameSources && reflect.DeepEqual(n.Overridden, o.Overridden) && n.withPins(nil).sameNotes(o.withPins(nil))
}

func digestOf(values ...any) uint64 {
	plain, _ := json.Marshal(values) // cannot fail: epochs encode the same types
	return hashOf(plain)
}

// subject returns the subject of b, or of its budget if b is a tenant's limit.
func (b *Budget) subject() string {
	if b.Tenant != nil {
		return budgetSubject(b.Tenant.Budget)
	}
	return budgetSubject(b.Name)
}

// Declarations returns d's limits, which do not depend on its nodes. d must be in canonical order.
func (d *Document) Declarations() Declarations {
	out := d.WithoutZeroTakeover().declarations()
	for subject, x := range d.withZeroTakeover().declarations() {
		x.Version, x.StoredVersion = out[subject].Version, x.Version
		out[subject] = x
	}
	return out
}

func (d *Document) declarations() Declarations {
	versions, out, bare := map[string]uint64{}, Declarations{}, d.WithNodes(nil)
	classes, values := map[string][]string{}, map[string][]uint32{}
	for _, b := range bare.Budgets {
		size := d.Sizes[b.Name]
		versions[b.subject()] += digestOf(b, size.Period, size.Typical, size.Written, size.Adapt, size.Mode == PoolFirst)
		if b.Tenant != nil {
			continue
		}
		for _, c := range b.Spec.Classes {
			classes[b.subject()] = append(classes[b.subject()], c.Name)
			versions[b.subject()] += uint64(d.Sizes[EachOf(b.Name, c.Name)].Period)
		}
	}
	for _, c := range d.cellsOutside(bare) {
		versions[d.budget(c.Budget).subject()] += digestOf(c)
	}
	for _, l := range d.KeyLimits {
		versions[keyLimitSubject(l.Name)] = digestOf(l)
	}
	for _, v := range d.LimitValues() {
		values[v.Subject()] = append(values[v.Subject()], v.digest())
	}
	for subject, version := range versions {
		out[subject] = Declaration{Version: version, Values: values[subject], Classes: classes[subject]}
	}
	return out
}

// subjects returns the set of d's budgets and key limits.
func (d *Document) subjects() map[string]bool {
	set := map[string]bool{}
	for i := range d.Budgets {
		set[d.Budgets[i].subject()] = true
	}
	for i := range d.KeyLimits {
		set[keyLimitSubject(d.KeyLimits[i].Name)] = true
	}
	return set
}

// requestedValues is like Declaration.Values for each limit, but with the values that `subak limit` has replaced.
func (d *Document) requestedValues() map[string][]uint32 {
	values := map[string][]uint32{}
	for _, v := range d.LimitValues() {
		if replaced, ok := FindLimit(d.Notes.Overridden, v); ok {
			v = replaced
		}
		values[v.Subject()] = append(values[v.Subject()], v.digest())
	}
	return values
}

// WithSource returns d with a record of the source. Without one, the source declares those of its limits, own, that the
// cluster has. The operators' file also takes those that no source declares. The result may be d itself.
//
// Nothing shows whether a program's limits are older or newer than the cluster's, so they count as deployed and change
// nothing. A file's values count as a request at its next reload, like those of any file that a restart has loaded.
func (d *Document) WithSource(source Source, own *Document) *Document {
	before, recorded := d.Notes.Sources[source]
	exists, claimed := d.subjects(), own.subjects()
	maps.DeleteFunc(claimed, func(subject string, _ bool) bool {
		switch {
		case !exists[subject]:
			return true
		case !recorded: // the source claims all of its limits that the cluster has
			return false
		}
		// Of the sources that have a record, only the operators' file takes more limits: those that none declares.
		return source.IsProgram() || d.Notes.Sources.declare(subject)
	})
	if recorded && len(claimed) == 0 {
		return d
	}
	out, declared := d.withSizesFrom(own), own.Declarations()
	maps.DeleteFunc(declared, func(subject string, _ Declaration) bool { return !claimed[subject] })
	switch {
	case !source.IsProgram():
		values := d.requestedValues()
		for subject, x := range declared {
			x.Values = values[subject]
			declared[subject] = x
		}
		maps.Copy(declared, before)
		if !recorded && len(d.Notes.Sources) > 0 { // the file is new to a cluster of programs
			out.NoteWaiting(own.LimitValues()...)
		}
	case d.Notes.Deployed != nil && len(d.Notes.Sources.Programs()) == 0:
		declared = d.migrateDeployed(declared)
		out.NoteWaiting(own.LimitValues()...) // Notes.Deployed does not say whether they came before an override
	}
	out.Notes.record(source, declared)
	return out
}

// withSizesFrom returns a copy of d with the sizes that own has for the same limits, where d lacks them. Under the
// first epoch each node uses its own sizes, and the source that makes the next epoch knows no others.
func (d *Document) withSizesFrom(own *Document) *Document {
	if d.Sizes == nil {
		return d.WithSizes(own.Sizes.Raised(nil)).Clone()
	}
	out := d.Clone()
	for _, b := range own.Budgets {
		_, sized := d.Sizes[b.Name]
		if ours := d.budget(b.Name); ours != nil && !sized && ours.Spec.Budget == b.Spec.Budget && len(d.Notes.Sources) > 0 && !d.Notes.Sources.declare(b.subject()) {
			out.copySizes(own, b)
		}
	}
	out.Canonical()
	return out
}

// Unowned returns a copy of d with only the limits whose source is unknown.
func (d *Document) Unowned() *Document {
	return d.taking(&Document{}, d.Notes.Sources.declare)
}

// WithoutLimits returns a copy of d that has no budgets and no key limits.
func (d *Document) WithoutLimits() *Document {
	return d.taking(&Document{}, func(string) bool { return true })
}

// ForeignKeyLimits returns the names of the key limits that only programs other than source declare.
func (d *Document) ForeignKeyLimits(source Source, own []policy.Limit) (names []string) {
	for _, l := range d.KeyLimits {
		by := d.Notes.Sources.Declaring(keyLimitSubject(l.Name))
		ours := slices.ContainsFunc(own, func(o policy.Limit) bool { return o.Name == l.Name })
		if len(by) > 0 && !ours && !slices.Contains(by, source) && !slices.Contains(by, Operators) {
			names = append(names, l.Name)
		}
	}
	return names
}
