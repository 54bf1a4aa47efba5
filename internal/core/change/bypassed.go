package change

import (
	"errors"

	"github.com/subak-io/subak/internal/model/epoch"
)

// A node that is cut off can make any number of changes, so its epoch may have a higher version than those
// that the members activate after removing it. Every member acknowledges an epoch before it is activated.
// So an epoch that was made without knowledge of an activated one comes from a node that has been removed or
// replaced, and must change nothing (rule "active-stays").

var errBypassed = errors.New("it was made without knowledge of the epoch in force")

// keepActive keeps r from being adopted if it would replace the active epoch without knowledge of it. If it
// returns an error, r must be ignored until this node or another member has superseded it.
//
// A removal that is not active yet is protected too. r may then come from another cut-off member, and only
// the node that has adopted r knows whether it is the one that was declared dead. So that node gets the
// losing side, and reconciles the two unless it is (see rivals.go).
func (c *Tracker) keepActive(now int64, r *epoch.Record) error {
	cur, active := c.lineage.cur, c.lineage.known[c.node.Ledger.Active()]
	switch {
	//mutant:active-stays set true
	case active == nil || r.Epoch.ID.Less(cur.Epoch.ID):
	case r.Predates(active.Epoch.ID) && !r.Considers(active):
		return c.supersede(now, r)
	//mutant:newest-parent set false
	case hasOutdatedParent(r, active) && c.node.Ledger.MayForce(): // otherwise no node might be left that may declare others dead
		_ = c.rebase(now, r, active) // as below, this node cannot ignore r
	case !cur.Epoch.Auto && r.Canary == "" && r.Epoch.Parent == cur.Epoch.Parent && len(r.Dead()) < len(cur.Dead()) && !r.Considers(cur):
		if c.supersede(now, r) != nil { // this node may need the author of r to confirm its restart, so it cannot ignore r
			c.tolerated = r.Epoch.ID
		}
	}
	return nil
}

// supersede repeats the present configuration with a version above r's.
func (c *Tracker) supersede(now int64, r *epoch.Record) error {
	if c.lineage.top != c.lineage.cur || c.OnTrial() {
		return errBypassed
	}
	next, err := c.derive(now, epoch.Edit{Document: c.Document().Clone(), Above: r.Epoch.ID.Version, Replaces: c.pending()}, true)
	if err != nil {
		return err
	}
	return c.commit(now, next)
}
