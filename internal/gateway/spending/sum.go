package spending

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/durable/parts"
)

// Bill is the sum of all per-process totals (parts) that a node holds for one month.
type Bill struct {
	Lines []*Line // sorted by team, and then by model
	Parts []parts.Head
	// Damaged counts the files that could not be read. Full is set if the totals of some processes
	// were dropped for lack of space.
	Damaged int
	Full    bool
}

// Total adds up the serialized monthly totals of several processes (parts). The zero value is ready
// to use.
type Total struct {
	teams map[string]lineSet
	jobs
}

// AddPart adds one process's serialized monthly totals, which must already have been validated.
func (t *Total) AddPart(body []byte) {
	if t.teams == nil {
		t.teams, t.jobs = map[string]lineSet{}, newJobs()
	}
	found := decodePart(body, t.add)
	maps.Copy(t.pending, found.pending)
	for id := range found.settled {
		t.addSettled(id, &found)
	}
}

// addSettled keeps one share of a job that several parts have settled, by the rules in jobs.go.
func (t *Total) addSettled(id uint64, from *jobs) {
	added, itemized := from.shares[id]
	if have, ok := t.shares[id]; ok && (!itemized || added.rank < have.rank) {
		t.dropShare(id)
	} else if t.settled[id] {
		t.subtract(added)
		return
	}
	t.settled[id] = true
	if itemized {
		t.shares[id] = share{added.rank, slices.Clone(added.lines)}
	}
}

func (t *Total) dropShare(id uint64) {
	t.subtract(t.shares[id])
	delete(t.shares, id)
}

func (t *Total) subtract(s share) {
	for _, l := range s.decode() {
		t.teams[l.Team][l.Key].subtract(l)
	}
}

// dropShares subtracts the jobs that are counted elsewhere.
func (t *Total) dropShares(elsewhere map[uint64]bool) {
	for id := range t.shares {
		if elsewhere[id] {
			t.dropShare(id)
		}
	}
}

func monthAfter(month string, months int) string {
	const layout = "2006-01"
	first, _ := time.Parse(layout, month)
	return first.AddDate(0, months, 0).Format(layout)
}

func (t *Total) add(l *Line) {
	if t.teams[l.Team] == nil {
		t.teams[l.Team] = lineSet{}
	}
	t.teams[l.Team].add(l)
}

// Lines returns the lines of a month's total, sorted by team and then by model. It omits the
// estimates of jobs that were settled in that month or the next, and the jobs of the month before.
func (b *Store) Lines(month string, t *Total) ([]*Line, error) {
	var before, next Total
	var beforeErr, nextErr error
	if len(t.shares) > 0 {
		_, beforeErr = b.Read(b.Heads(monthAfter(month, -1)), before.AddPart)
		t.dropShares(before.settled)
	}
	if len(t.pending) > 0 {
		_, nextErr = b.Read(b.Heads(monthAfter(month, 1)), next.AddPart)
	}
	all := lineSet{}
	for _, lines := range t.teams {
		for _, l := range lines {
			all.add(l)
		}
	}
	for id, lines := range t.pending {
		if t.settled[id] || next.settled[id] {
			continue
		}
		for _, l := range lines {
			all.add(l)
		}
	}
	return all.sorted(), errors.Join(beforeErr, nextErr)
}

// Sum returns the bill of a month. It adds up the most recently serialized totals of each process.
func (b *Store) Sum(month string) (*Bill, error) {
	var total Total
	read, err := b.Read(b.Heads(month), total.AddPart)
	lines, nextErr := b.Lines(month, &total)
	damaged, full := b.Lacks(month)
	return &Bill{Lines: lines, Parts: read, Damaged: damaged, Full: full}, errors.Join(err, nextErr)
}

// teamCacheTTL is how long a cached sum is reused, because teams can request their spending at any
// rate.
const teamCacheTTL = 5 * time.Second

// totalCache caches the totals for a month, summed over all processes. It excludes the totals that
// this process is still updating.
type totalCache struct {
	mu            sync.Mutex // taken before the store's lock
	month         string
	open, changes uint64
	at            time.Time
	// The totals of a closed part (one process's finished record) never change, so they are added
	// to closedTotals only once. Open parts are summed again on every refresh.
	added                    map[uint64]bool
	closedTotals, openTotals Total
	// The jobs that were settled last month, and the versions of the parts that they were read from.
	settledBefore map[uint64]bool
	readBefore    map[uint64]uint64
}

