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

// Limits for each process and month. Beyond the first two, an estimate stays on the bill.
const (
	maxPending  = 20_000
	maxSettled  = 500_000
	maxJobLines = 32
)

// Job is work whose usage becomes known after the call that starts it.
type Job struct {
	ID uint64 // the same at all nodes
	// Pending is set if the job's calls are only an estimate.
	Pending bool
	entries []entry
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
// recorded for its ID in this month or the last. It must be recorded only once in the cluster.
func (b *Store) Record(now time.Time, j *Job) {
	b.Update(now, func(c parts.Content) {
		own := c.(*monthTotals)
		wasOwn := own.dropPending(j.ID)
		if !j.Pending && !wasOwn && len(own.settled) < maxSettled {
			own.settled[j.ID] = true
		}
		for _, e := range j.entries {
			l := b.lineFor(own, &e)
			if j.Pending {
				e.Key, e.Pending, e.Estimated, e.EstimatedCost = l.Key, e.Calls, e.Calls, e.Cost()
			} else {
				b.recent.add(now, &e.Line)
			}
			if j.Pending && own.hasRoomForPending(l.Team) {
				l = &Line{Key: l.Key}
				own.pending[j.ID] = append(own.pending[j.ID], l)
				own.pendingLines++
				own.pendingByTeam[l.Team]++
			}
			l.Add(&e.Line)
		}
	})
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

// DropSettled deletes this process's estimates for the jobs that other processes have settled. That
// frees their memory, and corrects the total at nodes of v0.3.0, which know no jobs. It may read
// the disk.
func (b *Store) DropSettled(now time.Time) {
	var ids []uint64
	month, open := b.View(now, func(c parts.Content) { ids = slices.Collect(maps.Keys(c.(*monthTotals).pending)) })
	if len(ids) == 0 {
		return
	}
	c := &b.others
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(b, now, month, open, 0)
	if ids = slices.DeleteFunc(ids, func(id uint64) bool { return !c.settled(id) }); len(ids) > 0 {
		b.Update(now, func(c parts.Content) {
			for _, id := range ids {
				c.(*monthTotals).dropPending(id)
			}
		})
	}
}

// jobs holds the estimates of pending jobs, and the IDs of settled ones.
type jobs struct {
	pending map[uint64][]*Line
	settled map[uint64]bool
}

func newJobs() jobs { return jobs{map[uint64][]*Line{}, map[uint64]bool{}} }
