// Package allowance conserves amounts per day and per month over all nodes.
//
// A rate can be lent for a term, but a spent amount must be remembered when its node is
// gone. So every node keeps, for each allowance and window, a table of all nodes' claims.
// A claim is the most that one node may spend in the window, and only that node writes it.
//
//   - A node uses a higher claim only after a majority has saved exactly the same table,
//     and that table adds up to at most the allowance. Two majorities share a node, whose
//     table only gets newer, so the newest such table covers every claim in use.
//   - A node empties its purse before it lowers its claim.
//   - A node saves a mark before it spends up to it, and continues from it after a crash.
//   - A node that may have forgotten a table, or whose roster changed, counts towards a
//     majority only after it has had the table of each member.
//   - While a change of the roster is pending, the members that stay confirm claims by a
//     majority of the old roster.
//   - An amount falls when an epoch is adopted, and rises when it is in force.
//
// table.go has these rules, and policy.go decides how much to claim. Tables travel in rows
// (part.go) and in sheets (sheet.go), to new nodes and from leaving ones (handover.go), and
// between lineages (counts.go). facts.go puts what was spent into snapshots. fold.go keeps the
// tables small, correct.go lets an operator change them, and calendar.go moves them to other
// windows. One goroutine owns a Book. The package is told the time.
package allowance

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Config configures a book.
type Config struct {
	Self string
	Root uint64 // of the lineage
	// Incarnation returns the node's present incarnation.
	Incarnation func() uint64
	// Send carries a sheet to a peer's [Tracker.ReadSync], best effort.
	Send func(peer string, syncMsg []byte)
	// Stored is what Save was given last, or nil.
	Stored *Stored
	// Save returns when the state is durable. It is nil for a node without a disk.
	Save func(Stored) error
	// SetAside, if not nil, is called after Save has failed. It returns nil once a restart
	// will find no saved state, or one that is [Stored].Outdated, until the next Save.
	SetAside func() error
	// First says that this node has never run before, so it has forgotten nothing.
	First bool
}

// Roster is the members of the adopted epoch.
type Roster struct {
	Names []string // sorted
	Auto  bool     // they come and go by themselves
}

func (r Roster) hash() uint64 { return xxhash.Sum64String(strings.Join(r.Names, "\x00")) }

// Budget is a budget that has allowances.
type Budget struct {
	Name       string
	Allowances []epoch.Allowance
	Enforced   *enforce.Allowance
	Cost       int64 // of a large request
	MaxUnits   int64 // what the budget's rate admits within Lookahead
}

// Tracker is the allowances of one node.
type Tracker struct {
	cfg     Config
	budgets []Budget
	membership
	calendars

	tables map[uint64]*table // by key
	open   []*table          // the present and the next window of each allowance

	day, dayEnd time.Time // for which open was made

	unsaved bool
	disk    Disk
	retryAt int64

	initialized, pruned bool

	steps               uint64
	part                []byte
	summary             uint64 // the digest of all open tables
	nextDue, nextRotate int    // positions in open
	scratch             entry
}

// New returns a book without budgets.
func New(cfg Config) *Tracker {
	b := &Tracker{cfg: cfg, membership: membership{self: xxhash.Sum64String(cfg.Self)}, tables: map[uint64]*table{}}
	b.peers.byNode = map[uint64]*peer{}
	if cfg.Stored != nil {
		b.restore(*cfg.Stored)
	}
	return b
}

// Configure sets the budgets and the roster. The next Step puts them in force.
func (b *Tracker) Configure(budgets []Budget, roster Roster) {
	b.budgets, b.day, b.auto = budgets, time.Time{}, roster.Auto
	b.open, b.part = nil, nil
	// A change may wait long for a node that has crashed, and claims must rise meanwhile.
	stays := b.peers.members[b.self] && slices.Contains(roster.Names, b.cfg.Self)
	if stays && b.sinceUnder == b.roster && roster.hash() != b.roster {
		b.adopted, b.peers.staying = &roster, setOf(roster.Names)
		b.clearVotes()
		return
	}
	b.enter(roster)
	if b.cfg.First && b.sinceUnder == 0 {
		b.sinceUnder = b.roster
	}
}

// enter makes the roster's nodes the members.
func (b *Tracker) enter(roster Roster) {
	b.roster, b.adopted = roster.hash(), nil
	b.peers.members = setOf(roster.Names)
	b.peers.staying = b.peers.members
	b.clearVotes()
}

func (b *Tracker) clearVotes() {
	for _, t := range b.tables {
		clear(t.votes)
		clear(t.matched)
		t.shared, t.left = false, false
	}
}

