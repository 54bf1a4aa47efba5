package epochchain

import "github.com/subak-io/subak/allocator/ledger/internal/model"

// Where members change the roster themselves, epochs follow each other quickly, removed
// nodes stop at once, and names are never used again. This file keeps such nodes out of
// wait sets, rows and the state file.

// floorTerms is for how many terms the life of a silent outsider stays in the state file.
const floorTerms = 20

// SeenActive records that some node has activated the adopted epoch.
func (c *Chain) SeenActive() { c.seenActive = c.cur.ID }

// CatchUp uses the fact that the maker of e had activated its parent
// (rule "active-parent"). If the adopted epoch is not above that parent, nobody needs to
// be waited for on its account. Call it before adopting e. It reports whether the adopted
// epoch has become the active one.
func (c *Chain) CatchUp(e *model.Epoch, proved bool) bool {
	if !c.cur.Auto || e.Parent.Less(c.cur.ID) {
		return false
	}
	clear(c.wait)
	if e.Parent != c.cur.ID || !c.acked || !proved {
		return false
	}
	c.active, c.strayed = c.cur.ID, c.position < 0
	return true
}

// Outsiders sorts the known nodes that have no part in the adopted epoch into guests, which
// ask to join, and those that have gone. started is when this life began.
func (c *Chain) Outsiders(now, started int64) (guests, gone []int) {
	if !c.cur.Auto {
		return nil, nil
	}
	w := c.WaitClosure()
	c.departed = c.departed[:0]
	for k := range c.peers.Len() {
		_, forced := c.cur.Forced[k]
		switch {
		case c.peers.HeardOf(k).Inc == 0 || forced || w.Has(k) || c.wait.Has(k) || c.cur.Former.Has(k):
		case c.position >= 0 && (c.peers.Fresh(now, k) || c.peers.RefusedLately(now, k)):
			guests = append(guests, k)
		default:
			gone = append(gone, k)
			if now-max(c.peers.MergedAt(k), started) > floorTerms*int64(c.cfg.Term) {
				c.departed.Add(k)
			}
		}
	}
	return guests, gone
}

// LongGone reports whether the state file may leave k out.
func (c *Chain) LongGone(k int) bool { return c.cur.Auto && c.departed.Has(k) && !c.wait.Has(k) }
