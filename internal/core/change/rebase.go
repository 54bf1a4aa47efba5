package change

import "github.com/subak-io/subak/internal/model/epoch"

// A member that has missed an activation creates children of an outdated epoch. A node that adopts such a
// child may declare no node dead until its next activation (rule "force-by-member"). With automatic
// membership, one crash would then block the roster for good. So the members move the change onto the epoch
// that they have activated, and never adopt the original (rule "newest-parent").

// missedActivation reports whether automatic membership is on, and the adopted epoch shows that another node
// has activated a later epoch than this node has.
func (c *Tracker) missedActivation() bool {
	e := c.lineage.cur.Epoch
	return e.Auto && c.node.Ledger.Active().Less(e.Parent)
}

// hasOutdatedParent reports whether r would replace the active epoch instead of following it.
func hasOutdatedParent(r, active *epoch.Record) bool {
	return active.Epoch.Auto && r.Epoch.Auto && r.Canary == "" && r.Epoch.Parent.Less(active.Epoch.ID)
}

// rebase creates a child of the active epoch that has r's settings and replaces r. It keeps the present
// members, because they repeat any change of the roster that is still due.
func (c *Tracker) rebase(now int64, r, active *epoch.Record) error {
	cur := c.lineage.cur
	if c.lineage.top != cur || c.OnTrial() {
		return errBypassed
	}
	doc := r.Doc.Over(cur.Doc).Clone()
	if cur != active && !r.Considers(cur) {
		doc = c.merge(active.Doc, cur.Doc, doc)
	}
	next, err := c.derive(now, epoch.Edit{Document: doc, Above: r.Epoch.ID.Version, Replaces: append(c.pending(), r)}, true)
	if err != nil {
		return err
	}
	return c.commit(now, next)
}
