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
type Total struct{ lines sheet }

// AddPart adds the body of a valid part.
func (t *Total) AddPart(body []byte) {
	if t.lines == nil {
		t.lines = sheet{}
	}
	decodeLines(body, t.lines.add)
}

// Lines returns the lines by team, and then by model.
func (t *Total) Lines() []*Line { return t.lines.sorted() }

// Sum adds up the sealed versions of a month.
func (b *Book) Sum(month string) (*Bill, error) {
	var total Total
	read, err := b.Read(b.Heads(month), total.AddPart)
	damaged, full := b.Lacks(month)
	return &Bill{Lines: total.Lines(), Parts: read, Damaged: damaged, Full: full}, err
}

// sum visits the lines of some parts, and returns the versions that it has read.
func (b *Book) sum(heads []parts.Head, add func(*Line)) ([]parts.Head, error) {
	return b.Read(heads, func(body []byte) { decodeLines(body, add) })
}

// teamsFor is how long one sum answers the teams, which may ask as often as they like.
const teamsFor = 5 * time.Second

// teamCache is the sum of all parts of a month but this process's open one.
type teamCache struct {
	mu            sync.Mutex
	month         string
	open, changes uint64
	at            time.Time
	// Closed parts do not change, so each is added to done once. The others are added up anew.
	added       map[uint64]bool
	done, going teams
}

type teams map[string]sheet

func (t teams) add(l *Line) {
	if t[l.Team] == nil {
		t[l.Team] = sheet{}
	}
	t[l.Team].add(l)
}

// renew leaves out what it cannot read. Sum tells the operator of that.
func (c *teamCache) renew(b *Book, month string) {
	if c.going = (teams{}); c.month != month {
		c.month, c.added, c.done = month, map[uint64]bool{}, teams{}
	}
	for _, h := range b.Heads(month) {
		switch {
		case h.ID == c.open || c.added[h.ID]:
		case h.Closed:
			read, _ := b.sum([]parts.Head{h}, c.done.add)
			c.added[h.ID] = len(read) > 0
		default:
			_, _ = b.sum([]parts.Head{h}, c.going.add)
		}
	}
}

// Team returns the present month and a team's lines in it, by model. It asks no other node, so
// their calls show after about 10 s, and in a cluster of more than five nodes after a minute or two.
func (b *Book) Team(now time.Time, team string) (month string, lines []*Line) {
	own := sheet{}
	month, open := b.View(now, func(c parts.Content) {
		for _, l := range c.(*draft).order {
			if l.Team == team {
				own.add(l)
			}
		}
	})
	c := &b.team
	c.mu.Lock()
	defer c.mu.Unlock()
	if changes := b.Changes(); c.month != month || c.open != open || c.changes != changes && now.Sub(c.at).Abs() >= teamsFor {
		c.open, c.changes, c.at = open, changes, now
		c.renew(b, month)
	}
	for _, others := range []sheet{c.done[team], c.going[team]} {
		for _, l := range others {
			own.add(l)
		}
	}
	return month, own.sorted()
}
