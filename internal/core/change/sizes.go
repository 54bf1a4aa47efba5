package change

import (
	"maps"

	"github.com/subak-io/subak/internal/model/epoch"
)

// The first epoch of a list has no sizes, and nor has one that a released node made. Each node
// then uses those of its own file. A member whose file has the epoch's content ends that with an
// epoch that adds them. It also raises costs that its own rules exceed, but only once: a cost
// that the operator lowers later must stay low.

// offerSizes makes that epoch. Members with the same file make the same one, and an error is
// retried at the next tick.
func (c *Tracker) offerSizes(now int64) {
	present, file := c.Document(), c.node.File
	if c.offered = c.offered && present.Sizes != nil; c.offered || file.Content != c.lineage.cur.Content || !c.maySize(now) {
		return
	}
	wanted := present.WithSizes(c.sized(present).Sizes.Raised(file.Sizes))
	if c.offered = maps.Equal(wanted.Sizes, present.Sizes); c.offered {
		return
	}
	if r, err := c.derive(now, epoch.Edit{Document: wanted.Clone()}, false); err == nil {
		_ = c.commit(now, r)
	}
}

// maySize reports whether an epoch that only adds sizes is of use, and would be active at once.
func (c *Tracker) maySize(now int64) bool {
	heard, recovering := c.allLive(now)
	return heard && !recovering && len(c.node.Epoch.Roster) > 1
}

// sized returns d, with the sizes of this node's file if it has none.
func (c *Tracker) sized(d *epoch.Document) *epoch.Document {
	if d.Sizes != nil {
		return d
	}
	return d.WithSizes(c.node.File.Sizes.Raised(nil))
}

// hasContent reports whether an epoch has a document, whose hash is content, at this node.
func (c *Tracker) hasContent(r *epoch.Record, d *epoch.Document, content uint64) bool {
	return r.Content == content && (d.Sizes == nil || maps.Equal(d.Sizes, c.sized(r.Doc).Sizes))
}

// firstSizes is the difference that an epoch makes if it is the first with sizes.
var firstSizes = epoch.Difference{Subject: "budgets", What: "periods, costs and adapt", Before: "from each node's file", After: "the same at all nodes"}
