package share

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Set holds the budgets of one node, and tracks which of them the control loop must process.
//
// Between ticks, Settle and Install process only the budgets that are marked stale (in need of
// recomputation), so handling a peer's row is cheap however many budgets there are. The renewal of
// a loan does not mark its budget, because the new expiry need not reach the limiter before the
// next tick. The periodic refreshes skip sleeping budgets (sleep.go).
type Set struct {
	node    *local.Node
	budgets []*Budget
	awake   []*Budget            // the budgets that are not sleeping, in the epoch's order
	signals sharedbucket.Signals // by budget

	allStale bool   // applies to the budgets that are awake
	stale    []bool // by budget
	aged     bool   // all schedules are due for a periodic refresh
	agedAt   int64  // when a tick last triggered a refresh of all budgets
	wasQuiet bool   // the node had no loans at the last tick
	// Which nodes were live at the last Settle, by roster position; a copy, because Explain also
	// refreshes the views.
	live []bool
}

// Budgets returns the budgets in the epoch's order.
func (s *Set) Budgets() []*Budget { return s.budgets }

// replace switches to the budgets of a new epoch, all awake, and returns the previous ones.
func (s *Set) replace(budgets []*Budget) (old []*Budget) {
	s.wakeAll()
	old = s.budgets
	s.awake = slices.Clone(budgets)
	s.signals = sharedbucket.NewSignals(len(budgets))
	s.budgets = budgets
	return old
}

// Awake returns the budgets that are not sleeping, in the epoch's order. The result is valid until a
// sleeping budget is marked.
func (s *Set) Awake() []*Budget {
	for i := range s.signals.Take() {
		s.wake(s.budgets[i])
	}
	return s.awake
}

func (s *Set) wake(b *Budget) {
	if b.Asleep() {
		b.resume()
		s.awake = slices.Insert(s.awake, s.firstAwakeFrom(b.Index), b)
	}
}

func (s *Set) wakeAll() {
	if len(s.awake) == len(s.budgets) {
		return
	}
	for _, b := range s.budgets {
		if b.Asleep() {
			b.resume()
		}
	}
	s.awake = slices.Clone(s.budgets)
}

// firstAwakeFrom returns the position in s.awake of the first budget whose index is at least index.
func (s *Set) firstAwakeFrom(index int) int {
	i, _ := slices.BinarySearchFunc(s.awake, index, func(b *Budget, index int) int { return cmp.Compare(b.Index, index) })
	return i
}

// dropSleeping removes the budgets that have just gone to sleep from the list of those that are awake.
func (s *Set) dropSleeping() { s.awake = slices.DeleteFunc(s.awake, (*Budget).Asleep) }

// idleSettleInterval is how often a node without loans refreshes all limiter schedules.
const idleSettleInterval = int64(time.Second)

// Tick marks the awake budgets as stale while the node has loans, because loans expire without any
// event.
func (s *Set) Tick(now int64) {
	quiet := s.node.Ledger.Quiet()
	if !quiet || !s.wasQuiet {
		s.allStale, s.agedAt = true, now
	} else if now-s.agedAt >= idleSettleInterval {
		s.aged, s.agedAt = true, now
	}
	s.wasQuiet = quiet
}

// atRest reports whether the periodic refresh can skip Settle for a budget without loans: no node's
// target exceeds its ceiling, and this node's ceiling is unchanged.
func (b *Budget) atRest(now int64, led *ledger.Ledger) bool {
	v := &b.View
	return b.satisfied && !b.due && v.Self >= 0 && v.Ceilings[v.Self] == led.Ceiling(now, b.Index) && !b.dependsOnVotes(now, led)
}

// dependsOnVotes reports whether takeover votes can change the budget before a row or a member's liveness does. Without
// a soft part, they cannot while every member has exactly its base, and this node is not handing over.
func (b *Budget) dependsOnVotes(now int64, led *ledger.Ledger) bool {
	if b.Doc.TakeoverPPM == nil {
		return false
	}
	whole := !slices.Contains(b.View.Live, false) && slices.Equal(b.View.Ceilings, led.Epoch().Budgets[b.Index].Base)
	return *b.Doc.TakeoverPPM > 0 || !whole || led.Tenure(now).Leaving
}

// MarkAll wakes all budgets, and marks them as stale.
func (s *Set) MarkAll() {
	s.wakeAll()
	s.allStale = true
}

// MarkAwake marks the budgets that are not sleeping as stale. That is enough when the membership
// lease has been renewed.
func (s *Set) MarkAwake() { s.allStale = true }

// MarkLent marks the budgets whose loans this node's new row may have changed. row may be nil. A
// sleeping budget lends nothing, but rule "lower-first" should not depend on that.
func (s *Set) MarkLent(row *ledger.Row) {
	s.MarkAwake()
	if row == nil {
		return
	}
	for i := range row.Sections {
		if len(row.Sections[i].Loans) > 0 {
			s.wake(s.budgets[i])
		}
	}
}

// Mark wakes one budget, and marks it as stale.
func (s *Set) Mark(b int) {
	if b < len(s.budgets) {
		s.wake(s.budgets[b])
	}
	for b >= len(s.stale) {
		s.stale = append(s.stale, false)
	}
	s.stale[b] = true
}

// noteLive marks all budgets if the live nodes have changed.
func (s *Set) noteLive(live []bool) {
	if !slices.Equal(s.live, live) {
		s.live = append(s.live[:0], live...)
		s.MarkAll()
	}
}

func (s *Set) clearMarks() {
	s.allStale, s.aged = false, false
	clear(s.stale)
}

func (s *Set) isStale(b int) bool { return s.allStale || b < len(s.stale) && s.stale[b] }

// MarkRow marks for recomputation the budgets in which a peer's row differs from the peer's
// previous row. A budget for which the peer is releasing borrowed capacity is always marked,
// because the validity of a release depends on which rows the peer had received.
func (s *Set) MarkRow(before, row *ledger.Row) {
	if before == nil || before.Inc != row.Inc || before.Epoch != row.Epoch || row.Epoch != s.node.Epoch.ID || len(before.Sections) != len(row.Sections) {
		s.MarkAll()
		return
	}
	if !slices.EqualFunc(before.Pressures, row.Pressures, ledger.Pressure.Equal) {
		for _, p := range slices.Concat(before.Pressures, row.Pressures) {
			s.Mark(p.Section)
		}
	}
	for i := range row.Sections {
		switch section := &row.Sections[i]; {
		case !sameSection(&before.Sections[i], section):
			s.Mark(i)
		case len(section.Loans) > 0: // a repeated loan may have become valid, which Settle finds out
			s.wake(s.budgets[i])
		}
	}
}

// SameMemory reports whether two rows' sections are the same slice. The ledger and the decoder
// usually reuse the slice if a row has the same content as its predecessor.
func SameMemory(a, b []ledger.Section) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

func sameSection(a, b *ledger.Section) bool {
	return len(a.Caps) == 0 && len(b.Caps) == 0 && a.Ceiling == b.Ceiling && same(a.Demand, b.Demand) && same(a.Loans, b.Loans)
}

// same is slices.Equal, with a shortcut for slices that share their memory. That is common, because
// decoding a delta reuses the unchanged slices of the previous gossip row.
func same[T comparable](a, b []T) bool {
	if len(a) != len(b) {
		return false
	}
	return len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b)
}
