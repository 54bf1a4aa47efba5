package change

import (
	"maps"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Sizes are the periods, costs, adapt settings and modes of the budgets. The first epoch of a static
// node list has no sizes, and a stored epoch may have none, or lack the modes.
// Under such an epoch, each node uses the values from its own file. To make the nodes agree, a
// member whose file matches the epoch creates a new epoch that adds the file's values.
//
// A member also raises the epoch's costs if the rules in its own file charge more. It does so only
// once, so that a cost which the operator lowers later stays low.

// offerSizes creates an epoch that adds the sizes from this node's file, if the configuration lacks
// them. Members with the same file create the same epoch. After an error it tries again at the next tick.
func (c *Tracker) offerSizes(now int64) {
	present, file := c.Document(), c.node.File
	c.offered = c.offered && present.Sizes != nil
	switch {
	case file.Content != c.lineage.cur.Content || !c.maySize(now):
		return
	case present == c.sizedFully || c.offered && !file.Sizes.AddsModeTo(present.Sizes):
		c.offered, c.sizedFully = true, present
		return
	}
	wanted := c.sized(present)
	if !c.offered {
		wanted = wanted.WithSizes(wanted.Sizes.Raised(file.Sizes))
	}
	if maps.Equal(wanted.Sizes, present.Sizes) {
		c.offered, c.sizedFully = true, present
		return
	}
	if r, err := c.derive(now, epoch.Edit{Document: wanted.Clone()}, false); err == nil {
		_ = c.commit(now, r)
	}
}

// FileChanged must be called when this node's file has been replaced.
func (c *Tracker) FileChanged() { c.sizedFully = nil }

// maySize reports whether this is a good time for an epoch that only adds periods and costs: the
// cluster has several members, and all of them could activate the epoch immediately.
func (c *Tracker) maySize(now int64) bool {
	heard, recovering := c.allLive(now)
	return heard && !recovering && len(c.node.Epoch.Roster) > 1
}

// sized returns d as this node applies it: with the sizes from this node's file if d has none, and
// with the file's mode for each budget whose mode d does not state.
func (c *Tracker) sized(d *epoch.Document) *epoch.Document {
	if d.Sizes != nil {
		return d.WithModes(c.node.File.Sizes)
	}
	return d.WithSizes(c.node.File.Sizes.Raised(nil))
}

// hasContent reports whether epoch r has the configuration d, whose hash is content. If r specifies
// no periods and costs, those of this node's file are compared with d's.
func (c *Tracker) hasContent(r *epoch.Record, d *epoch.Document, content uint64) bool {
	return r.WantedContent == content && (d.Sizes == nil || maps.Equal(c.sized(d).Sizes, c.sized(r.Doc).Sizes))
}

// firstSizes is the difference that operators are shown when the budgets' periods, costs, adapt
// settings or modes first become part of the cluster's configuration.
var firstSizes = epoch.Difference{Subject: "budgets", What: "periods, costs, adapt and modes", Before: "from each node's file", After: "the same at all nodes"}
