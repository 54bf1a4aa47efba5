package spending

import (
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/durable/parts"
)

// The usage of a batch or a background response becomes known later, and at any node. Only its own
// process may change a part, so the two nodes each record a fact under the job's ID: one that the
// job is pending, with an estimate, and the other that it is settled. A bill includes the estimates
// of the jobs that no part lists as settled. This needs no message, and works in any order.
//
// After a pause, a partition or a restore, several processes may settle the same job. A part therefore
// also says what each of its latest jobs has added to its lines, and a bill subtracts all such shares
// of a job but one. The one that stays is the first of these:
//
//  1. that of last month's bill, which may have been sent
//  2. one that its part does not itemize
//  3. the one in the part with the lowest rank, which is a random number
//
// A running process also deletes its own duplicates, long before it stops itemizing them.

// Limits for each process and month. Beyond the first two, an estimate stays on the bill.
const (
	maxPending  = 20_000
	maxSettled  = 500_000
	maxJobLines = 32
	maxItemized = 4096
)

// Job is work whose usage becomes known after the call that starts it.
type Job struct {
	ID uint64 // the same at all nodes
	// Pending is set if the job's calls are only an estimate.
	Pending bool
	// Exclusive is set if only this request can settle the job, whose ID then need not be unique.
	Exclusive bool
	entries   []entry
}

// Add adds a call. All calls of a job must be from the same caller.
func (j *Job) Add(c *Call) {
	for part := c; part != nil && !c.Empty(); part = part.delegate {
		e := c.entryOf(part)
		sameModel := func(have entry) bool { return have.Model == e.Model }
		if len(j.entries) >= maxJobLines && !slices.ContainsFunc(j.entries, sameModel) {
			e.Model = Other
		}
		if at := slices.IndexFunc(j.entries, sameModel); at >= 0 {
			j.entries[at].Add(&e.Line)
		} else {
			j.entries = append(j.entries, e)
		}
	}
}

// Cost returns the price of the job's calls.
func (j *Job) Cost() (sum money.Sum) {
	for i := range j.entries {
		sum = sum.Plus(j.entries[i].Cost())
	}
	return sum
}

// Record puts a job on the bill. A job that is not pending replaces the estimate that any node has
// recorded for its ID in this month or the last. It counts once, however many nodes record it.
func (b *Store) Record(now time.Time, j *Job) {
	b.Update(now, func(c parts.Content) {
		own := c.(*monthTotals)
		if j.Pending {
			b.recordPending(own, j)
		} else if j.Exclusive || !own.settled[j.ID] {
			b.recordSettled(now, own, j)
		}
	})
}

func (b *Store) recordPending(own *monthTotals, j *Job) {
	own.dropPending(j.ID)
	for _, e := range j.entries {
		l := b.lineFor(own, &e)
		e.Key = l.Key
		e.Pending = e.Calls
		e.Estimated = e.Calls
		e.EstimatedCost = e.Cost()
		if own.hasRoomForPending(l.Team) {
			l = &Line{Key: l.Key}
			own.pending[j.ID] = append(own.pending[j.ID], l)
			own.pendingLines++
			own.pendingByTeam[l.Team]++
		}
		l.Add(&e.Line)
	}
}

func (b *Store) recordSettled(now time.Time, own *monthTotals, j *Job) {
	var added []*Line
	for _, e := range j.entries {
		l := b.lineFor(own, &e)
		b.recent.add(now, &e.Line)
		l.Add(&e.Line)
		e.Key = l.Key
		added = append(added, &e.Line)
	}
	if wasOwn := own.dropPending(j.ID); wasOwn && j.Exclusive || len(own.settled) >= maxSettled {
		return
	}
	own.settled[j.ID] = true
	if j.Exclusive {
		return
	}
	var w writer
	w.fullLines(added)
	own.shares[j.ID], own.itemized = share{rank: own.rank, lines: w.out}, append(own.itemized, j.ID)
	if len(own.itemized) > maxItemized {
		delete(own.shares, own.itemized[0])
		own.itemized = own.itemized[1:]
	}
}

// hasRoomForPending lets a team have no more pending lines than are still free, so that one which
// never fetches its results cannot make the others pay both estimate and usage.
func (d *monthTotals) hasRoomForPending(team string) bool {
	return d.pendingByTeam[team] < maxPending-d.pendingLines
}

func (d *monthTotals) dropPending(id uint64) (found bool) {
	lines, found := d.pending[id]
	d.pendingLines -= len(lines)
	for _, l := range lines {
		d.pendingByTeam[l.Team]--
	}
	delete(d.pending, id)
	return found
}

// dropDuplicate takes a settled job off this process's part.
func (d *monthTotals) dropDuplicate(id uint64) {
	if s, ok := d.shares[id]; ok {
		for _, l := range s.decode() {
			d.lines[l.Key].subtract(l)
		}
		delete(d.shares, id)
		delete(d.settled, id)
	}
}

// DropSettled deletes this process's estimates and duplicates of the jobs that other processes have
// settled. That frees their memory. It may read the disk.
func (b *Store) DropSettled(now time.Time) {
	var pending, settled []uint64
	var rank uint64
	month, open := b.View(now, func(c parts.Content) {
		own := c.(*monthTotals)
		pending = slices.Collect(maps.Keys(own.pending))
		settled = slices.Collect(maps.Keys(own.shares))
		rank = own.rank
	})
	if len(pending)+len(settled) == 0 {
		return
	}
	c := &b.others
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(b, now, month, open, 0)
	pending = slices.DeleteFunc(pending, func(id uint64) bool { return !c.settled(id) })
	settled = slices.DeleteFunc(settled, func(id uint64) bool { return !c.keeps(id, rank) })
	if len(pending)+len(settled) == 0 {
		return
	}
	b.Update(now, func(c parts.Content) {
		own := c.(*monthTotals)
		for _, id := range pending {
			own.dropPending(id)
		}
		for _, id := range settled {
			own.dropDuplicate(id)
		}
	})
}

// jobs holds the estimates of pending jobs, the IDs of settled ones, and the shares of some of those.
type jobs struct {
	pending map[uint64][]*Line
	settled map[uint64]bool
	shares  map[uint64]share
}

func newJobs() jobs { return jobs{map[uint64][]*Line{}, map[uint64]bool{}, map[uint64]share{}} }

// share is what a settled job has added to the lines of one part.
type share struct {
	rank  uint64 // of the part
	lines []byte // encoded, since few are ever read
}

// decode returns no lines if they are malformed.
func (s share) decode() []*Line {
	r := reader{rest: s.lines}
	lines := r.fullLines(maxJobLines + 1)
	if !r.failed {
		return lines
	}
	return nil
}