// refresh recomputes the cache if it is outdated and at least as old as ttl. It skips any process's
// totals that cannot be read. [Store.Sum] reports such errors to the operator.
func (c *totalCache) refresh(b *Store, now time.Time, month string, open uint64, ttl time.Duration) {
	changes := b.Changes()
	sameScope := c.month == month && c.open == open // otherwise the cache covers other parts, however recent it is
	if sameScope && (c.changes == changes || now.Sub(c.at).Abs() < ttl) {
		return
	}
	c.open = open
	c.changes = changes
	c.at = now
	c.openTotals = (Total{})
	if c.month != month {
		c.month = month
		c.added = map[uint64]bool{}
		c.closedTotals = Total{}
		c.settledBefore, c.readBefore = map[uint64]bool{}, map[uint64]uint64{}
	}
	for _, h := range b.Heads(monthAfter(month, -1)) {
		if c.readBefore[h.ID] < h.Version {
			c.readBefore[h.ID] = h.Version
			_, _ = b.Read([]parts.Head{h}, func(body []byte) { maps.Copy(c.settledBefore, decodePart(body, func(*Line) {}).settled) })
		}
	}
	for _, h := range b.Heads(month) {
		switch {
		case h.ID == c.open || c.added[h.ID]:
		case h.Closed:
			read, _ := b.Read([]parts.Head{h}, c.closedTotals.AddPart)
			c.added[h.ID] = len(read) > 0
		default:
			_, _ = b.Read([]parts.Head{h}, c.openTotals.AddPart)
		}
	}
	c.closedTotals.dropUnitemized(&c.openTotals.jobs)
	c.closedTotals.dropShares(c.settledBefore)
	c.openTotals.dropShares(c.settledBefore)
	c.openTotals.dropShares(c.closedTotals.settled)
	b.View(now, func(content parts.Content) {
		if own := content.(*monthTotals); len(own.settled) > len(own.shares) {
			c.closedTotals.dropUnitemized(&own.jobs)
			c.openTotals.dropUnitemized(&own.jobs)
		}
	})
}

// dropUnitemized subtracts the jobs that another part has settled, and can no longer subtract.
func (t *Total) dropUnitemized(other *jobs) {
	for id := range t.shares {
		if _, itemized := other.shares[id]; other.settled[id] && !itemized {
			t.dropShare(id)
		}
	}
}

// keeps reports whether another part has settled a job, and will not delete it in favour of a running
// process's part with the given rank.
func (c *totalCache) keeps(id, rank uint64) bool {
	if c.settledBefore[id] || c.closedTotals.settled[id] {
		return true
	}
	s, itemized := c.openTotals.shares[id]
	mayDelete := itemized && s.rank >= rank // among open parts, the one with the lowest rank keeps the job
	return c.openTotals.settled[id] && !mayDelete
}

func (c *totalCache) settled(id uint64) bool {
	return c.closedTotals.settled[id] || c.openTotals.settled[id]
}

// Team returns the current month and a team's bill lines for that month, sorted by model. It uses
// only local data, so calls at other nodes appear after replication: in about 10 s, or in a minute
// or two if the cluster has more than five nodes.
func (b *Store) Team(now time.Time, team string) (month string, lines []*Line) {
	sum, pending := lineSet{}, map[uint64][]*Line{}
	addPending := func(j *jobs) {
		for id, lines := range j.pending {
			if lines[0].Team == team {
				pending[id] = lines
			}
		}
	}
	month, open := b.View(now, func(c parts.Content) {
		own := c.(*monthTotals)
		addPending(&own.jobs)
		for _, l := range own.order {
			if l.Team == team {
				sum.add(l)
			}
		}
	})
	c := &b.others
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(b, now, month, open, teamCacheTTL)
	for _, others := range []*Total{&c.closedTotals, &c.openTotals} {
		addPending(&others.jobs)
		for _, l := range others.teams[team] {
			sum.add(l)
		}
	}
	b.View(now, func(content parts.Content) {
		own := content.(*monthTotals)
		maps.DeleteFunc(pending, func(id uint64, _ []*Line) bool { return own.settled[id] })
		for id, s := range own.shares {
			if c.settled(id) || c.settledBefore[id] {
				for _, l := range s.decode() {
					sum[l.Key].subtract(l)
				}
			}
		}
	})
	for id, lines := range pending {
		if !c.settled(id) {
			sum.add(lines...)
		}
	}
	return month, sum.sorted()
}
