package spending

import (
	"errors"
	"maps"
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
	maps.Copy(t.settled, found.settled)
}

func (t *Total) add(l *Line) {
	if t.teams[l.Team] == nil {
		t.teams[l.Team] = lineSet{}
	}
	t.teams[l.Team].add(l)
}

// Lines returns the lines of a month's total, sorted by team and then by model. It omits the
// estimates of jobs that were settled in that month or the next.
func (b *Store) Lines(month string, t *Total) ([]*Line, error) {
	var next Total
	var err error
	if len(t.pending) > 0 {
		const layout = "2006-01"
		first, _ := time.Parse(layout, month)
		_, err = b.Read(b.Heads(first.AddDate(0, 1, 0).Format(layout)), next.AddPart)
	}
	all := lineSet{}
	for _, lines := range t.teams {
		for _, l := range lines {
			all.add(l)
		}
	}
	for id, lines := range t.pending {
		if !t.settled[id] && !next.settled[id] {
			all.add(lines...)
		}
	}
	return all.sorted(), err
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
}

// refresh recomputes the cache if it is outdated and at least as old as ttl. It skips any process's
// totals that cannot be read. [Store.Sum] reports such errors to the operator.
func (c *totalCache) refresh(b *Store, now time.Time, month string, open uint64, ttl time.Duration) {
	changes := b.Changes()
	if c.month == month && c.open == open && (c.changes == changes || now.Sub(c.at).Abs() < ttl) {
		return
	}
	if c.open, c.changes, c.at, c.openTotals = open, changes, now, (Total{}); c.month != month {
		c.month, c.added, c.closedTotals = month, map[uint64]bool{}, Total{}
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
	b.View(now, func(c parts.Content) {
		maps.DeleteFunc(pending, func(id uint64, _ []*Line) bool { return c.(*monthTotals).settled[id] })
	})
	for id, lines := range pending {
		if !c.settled(id) {
			sum.add(lines...)
		}
	}
	return month, sum.sorted()
}
