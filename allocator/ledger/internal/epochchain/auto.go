package epochchain

// With automatic membership, epochs follow each other quickly, removed nodes stop immediately, and
// node names are never reused. This file keeps removed nodes out of wait sets, rows and the state
// file.

// floorTerms is how long, in loan terms, the state file keeps the incarnation number of a
// non-member after its last row.
const floorTerms = 20

// SeenActive records that some node has activated the adopted epoch.
func (c *Chain) SeenActive() { c.seenActive = c.cur.ID }

// Outsiders returns the known nodes that are neither members of the adopted config epoch nor needed
// to activate it. guests are those that are asking to join, and gone are the rest. started is when
// this incarnation began.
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

// LongGone reports whether k left so long ago that the state file may omit it.
func (c *Chain) LongGone(k int) bool { return c.cur.Auto && c.departed.Has(k) && !c.wait.Has(k) }
