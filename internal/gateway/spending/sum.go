package spending

import (
	"sync"
	"time"

	"github.com/subak-io/subak/internal/durable/parts"
)

// Bill is the sum of the parts that a node has of one month.
type Bill struct {
	Lines []*Line // by team, and then by model
	Parts []parts.Head
	// Damaged counts the files that could not be read. Full says that some parts found no room.
	Damaged int
	Full    bool
}

// Total adds up parts. Its zero value is empty.
type Total struct{ lines lineSet }

// AddPart adds the body of a valid part.
func (t *Total) AddPart(body []byte) {
	if t.lines == nil {
		t.lines = lineSet{}
	}
	decodeLines(body, t.lines.add)
}

// Lines returns the lines by team, and then by model.
func (t *Total) Lines() []*Line { return t.lines.sorted() }

// Sum adds up the sealed versions of a month.
func (b *Store) Sum(month string) (*Bill, error) {
	var total Total
	read, err := b.Read(b.Heads(month), total.AddPart)
	damaged, full := b.Lacks(month)
	return &Bill{Lines: total.Lines(), Parts: read, Damaged: damaged, Full: full}, err
}

// sum visits the lines of some parts, and returns the versions that it has read.
func (b *Store) sum(heads []parts.Head, add func(*Line)) ([]parts.Head, error) {
	return b.Read(heads, func(body []byte) { decodeLines(body, add) })
}

// teamCacheTTL is how long one sum answers the teams, which may ask as often as they like.
const teamCacheTTL = 5 * time.Second

// teamCache is the sum of all parts of a month but this process's open one.
type teamCache struct {
	mu            sync.Mutex
	month         string
	open, changes uint64
	at            time.Time
	// Closed parts do not change, so each is added to done once. The others are added up anew.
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

// refresh leaves out what it cannot read. Sum tells the operator of that.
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

// Team returns the present month and a team's lines in it, by model. It asks no other node, so
// their calls show after about 10 s, and in a cluster of more than five nodes after a minute or two.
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
