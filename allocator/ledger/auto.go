package ledger

import (
	"cmp"
	"slices"
)

// Where members change the roster themselves ([Epoch].Auto), epochs follow each other
// quickly, removed nodes stop at once, and names are never used again. This file keeps
// such nodes out of wait sets, rows and the state file.

// GuestsMax is how many nodes outside the roster a row acknowledges. Rows spell their
// names out, so further ones wait until these have joined.
const GuestsMax = 16

// guestBytes bounds their names together, so that the row still fits in a datagram.
const guestBytes = 448

// floorTerms is for how many terms the life of a silent outsider stays in the state file.
const floorTerms = 20

// Renew ends this life and begins the next with its memory, exactly as a crash and a
// restart from disk would. inc must be above HighestOwn.
func (l *Ledger) Renew(now int64, inc uint64) error {
	s := l.Stored()
	if err := l.Restart(now, inc); err != nil {
		return err
	}
	l.cfg.Stored = &s
	l.resume(&s, now)
	return nil
}

// SeenActive records that a node has activated the adopted epoch. All nodes that the
// epoch removes have then given up their bases, so only the roster is waited for.
func (l *Ledger) SeenActive() { l.seenActive = l.cur.ID }

// WholeRow returns the newest merged row of k that carries Heard, or nil. It must not be
// changed.
func (l *Ledger) WholeRow(k NodeID) *Row {
	if int(k) >= len(l.peers) {
		return nil
	}
	return l.peers[k].full
}

// catchUp uses the fact that the maker of e had activated its parent
// (rule "active-parent"). If the adopted epoch is not above that parent, nobody needs to
// be waited for on its account. Call it before entering e.
func (l *Ledger) catchUp(e *Epoch) {
	if !l.cur.Auto || e.Parent.Less(l.cur.ID) {
		return
	}
	clear(l.wait)
	if e.Parent == l.cur.ID && l.acked && l.proved {
		l.act, l.strayed = l.cur.ID, l.selfPos < 0
		l.activateVotes()
	}
}

// outsider reports whether k has no part in the adopted epoch, whose closure is w.
func (l *Ledger) outsider(k NodeID, w nodeSet) bool {
	_, forced := l.cur.Forced[k]
	return !forced && !w.has(k) && !l.wait.has(k) && !l.parent.has(k)
}

// dropOutsiders removes from a new row the nodes that have gone, and the guests beyond
// GuestsMax. To them it looks as if their rows were lost.
func (l *Ledger) dropOutsiders(now int64, r *Row) {
	if !l.cur.Auto {
		return
	}
	w := l.closure()
	var guests []NodeID
	l.departed = l.departed[:0]
	for k := range NodeID(len(r.Heard)) {
		switch {
		case r.Heard[k].Inc == 0 || !l.outsider(k, w):
		case l.selfPos >= 0 && (l.fresh(now, k) || l.refusedLately(now, k)):
			guests = append(guests, k)
		default:
			r.Heard[k] = Heard{}
			if now-max(l.peers[k].at, l.startedAt) > floorTerms*int64(l.cfg.Term) {
				l.departed.add(k)
			}
		}
	}
	d := l.cfg.Directory
	slices.SortFunc(guests, func(a, b NodeID) int { return cmp.Compare(d.Name(a), d.Name(b)) })
	size := 0
	for i, k := range guests {
		if size += len(d.Name(k)); i >= GuestsMax || size > guestBytes {
			r.Heard[k] = Heard{}
		}
	}
	for i := range r.Sections {
		s := &r.Sections[i]
		s.Caps = slices.DeleteFunc(s.Caps, func(c Cap) bool { return r.Heard[c.Lender].Inc == 0 })
	}
}

// refusedLately reports whether k sends rows of a life below its floor. Its clock was probably
// set back, and it restarts above the floor once a row names that.
func (l *Ledger) refusedLately(now int64, k NodeID) bool {
	return l.peers[k].refusedUntil != 0 && now < l.peers[k].refusedUntil
}

// longGone reports whether the state file may leave k out.
func (l *Ledger) longGone(k NodeID) bool { return l.cur.Auto && l.departed.has(k) && !l.wait.has(k) }
