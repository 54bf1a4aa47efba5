package history

import (
	"fmt"
	"slices"
	"time"
)

// The kinds of loss, as "subak loss list" names them.
const (
	countsKind    = "key-counts"
	overridesKind = "overrides"
	secretsKind   = "secrets"
	billKind      = "bill"
	usageKind     = "usage"
)

// The notes of the events that copy the disks, and that put back one of the copies, counted from 1.
const (
	BackedUp    = "the disks are backed up"
	OldDiskNote = "(backup %d)"
)

// detectLag is the time within which nodes report a loss: the 10 s after which a holder counts as
// absent, and a margin.
const detectLag = 15 * time.Second

// reported reports whether a node has raised the alarm for a loss of the given kind that covers the
// time at which a fact was written. Without its hash secret, no count or override can be found.
func (c *checker) reported(kind string, made Span) bool {
	return c.faults.saw(LossAlarm, made.Sent, made.Sent.AddDate(1, 0, 0)) && slices.ContainsFunc(c.Losses, func(l Loss) bool {
		return (l.Kind == kind || l.Kind == secretsKind) && l.Covers.overlaps(made)
	})
}

// checkAlarms checks that no loss stays open if a copy of everything has survived, and that a wrong
// clock raises an alarm.
func (c *checker) checkAlarms() {
	for _, e := range c.Events {
		if e.Kind == NoClockAlarm {
			c.fail(Violation{Rule: "a wrong clock is reported", At: e.At}, "the clock of %s is %v ahead, but %s", Name(SkewedMachine), c.Skew, e.Kind)
		}
	}
	for _, l := range c.Losses {
		if l.Lasting && !c.explainsLoss(l) {
			v := Violation{Rule: fmt.Sprintf("no false alarm (%s)", l.Kind), At: l.Seen}
			c.fail(v, "a copy of everything has survived, but %s keeps the loss %s open: %.200s", Name(l.Node), l.ID, l.Cause)
		}
	}
}

// Explains reports whether the faults may have destroyed the last copy of state of the loss's kind.
func (h *History) Explains(l Loss) bool {
	return (&checker{History: h, faults: newFaults(h)}).explainsLoss(l)
}

// explainsLoss looks for an episode that may have destroyed state of the loss's kind. The loss must
// have appeared after that episode and before the next, or be dated to it. Restoring a snapshot may
// also report what an earlier episode has destroyed, and so may an old disk after a new bootstrap.
func (c *checker) explainsLoss(l Loss) bool {
	appeared := l.Seen
	if i := slices.IndexFunc(c.Losses, func(other Loss) bool { return other.ID == l.ID }); i >= 0 {
		appeared = c.Losses[i].Seen
	}
	for i, e := range c.faults.episodes {
		if e.begin.After(l.Seen) {
			continue
		}
		if d := e.until(l.Seen); !c.mayHaveLost(d, l.Kind) && (l.Kind != billKind || !c.lostFirstBill(d, e.begin)) {
			continue
		}
		next := c.faults.episodes[i+1:]
		appearedBeforeNext := !appeared.Before(e.begin) && (len(next) == 0 || appeared.Before(next[0].begin))
		datedToEpisode := Span{e.begin, e.end.Add(detectLag)}.overlaps(Span{l.Covers.Done, l.Covers.Done})
		reportedByRestore := slices.ContainsFunc(c.Restores, func(r Restore) bool { return r.Restored.overlaps(Span{e.begin, appeared}) })
		reportedByOldDisk := e.until(l.Seen).refounded && c.oldDiskReports(e, appeared)
		if appearedBeforeNext || datedToEpisode || reportedByRestore || reportedByOldDisk {
			return true
		}
	}
	return false
}

// oldDiskReports reports whether a loss appeared in a later episode than e, in which a disk was put back
// that had been copied before e. Such a disk lists the copies that e has destroyed.
func (c *checker) oldDiskReports(e *episode, appeared time.Time) bool {
	since, backups := e.end, 0
	for _, later := range c.faults.episodes {
		if later.begin.After(since) && !later.begin.After(appeared) {
			since = later.begin
		}
	}
	for _, x := range c.Events {
		var backup int
		if x.Note == BackedUp && !x.At.After(e.begin) {
			backups++
		} else if _, err := fmt.Sscanf(x.Note, OldDiskNote, &backup); err == nil && backup <= backups && !x.At.Before(since) && x.At.Before(appeared) {
			return true
		}
	}
	return false
}

// mayHaveLost reports whether an episode may have destroyed every copy of some state of a kind that
// had been stored or replicated. What only a crashed node had in its memory does not count.
func (c *checker) mayHaveLost(d *damage, kind string) bool {
	switch gone := d.crashed | d.destroyed; {
	case d.refounded, kind == countsKind && c.mayHaveRegrouped(d):
		return true
	case gone == 0:
		return false
	case gone&(d.separated|d.full) != 0: // the node may have held state that it could not copy or save
		return d.destroyed|d.full != 0 || d.touched.Len() > 1 || d.members.Len() == 1
	case kind == countsKind, kind == billKind, kind == usageKind:
		return d.touched.Len() >= min(2, d.members.Len())
	}
	// All other kinds are saved at once, at every node that can be reached.
	return d.destroyed|d.full != 0 && d.touched == d.members
}

// lostFirstBill reports whether a node was destroyed so soon after it had served one of the cluster's first
// calls that it may have held the only copy of the bill.
func (c *checker) lostFirstBill(d *damage, begin time.Time) bool {
	served := false
	for _, r := range c.Requests {
		isBilled := r.Limit == Dollars || r.Limit == Batch
		if !isBilled || r.Outcome == Refused || r.Sent.After(d.at) {
			continue
		}
		if r.Done.Add(billLag).Before(begin) {
			return false
		}
		served = served || d.destroyed.Has(r.Node)
	}
	return served
}

// mayHaveRegrouped reports whether some nodes may have continued without a majority. Strict limits
// may then have been exceeded, which the nodes report as a loss of counts.
func (c *checker) mayHaveRegrouped(d *damage) bool {
	if d.touched == 0 || c.Mode == Refuse {
		return false
	}
	// One partition shrinks an automatic roster, and a second one may divide the rest.
	divided := c.Auto && d.cut && d.separations > 1 && d.separated == d.members
	minorityMayRegroup := c.Mode == Regroup && d.separated != 0
	halfWereAway := 2*d.mostAway >= d.members.Len() && !d.scaled
	return minorityMayRegroup || halfWereAway || divided
}
