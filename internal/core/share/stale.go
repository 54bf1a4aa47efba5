package share

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// Between ticks, Settle and Install process only the budgets that are marked stale (in need of
// recomputation), so handling a peer's row is cheap however many budgets there are. The renewal of
// a loan does not mark its budget, because the new expiry need not reach the limiter before the
// next tick. The periodic refreshes skip sleeping budgets (sleep.go).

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
func (s *Set) atRest(now int64, b *Budget) bool {
	v := &b.View
	return b.satisfied && !b.due && b.Doc.TakeoverPPM == nil && v.Self >= 0 && v.Ceilings[v.Self] == s.node.Ledger.Ceiling(now, b.Index)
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
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}
