package changes

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
)

// loadedFile holds the cluster-wide sections of the node's file, and compares them with the cluster's configuration.
type loadedFile struct {
	source epoch.Source
	doc    *epoch.Document
	digest uint32 // see config.Config.Digest
	stored uint64 // see change.Change.StoredFile
	// wasInForce means that the cluster has had these sections at some time since this process loaded them. Any
	// difference then stems from a later change, however little of its history the cluster has kept.
	wasInForce bool

	comparedWith *epoch.Document
	cached       comparison
}

// comparison says how a file relates to the cluster's configuration. Its lists are read only.
type comparison struct {
	differs []string // what reloading the file would change
	current bool     // nothing differs, except that the file may list forgotten nodes
	// A reload leaves the rest alone.
	overridden []string // the file's limits that `subak limit` has set
	shared     []string // the file's limits that another source has set
	unowned    []string // the limits that the operators' file lacks, and whose source is unknown
}

func newLoadedFile(source epoch.Source, cfg *config.Config) *loadedFile {
	doc := cfg.Document()
	doc.Canonical()
	return &loadedFile{source: source, doc: doc, digest: cfg.Digest(), stored: fileHash(source, cfg.StoredDocument())}
}

// fileHash identifies a file among those that the cluster has applied. A program's file does not make an
// equal file of another source outdated.
func fileHash(source epoch.Source, file *epoch.Document) uint64 {
	hash := epoch.FileOf(file.Clone()).Content
	if source.IsProgram() {
		hash ^= uint64(source.Digest())
	}
	return hash
}

// sameAs reports whether both files have the same cluster-wide sections. It ignores request costs, which come
// from the listeners.
func (f *loadedFile) sameAs(o *loadedFile) bool {
	a, b := f.doc, o.doc
	return len(epoch.Diff(a.WithSizes(a.Sizes.Raised(b.Sizes)), b.WithSizes(b.Sizes.Raised(a.Sizes)))) == 0
}

// reloaded returns the result of reloading the file. present must have a record of the file's source.
func (f *loadedFile) reloaded(present *epoch.Document) (*epoch.Document, error) {
	request, err := config.RequestOf(f.source, f.doc, present)
	if err != nil {
		return nil, err
	}
	if f.source.IsProgram() {
		return present.WithSectionsOf(f.doc).WithChangesOfReplica(request), nil
	}
	return present.WithSectionsOf(f.doc).WithChanges(request), nil
}

// compare compares the file with the configuration that the node has adopted, and updates wasInForce.
func (f *loadedFile) compare(present *epoch.Document) comparison {
	if f.comparedWith == present {
		return f.cached
	}
	asked, err := f.reloaded(present.WithSource(f.source, f.doc))
	if err != nil { // a reload reports the error
		asked = f.doc
	}
	c := f.valuesThatStay(asked)
	for _, x := range diffToFile(present, asked) {
		c.differs = append(c.differs, x.DescribeAgainstFile())
	}
	if !f.source.IsProgram() && err == nil {
		unowned := asked.Unowned()
		for _, x := range epoch.Diff(unowned, unowned.WithoutLimits()) {
			c.unowned = append(c.unowned, x.DescribeAgainstFile()+", and only subak apply removes it")
		}
	}
	remaining := asked.Without(func(name string) bool { return slices.Contains(present.Notes.Forgotten, name) })
	c.current = len(c.differs) == 0 || len(diffToFile(present, remaining)) == 0
	f.comparedWith, f.cached = present, c
	f.wasInForce = f.wasInForce || len(c.differs) == 0
	return c
}

// valuesThatStay lists the file's values that a reload, whose result is asked, does not put in force.
func (f *loadedFile) valuesThatStay(asked *epoch.Document) (c comparison) {
	overrides, values := asked.Overrides(), asked.LimitValues()
	for _, written := range f.doc.LimitValues() {
		inForce, _ := epoch.FindLimit(values, written)
		_, overridden := epoch.FindLimit(overrides, written)
		line := fmt.Sprintf("%s: %v in the cluster, %v in the file", written.Subject(), inForce, written)
		switch {
		case overridden:
			c.overridden = append(c.overridden, line)
		case !inForce.Equivalent(written):
			c.shared = append(c.shared, line)
		}
	}
	return c
}

// diffToFile ignores a maximum request cost that is lower in the file than in the epoch, because the epoch must
// also cover other nodes' rules, which may charge more per request. It also ignores the difference between no
// takeover and 0%, because the same file has asked for either.
func diffToFile(present, file *epoch.Document) []epoch.Difference {
	return epoch.Diff(present.WithModes(file.Sizes), file.WithUnsetTakeoverOf(present).Over(present).WithSizes(file.Sizes.Raised(present.Sizes)))
}
