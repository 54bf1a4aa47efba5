package changes

import (
	"log/slog"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// adoptions records what each recent epoch has changed at this node. It compares an epoch with the one that the
// node had before, and not with its parent, because a node may skip epochs, and an epoch may replace a pending one.
type adoptions struct {
	id     ledger.EpochID // the adopted epoch
	doc    *epoch.Document
	recent []adoption // oldest first
}

type adoption struct {
	id      ledger.EpochID
	changed []string
}

// observe logs the old and new values if the core has adopted another epoch since the last call.
func (a *adoptions) observe(c *core.Core, log *slog.Logger) {
	id, doc := c.Epoch().ID, c.Document()
	if a.doc != nil && id != a.id {
		a.recent = append(a.recent[max(len(a.recent)+1-epoch.HistoryMax, 0):], adoption{id, describeValues(a.doc, doc)})
		before := a.doc
		if doc.Auto != nil { // logRoster covers the nodes, in one line
			before = before.Over(doc)
		}
		for _, text := range describeValues(before, doc) {
			log.Info("configuration changed", "epoch", id.String(), "change", text)
		}
	}
	a.id, a.doc = id, doc
}

// changedBy describes the values that an epoch has changed. If it has changed none at this process, as with a
// trial at another node or a promotion at the canary, it is compared with its parent, if that is known.
func (a *adoptions) changedBy(c *core.Core, id ledger.EpochID) []string {
	if i := slices.IndexFunc(a.recent, func(x adoption) bool { return x.id == id }); i >= 0 && len(a.recent[i].changed) > 0 {
		return a.recent[i].changed
	}
	r := c.Record(id)
	if r == nil || c.Record(r.Epoch.Parent) == nil {
		return nil
	}
	return describeValues(c.Record(r.Epoch.Parent).Doc, r.Doc)
}

// describeValues lists the old and new values of a change.
func describeValues(old, fresh *epoch.Document) []string {
	return epoch.DescribeAll(slices.Concat(epoch.Diff(old, fresh), epoch.EndedOverrides(old, fresh)))
}
