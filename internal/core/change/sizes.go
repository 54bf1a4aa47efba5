package change

import (
	"maps"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Sizes are the periods, costs and adapt settings of the budgets. The first epoch of a static node
// list has no sizes, nor does an epoch created by an earlier release. Each node then uses the sizes
// from its own file. A member whose file matches the epoch ends that state by creating an epoch
// that adds its sizes. It also raises costs that its own rules exceed, but only once, so that a
// cost which the operator lowers later stays low.

// offerSizes creates an epoch that adds the sizes from this node's file, if needed. Members with
// the same file create the same epoch. An error is retried at the next tick.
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

// maySize reports whether an epoch that only adds sizes would be useful and could be activated
// immediately.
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

// hasContent reports whether epoch r has the configuration d, whose hash is content. Sizes that r
// lacks are taken from this node's file.
func (c *Tracker) hasContent(r *epoch.Record, d *epoch.Document, content uint64) bool {
	return r.Content == content && (d.Sizes == nil || maps.Equal(d.Sizes, c.sized(r.Doc).Sizes))
}

// firstSizes is the difference that is shown for the first epoch with sizes.
var firstSizes = epoch.Difference{Subject: "budgets", What: "periods, costs and adapt", Before: "from each node's file", After: "the same at all nodes"}
