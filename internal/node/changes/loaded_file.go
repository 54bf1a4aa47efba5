package changes

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
)

// loadedFile holds the cluster-wide sections of the node's file, and compares them with the cluster's configuration.
type loadedFile struct {
	doc *epoch.Document
	// wasInForce means that the cluster has had these sections at some time since this process loaded them. Any
	// difference then stems from a later change, however little of its history the cluster has kept.
	wasInForce bool

	comparedWith *epoch.Document
	cached       comparison
}

// comparison says how a file relates to the cluster's configuration. Its lists are read only.
type comparison struct {
	overridden []string // the limits that `subak limit` has set, and that the file leaves alone
	differs    []string // all other differences
	current    bool     // there are no other differences, except that the file may list forgotten nodes
}

func newLoadedFile(cfg *config.Config) *loadedFile {
	doc := cfg.Document()
	doc.Canonical()
	return &loadedFile{doc: doc}
}

// sameAs reports whether both files have the same cluster-wide sections. It ignores request costs, which come
// from the listeners.
func (f *loadedFile) sameAs(o *loadedFile) bool {
	a, b := f.doc, o.doc
	return len(epoch.Diff(a.WithSizes(a.Sizes.Raised(b.Sizes)), b.WithSizes(b.Sizes.Raised(a.Sizes)))) == 0
}

// compare compares the file with the configuration that the node has adopted, and updates wasInForce.
func (f *loadedFile) compare(present *epoch.Document) comparison {
	if f.comparedWith == present {
		return f.cached
	}
	asked, err := config.KeepOverrides(f.doc, present)
	if err != nil { // a reload reports the error
		asked = f.doc
	}
	var c comparison
	for _, written := range asked.Notes.Overridden {
		inForce, _ := present.ValueOf(written)
		c.overridden = append(c.overridden, fmt.Sprintf("%s: %v in the cluster, %v in the file", written.Subject(), inForce, written))
	}
	for _, x := range diffToFile(present, asked) {
		c.differs = append(c.differs, x.DescribeAgainstFile())
	}
	remaining := asked.Without(func(name string) bool { return slices.Contains(present.Notes.Forgotten, name) })
	c.current = len(c.differs) == 0 || len(diffToFile(present, remaining)) == 0
	f.comparedWith, f.cached = present, c
	f.wasInForce = f.wasInForce || len(c.differs) == 0
	return c
}

// diffToFile ignores a maximum request cost that is lower in the file than in the epoch, because the epoch must
// also cover other nodes' rules, which may charge more per request.
func diffToFile(present, file *epoch.Document) []epoch.Difference {
	return epoch.Diff(present.WithModes(file.Sizes), file.Over(present).WithSizes(file.Sizes.Raised(present.Sizes)))
}
