package spending

import (
	"cmp"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/base/volume"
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
	// Volume gives the writes to Dir a deadline.
	Volume *volume.Volume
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
	cfg    Config
	others totalCache
	recent recentNotes
}

// monthTotals holds the calls that this process has counted in one month.
type monthTotals struct {
	lines    lineSet
	order    []*Line
	unlisted map[string]int // number of models without a price entry, by team; every team has an entry
	jobs
	rank          uint64   // see jobs.go
	itemized      []uint64 // the jobs that were given shares, oldest first
	pendingLines  int
	pendingByTeam map[string]int // adds up to pendingLines
}

// New returns an empty store.
func New(cfg Config) *Store {
	return &Store{cfg: cfg, recent: recentNotes{last: map[recentNote]time.Time{}}, Store: parts.NewStore(parts.Config{
		Node: cfg.Node, Dir: cfg.Dir, Volume: cfg.Volume, Format: partFormat, Random: cfg.Random,
		New: func() parts.Content {
			return &monthTotals{lines: lineSet{}, unlisted: map[string]int{}, jobs: newJobs(), rank: cfg.Random(), pendingByTeam: map[string]int{}}
		},
		Valid: isValid,
	})}
}

// Add records a call, and returns the microdollars to charge for it. The result is the amount by
// which the total of the call's bill line, rounded down to whole microdollars, has grown. This way
// the fractions of many tiny calls add up instead of being rounded each time.
func (b *Store) Add(now time.Time, c *Call) (micro int64) {
	for part := c; part != nil && !c.Empty(); part = part.delegate {
		e := c.entryOf(part)
		b.recent.add(now, &e.Line)
		b.Update(now, func(own parts.Content) {
			l := b.lineFor(own.(*monthTotals), &e)
			micro = money.Add(micro, money.Sum{Pico: l.Cost().Pico}.Plus(e.Cost()).Micro)
			l.Add(&e.Line)
		})
	}
	return micro
}

// DisplayName returns a tenant's name on the bill. Unlike the real name, it may be stored.
func (b *Store) DisplayName(tenant string) string {
	if tenant == "" {
		return ""
	}
	return b.cfg.DisplayName(tenant)
}

// lineFor returns the line to which an entry belongs.
func (b *Store) lineFor(own *monthTotals, e *entry) *Line {
	team, isTenant := cmp.Or(e.Team, None), e.Team == ""
	if isTenant && e.displayed {
		team = cmp.Or(e.tenant, None)
	} else if isTenant {
		team = cmp.Or(b.DisplayName(e.tenant), None)
	}
	_, known := own.unlisted[team]
	overTenantLimit := !known && isTenant && len(own.unlisted) >= b.cfg.Tenants // teams from a key file are exempt
	if len(team) > pricing.MaxNameBytes || overTenantLimit {
		team = Other
	}
	return own.lineOf(Key{team, e.Model}, e.listed)
}

func (d *monthTotals) lineOf(k Key, listed bool) *Line {
	if d.lines[k] == nil && !d.hasRoomFor(k, listed) {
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
	d.lines[l.Key] = l
	d.order = append(d.order, l)
	d.unlisted[l.Team] = n
	return l
}

// hasRoomFor reports whether k's model may get a new line. Clients choose the names of models, so
// those without a price entry (not listed) have a limit for each team.
func (d *monthTotals) hasRoomFor(k Key, listed bool) bool {
	if len(d.lines) >= maxLines || len(k.Model) > pricing.MaxNameBytes {
		return false
	}
	return listed || d.unlisted[k.Team] < maxUnlistedModels
}
