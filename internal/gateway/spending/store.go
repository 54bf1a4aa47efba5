package spending

import (
	"cmp"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// Size limits of one process's monthly totals. They are needed because clients choose the tenant
// names, and the names of models that have no price entry. Past a limit, calls are counted under
// the name [Other], so the sums stay exact.
const (
	maxLines          = 20_000
	maxUnlistedModels = 32 // models without a price entry, per team
)

// Config configures a [Store].
type Config struct {
	Node string
	Dir  string // directory of the store's files; empty disables persistence
	// Tenants limits the tenants that get their own lines on a bill. Teams from a key file are
	// exempt from the limit.
	Tenants int
	// DisplayName returns the name to show on a bill for a tenant that is not a team. The real name
	// may be a secret.
	DisplayName func(tenant string) string
	Random      func() uint64
}

// Store holds one node's copy of the monthly bills: its own totals, and those replicated from other
// nodes.
type Store struct {
	*parts.Store
	cfg  Config
	team teamCache
}

// monthTotals holds the calls that this process has counted in one month.
type monthTotals struct {
	lines    lineSet
	order    []*Line
	unlisted map[string]int // number of models without a price entry, by team; every team has an entry
}

// New returns an empty store.
func New(cfg Config) *Store {
	return &Store{cfg: cfg, Store: parts.NewStore(parts.Config{
		Node: cfg.Node, Dir: cfg.Dir, Format: partFormat, Random: cfg.Random,
		New:   func() parts.Content { return &monthTotals{lines: lineSet{}, unlisted: map[string]int{}} },
		Valid: func(body []byte) bool { return decodeLines(body, func(*Line) {}) },
	})}
}

// Call describes a completed call to a language model.
type Call struct {
	// Team is the caller's name in the key file. If it is empty, Tenant identifies the caller.
	Team, Tenant string
	Model        string         // used only if Price is nil or is the default price
	Price        *pricing.Price // nil if no prices are configured
	Tier         pricing.Tier
	Tokens       pricing.Tokens
	Estimated    bool
}

// Add records a call, and returns the microdollars to charge for it. The result is the amount by
// which the total of the call's bill line, rounded down to whole microdollars, has grown. This way
// the fractions of many tiny calls add up instead of being rounded each time.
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
	// Cloned, because the names may be substrings of a large request.
	l = &Line{Key: Key{strings.Clone(k.Team), strings.Clone(k.Model)}}
	n := d.unlisted[l.Team]
	if !listed {
		n++
	}
	d.lines[l.Key], d.order, d.unlisted[l.Team] = l, append(d.order, l), n
	return l
}
