// Package allowance enforces totals per day or per month, such as 2M/month, across all nodes.
// Package core drives it every tick and carries its messages. Requests spend from a purse
// (bucket.Purse), a local counter that this package refills.
//
// # Model
//
// A lent rate expires by itself, but a spent amount must still be counted after its node is gone.
// So every node keeps, for each allowance and calendar window, a table with the claims of all
// nodes. A claim is the maximum that one node may spend in the window. Only that node writes it,
// with a version number, so tables merge by keeping each node's newest claim. A node votes for a
// table by gossiping the table's digest.
//
// # Invariants
//
//   - A node uses a higher claim only after a majority has saved exactly the same table, and that
//     table adds up to at most the allowance. Any two majorities share a node, whose table only
//     gets newer, so the newest such table covers every claim in use.
//   - A node takes the units out of its purse before it lowers its claim.
//   - A node saves a high-water mark before it spends up to that mark. After a crash it counts
//     everything up to the mark as spent.
//   - A node that may have lost a table, or whose roster has changed, counts towards a majority
//     only after it has merged the table of every member.
//   - While a change of the roster is pending, the members that stay confirm claims by a majority
//     of the old roster.
//   - An amount applies as soon as its config epoch is adopted, except that a canary keeps the lower
//     amount during its trial.
//
// # Example
//
// Nodes A, B and C share an allowance of 1000. Each has a confirmed claim of 100, so 700 units are
// free.
//
//   - A gets busy, raises its claim to 300 and gossips it. B merges and saves the table {300, 100,
//     100}, and gossips its digest. A and B are a majority and the sum is 500, so A may spend up to
//     300.
//   - A saves a mark of 150, spends 120 and crashes. It restarts with 150 counted as spent, so 30
//     units are lost but none is spent twice. If A never returns, all 300 count as spent.
//   - B and C each claim 400 more at the same time. Whichever claim A merges first can be
//     confirmed, because that table adds up to 900. A table with both claims adds up to 1300 and
//     confirms nothing. A node whose claim is still unconfirmed then falls back to 100, and retries
//     after a backoff that differs between nodes.
//   - C is cut off by a partition. It can spend its confirmed claim, but cannot raise it.
//
// # Files
//
//	allowance.go  the Tracker and its Step
//	table.go      the invariants: votes, confirmation and the purse
//	claims.go     claims, and how they merge
//	policy.go     how much to claim; safety does not depend on it
//	peers.go      the roster and the state of peers
//	part.go       tables in gossip rows
//	sync.go       all tables in one message, for a peer that is new or behind
//	handover.go   nodes that join and leave
//	stored.go     the persisted state
//	counts.go     moving counts to another lineage (another bootstrap of the cluster)
//	facts.go      spent units in backup snapshots
//	fold.go       compaction of the claims of departed nodes
//	correct.go    corrections by an operator
//	calendar.go   moving counts to the windows of another calendar
//
// One goroutine owns a [Tracker]. The caller supplies the time.
package allowance

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Config configures a Tracker.
type Config struct {
	Self string
	Root uint64 // identifies this bootstrap of the cluster (its lineage)
	// Incarnation returns the node's current incarnation.
	Incarnation func() uint64
	// Send delivers a sync message to a peer's [Tracker.ReadSync], best effort.
	Send func(peer string, syncMsg []byte)
	// Stored is the last value that was passed to Save, or nil.
	Stored *Stored
	// Save returns when the state is durable. It is nil for a node without a disk.
	Save func(Stored) error
	// SetAside, if not nil, is called after Save has failed, to keep a restart from trusting the
	// old file. A nil result guarantees that, until the next Save, a restart finds either no saved
	// state or one marked [Stored].Outdated.
	SetAside func() error
	// First means that this node has never run before, so it cannot have lost any state.
	First bool
}

// Roster lists the members of the adopted config epoch.
type Roster struct {
	Names []string // sorted
	Auto  bool     // membership is automatic
}

func (r Roster) hash() uint64 { return xxhash.Sum64String(strings.Join(r.Names, "\x00")) }

// Budget is a budget that has allowances.
type Budget struct {
	Name       string
	Allowances []epoch.Allowance
	Enforced   *bucket.Allowance
	Cost       int64 // cost of a large request, in units
	MaxUnits   int64 // units that the budget's rate limit admits within Lookahead
	// RisesAtOnce lets a higher allowance apply before its epoch is in force. It is not set in a trial.
	RisesAtOnce bool
}

// Tracker maintains the allowances at one node.
type Tracker struct {
	cfg     Config
	budgets []Budget
	membership
	calendars

	tables map[uint64]*table // by StoredTable.key
	open   []*table          // two tables for each allowance: one for the current day or month, and one for the next
	// listed has the first of each pair, for operators. Unlike open, it is not empty between Configure and the next Step.
	listed []*table

	day, dayEnd time.Time // start and end of the day for which the open tables were selected

	unsaved bool
	disk    Disk
	retryAt int64

	initialized, pruned bool

	steps               uint64
	part                []byte
	summary             uint64 // the digest of all open tables
	nextDue, nextRotate int    // round-robin positions in open
	scratch             entry
}

