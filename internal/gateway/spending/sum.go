package spending

import (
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
type Total struct{ lines lineSet }

// AddPart adds one process's serialized monthly totals, which must already have been validated.
func (t *Total) AddPart(body []byte) {
	if t.lines == nil {
		t.lines = lineSet{}
	}
	decodeLines(body, t.lines.add)
}

// Lines returns the lines, sorted by team and then by model.
func (t *Total) Lines() []*Line { return t.lines.sorted() }

// Sum returns the bill of a month. It adds up the most recently serialized totals of each process.
func (b *Store) Sum(month string) (*Bill, error) {
	var total Total
	read, err := b.Read(b.Heads(month), total.AddPart)
	damaged, full := b.Lacks(month)
	return &Bill{Lines: total.Lines(), Parts: read, Damaged: damaged, Full: full}, err
}

// sum calls add for each bill line in the given parts (per-process totals), and returns the
// versions of the parts that it read.
func (b *Store) sum(heads []parts.Head, add func(*Line)) ([]parts.Head, error) {
	return b.Read(heads, func(body []byte) { decodeLines(body, add) })
}

// teamCacheTTL is how long a cached sum is reused, because teams can request their spending at any
// rate.
const teamCacheTTL = 5 * time.Second

// teamCache caches each team's totals for a month, summed over all processes. It excludes the
// totals that this process is still updating.
type teamCache struct {
	mu            sync.Mutex
	month         string
	open, changes uint64
	at            time.Time
	// The totals of a closed part (one process's finished record) never change, so they are added
	// to closedTotals only once. Open parts are summed again on every refresh.
	added                    map[uint64]bool
	closedTotals, openTotals linesByTeam
}

type linesByTeam map[string]lineSet

func (t linesByTeam) add(l *Line) {
	if t[l.Team] == nil {
		t[l.Team] = lineSet{}
	}
	t[l.Team].add(l)
}

// refresh recomputes the cache, and skips any process's totals that cannot be read. [Store.Sum]
// reports such errors to the operator.
func (c *teamCache) refresh(b *Store, month string) {
	if c.openTotals = (linesByTeam{}); c.month != month {
		c.month, c.added, c.closedTotals = month, map[uint64]bool{}, linesByTeam{}
	}
	for _, h := range b.Heads(month) {
		switch {
		case h.ID == c.open || c.added[h.ID]:
		case h.Closed:
			read, _ := b.sum([]parts.Head{h}, c.closedTotals.add)
			c.added[h.ID] = len(read) > 0
		default:
			_, _ = b.sum([]parts.Head{h}, c.openTotals.add)
		}
	}
}

// Team returns the current month and a team's bill lines for that month, sorted by model. It uses
// only local data, so calls at other nodes appear after replication: in about 10 s, or in a minute
// or two if the cluster has more than five nodes.
func (b *Store) Team(now time.Time, team string) (month string, lines []*Line) {
	own := lineSet{}
	month, open := b.View(now, func(c parts.Content) {
		for _, l := range c.(*monthTotals).order {
			if l.Team == team {
				own.add(l)
			}
		}
	})
	c := &b.team
	c.mu.Lock()
	defer c.mu.Unlock()
	if changes := b.Changes(); c.month != month || c.open != open || c.changes != changes && now.Sub(c.at).Abs() >= teamCacheTTL {
		c.open, c.changes, c.at = open, changes, now
		c.refresh(b, month)
	}
	for _, others := range []lineSet{c.closedTotals[team], c.openTotals[team]} {
		for _, l := range others {
			own.add(l)
		}
	}
	return month, own.sorted()
}