// Step does one round: it confirms, raises and lowers claims, saves them, fills the purses,
// prepares the row's part and sends sheets. active says that the epoch is in force. Step
// reports whether peers are waiting for the part.
func (b *Tracker) Step(now int64, wall time.Time, active bool) (urgent bool) {
	if b.adopted != nil && active {
		b.enter(*b.adopted)
	}
	if b.followCalendar(active) {
		b.day, b.unsaved = time.Time{}, true
	}
	if len(b.budgets) == 0 {
		b.initialized = b.initialized || b.peers.members[b.self]
		clear(b.peers.byNode)
		return false
	}
	b.steps++
	b.followPeers(now)
	b.followRoster(wall, active)
	b.openWindows(wall)
	for i, t := range b.open {
		if i%2 == 1 {
			t.anticipate(b.open[i-1], wall)
		}
		b.followAmount(t, active)
		b.confirm(t)
		b.fold(t, now, wall)
		b.writeOrigin(t, now, wall)
		b.plan(t, now, wall)
		b.noteHandover(t)
		b.noteShared(t, wall)
	}
	b.pruneEndedOnce()
	b.part = b.part[:0]
	if b.saveIfDue(now) {
		for _, t := range b.open {
			t.fund()
		}
		b.noteInitialized()
		var full bool
		urgent, full = b.writePart()
		b.sendSyncs(now, full)
	}
	b.install(now, wall)
	return urgent
}

// followRoster distrusts all tables after a change of the roster, because a majority of
// the new one need not overlap a majority of the old one.
func (b *Tracker) followRoster(wall time.Time, active bool) {
	if b.sinceUnder == b.roster {
		return
	}
	b.since = wall
	for _, t := range b.tables {
		b.unsaved = b.unsaved || t.Complete
		t.Complete = false
	}
	if active {
		b.sinceUnder, b.unsaved = b.roster, true
	}
}

func (b *Tracker) openWindows(wall time.Time) {
	if !b.day.IsZero() && !wall.Before(b.day) && wall.Before(b.dayEnd) {
		return
	}
	b.pruneEnded()
	b.day, b.dayEnd = b.calendar.Window(calendar.Day, wall)
	b.open = b.open[:0]
	for _, t := range b.tables {
		t.budget = nil
	}
	for i := range b.budgets {
		for _, a := range b.budgets[i].Allowances {
			present := b.openTable(&b.budgets[i], a, wall)
			b.open = append(b.open, present, b.openTable(&b.budgets[i], a, present.end()))
		}
	}
	b.migrateWindows(wall)
}

// openTable opens the window that holds a time.
func (b *Tracker) openTable(budget *Budget, a epoch.Allowance, at time.Time) *table {
	start, end := b.calendar.Window(a.Per, at)
	former, _ := b.calendar.Window(a.Per, start.Add(-1))
	s := StoredTable{Budget: budget.Name, Per: a.Per, Start: start}
	t := b.tables[s.key()]
	if t == nil {
		s.Complete = b.since.Before(former) // it was not open before since
		t = newTable(s)
		b.tables[t.id] = t
	}
	if before := b.tables[(&StoredTable{Budget: s.Budget, Per: s.Per, Start: former}).key()]; t.Amount == 0 && before != nil {
		t.Amount = before.Amount // a change may be under way for longer than a window
	}
	t.setEnd(end)
	t.budget, t.adoptedAmount = budget, a.Amount
	return t
}

// followAmount keeps the smaller amount until the epoch is in force, because a change may
// be abandoned, and what is spent stays spent (rule "amount-rises-last").
func (b *Tracker) followAmount(t *table, active bool) {
	if t.adoptedAmount < t.Amount {
		t.lower(0) // the claim was confirmed against the higher amount
		t.Amount, t.withdraw, b.unsaved = t.adoptedAmount, true, true
	}
	//mutant:amount-rises-last set true at 2
	if t.adoptedAmount > t.Amount && active {
		t.Amount, b.unsaved = t.adoptedAmount, true
	}
}

// pruneEnded drops the windows that ended before the last day on which a majority agreed
// with this node. So a clock that jumps ahead erases nothing.
func (b *Tracker) pruneEnded() {
	if slices.ContainsFunc(b.open, func(t *table) bool { return t.synced }) {
		maps.DeleteFunc(b.tables, func(_ uint64, t *table) bool { return t.end().Before(b.day) })
	}
}

// pruneEndedOnce is for lives that never see a midnight, and would pass on every window
// for ever. It takes a peer's word for the date, because a node alone agrees with any clock.
func (b *Tracker) pruneEndedOnce() {
	if !b.pruned && slices.ContainsFunc(b.open, func(t *table) bool { return t.agreed.majority && t.agreed.others > 0 }) {
		b.pruned = true
		b.pruneEnded()
	}
}

// install tells the limiters when the windows end on the lease clock.
func (b *Tracker) install(now int64, wall time.Time) {
	open := b.open
	for _, budget := range b.budgets {
		windows := make([]enforce.Window, len(budget.Allowances))
		for i := range windows {
			for n, t := range open[:2] {
				windows[i][n].Purse, windows[i][n].Until = &t.purse, now+int64(t.end().Sub(wall))
				b.updatePurseTotals(t)
			}
			open = open[2:]
		}
		budget.Enforced.Set(windows)
	}
}

func (s *StoredTable) key() uint64 {
	return xxhash.Sum64String(fmt.Sprintf("%s %d %s", s.Per, s.Start.Unix(), s.Budget))
}