// New returns a Tracker without budgets.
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
	b.budgets = budgets
	b.day = time.Time{}
	b.auto = roster.Auto
	b.open, b.part = nil, nil
	b.unlistRemoved()
	// A roster change may wait a long time for a crashed node, and nodes must be able to claim more
	// units meanwhile. So the old members keep voting until the change is in force.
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

func (b *Tracker) unlistRemoved() {
	allowances := map[string][]epoch.Allowance{}
	for _, budget := range b.budgets {
		allowances[budget.Name] = budget.Allowances
	}
	b.listed = slices.DeleteFunc(b.listed, func(t *table) bool {
		return !slices.ContainsFunc(allowances[t.Budget], func(a epoch.Allowance) bool { return a.Per == t.Per })
	})
}

// enter makes the roster's nodes the voting members, and discards all votes.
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

// Step runs one round of the protocol. It confirms, raises, lowers and saves this node's claims,
// refills the purses that requests spend from, prepares the extension field of the next gossip row,
// and sends sync messages. active means that the adopted config epoch is in force. Step reports
// whether peers are waiting for this node's next row.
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

// followRoster handles a change of membership by marking all tables of claims (the units reserved
// by each node) as incomplete. A majority of the new members need not overlap a majority of the old
// ones, so the new majority could be unaware of a confirmed claim.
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
	b.open, b.listed = b.open[:0], b.listed[:0]
	for _, t := range b.tables {
		t.budget = nil
	}
	for i := range b.budgets {
		for _, a := range b.budgets[i].Allowances {
			present := b.openTable(&b.budgets[i], a, wall)
			b.open = append(b.open, present, b.openTable(&b.budgets[i], a, present.end()))
			b.listed = append(b.listed, present)
		}
	}
	b.migrateWindows(wall)
}

// openTable returns the allowance's table for the day or month that contains the time at, and
// creates the table if necessary.
func (b *Tracker) openTable(budget *Budget, a epoch.Allowance, at time.Time) *table {
	start, end := b.calendar.Window(a.Per, at)
	former, _ := b.calendar.Window(a.Per, start.Add(-1))
	s := StoredTable{Budget: budget.Name, Per: a.Per, Start: start}
	t := b.tables[s.key()]
	if t == nil {
		// Nodes can first reserve units of a window when the previous window begins (former). If
		// this node has lost no state since before then, it cannot have lost any entry of this
		// table.
		s.Complete = b.since.Before(former)
		t = newTable(s)
		b.tables[t.id] = t
	}
	if before := b.tables[(&StoredTable{Budget: s.Budget, Per: s.Per, Start: former}).key()]; t.Amount == 0 && before != nil {
		t.Amount = before.Amount // start from the previous window's amount, because a config change may stay pending across windows
	}
	t.setEnd(end)
	t.budget, t.adoptedAmount = budget, a.Amount
	return t
}

// followAmount applies a changed allowance. During a trial it keeps the smaller amount, because the
// change may be abandoned and spent units cannot be taken back (rule "amount-rises-last").
func (b *Tracker) followAmount(t *table, active bool) {
	if t.adoptedAmount < t.Amount {
		t.lower(0) // give back unspent units: they were granted under the higher allowance
		t.Amount = t.adoptedAmount
		t.withdraw = true
		b.unsaved = true
	}
	//mutant:amount-rises-last set true at 2
	if t.adoptedAmount > t.Amount && (active || t.budget.RisesAtOnce) {
		t.Amount = t.adoptedAmount
		b.unsaved = true
	}
}

// pruneEnded deletes the counts of days and months that have ended. It first requires a majority to
// agree with this node on the table of a current day or month, so that a node whose clock jumps
// ahead does not erase counts that are still in use.
func (b *Tracker) pruneEnded() {
	if slices.ContainsFunc(b.open, func(t *table) bool { return t.synced }) {
		maps.DeleteFunc(b.tables, func(_ uint64, t *table) bool { return t.end().Before(b.day) })
	}
}

// pruneEndedOnce drops the tables of ended windows once per process. They are otherwise dropped
// only at midnight, so processes that never run across midnight would keep them forever. It waits
// until a peer agrees on an open window, which shows that this node's clock is not far off.
func (b *Tracker) pruneEndedOnce() {
	if !b.pruned && slices.ContainsFunc(b.open, func(t *table) bool { return t.agreed.majority && t.agreed.others > 0 }) {
		b.pruned = true
		b.pruneEnded()
	}
}

// install gives each limiter the purses (counters of spendable units) for its allowances, and the
// time on the lease clock at which each purse's window ends.
func (b *Tracker) install(now int64, wall time.Time) {
	open := b.open
	for _, budget := range b.budgets {
		windows := make([]bucket.Window, len(budget.Allowances))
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
