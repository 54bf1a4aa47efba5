package spending

import (
	"cmp"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// Bounds on one part. Clients choose the names of tenants, and of models that no price lists.
// Beyond a bound the name becomes [Other], and the sums stay exact.
const (
	maxLines          = 20_000
	maxUnlistedModels = 32 // models of one team
)

// Config configures a book.
type Config struct {
	Node string
	Dir  string // for its files; empty for none
	// Tenants is how many tenants have lines of their own, beside the teams that have keys.
	Tenants int
	// DisplayName returns what stands on a bill for such a tenant, whose name may be a secret.
	DisplayName func(tenant string) string
	Random      func() uint64
}

// Store is what one node knows of the bills.
type Store struct {
	*parts.Store
	cfg  Config
	team teamCache
}

// monthTotals is what this process has counted in one month.
type monthTotals struct {
	lines    lineSet
	order    []*Line
	unlisted map[string]int // by team; it has every team
}

// New returns an empty book.
func New(cfg Config) *Store {
	return &Store{cfg: cfg, Store: parts.NewStore(parts.Config{
		Node: cfg.Node, Dir: cfg.Dir, Format: partFormat, Random: cfg.Random,
		New:   func() parts.Content { return &monthTotals{lines: lineSet{}, unlisted: map[string]int{}} },
		Valid: func(body []byte) bool { return decodeLines(body, func(*Line) {}) },
	})}
}

// Call is one call that has ended.
type Call struct {
	// Team is the name from a file of keys. Without one, Tenant says who has called.
	Team, Tenant string
	Model        string         // for a price without a name
	Price        *pricing.Price // nil without prices
	Tier         pricing.Tier
	Tokens       pricing.Tokens
	Estimated    bool
}

// Add counts a call, and returns the microdollars to charge for it. They are those by which its
// line has grown, so the fractions of many tiny calls add up instead of being rounded each time.
func (b *Store) Add(now time.Time, c *Call) (micro int64) {
	add := Line{Key: Key{c.Team, cmp.Or(c.Model, None)}, Calls: 1, Tokens: c.Tokens}
	if add.Costs = c.Price.Costs(&add.Tokens, c.Tier); c.Estimated {
		add.Estimated = 1
	}
	listed := c.Price != nil && c.Price.Name != ""
	if listed {
		add.Model = c.Price.Name
	} else if c.Price == nil {
		add.Unpriced = 1
	}
	if add.Team == "" && c.Tenant != "" {
		add.Team = b.cfg.DisplayName(c.Tenant)
	}
	add.Team = cmp.Or(add.Team, None)
	isTenant := c.Team == ""
	b.Update(now, func(c parts.Content) {
		own := c.(*monthTotals)
		if _, known := own.unlisted[add.Team]; len(add.Team) > pricing.MaxNameBytes || !known && isTenant && len(own.unlisted) >= b.cfg.Tenants {
			add.Team = Other
		}
		l := own.lineOf(add.Key, listed)
		micro = pricing.Sum{Pico: l.Cost().Pico}.Plus(add.Cost()).Micro
		l.Add(&add)
	})
	return micro
}

func (d *monthTotals) lineOf(k Key, listed bool) *Line {
	if d.lines[k] == nil && (len(d.lines) >= maxLines || len(k.Model) > pricing.MaxNameBytes || !listed && d.unlisted[k.Team] >= maxUnlistedModels) {
		k.Model = Other
	}
	l := d.lines[k]
	if l != nil {
		return l
	}
	l = &Line{Key: Key{strings.Clone(k.Team), strings.Clone(k.Model)}} // they may be pieces of a request
	n := d.unlisted[l.Team]
	if !listed {
		n++
	}
	d.lines[l.Key], d.order, d.unlisted[l.Team] = l, append(d.order, l), n
	return l
}
