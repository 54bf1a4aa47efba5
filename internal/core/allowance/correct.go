package allowance

import (
	"errors"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Operators' corrections of the spent count are stored as two sums that only grow: units added and
// units removed. Merging keeps the higher sum, so the same correction made at two nodes counts
// once.

// Reasons for refusing a correction.
var (
	ErrUnknown    = errors.New("no such allowance")
	ErrOutOfRange = errors.New("the count must be 0 to 10^18")
	ErrNoMajority = errors.New("too few members are reachable to determine the count")
	ErrUnreported = errors.New("a count cannot be lowered until every member has reported what it spent; start or remove the members that are down")
)

// corrected returns a sum of claims without the units that operators have removed.
func (t *table) corrected(sum int64) int64 {
	if sum >= unitsMax {
		return sum // the sum is saturated, so its true value is unknown
	}
	return max(sum-int64(min(t.claimOf(removedID).Version, unitsMax)), 0)
}

func (b *Tracker) present(budget string, per calendar.Period) *table {
	for _, t := range b.listed {
		if t.Budget == budget && t.Per == per {
			return t
		}
	}
	return nil
}

// Correct sets [Status].Used of an allowance's current window, and returns the previous value.
func (b *Tracker) Correct(now int64, budget string, per calendar.Period, used int64) (before int64, err error) {
	t := b.present(budget, per)
	if t == nil {
		return 0, ErrUnknown
	}
	sum := b.reported(t)
	before = t.corrected(sum)
	added, removed := t.claimOf(addedID), t.claimOf(removedID)
	change := used - (sum - int64(min(removed.Version, unitsMax)))
	switch {
	case used < 0 || used > unitsMax/2 || sum >= unitsMax || change > unitsMax-sum:
		return before, ErrOutOfRange
	case len(b.open) == 0 || !t.synced || !b.reachesMajority(now): // t.synced is outdated until a Step has opened t
		return before, ErrNoMajority
	case change < 0 && !b.allReported(t):
		t.correcting = true // makes the next rows request the members' reports
		return before, ErrUnreported
	case change < 0:
		removed.Version += uint64(-change)
		b.write(t, removed)
	case change > 0:
		added.Units += change
		added.Version = uint64(added.Units)
		b.write(t, added)
		t.yieldIfOverdrawn()
	}
	t.correcting = true
	return before, nil
}

// Correcting reports whether a correction that was made here has yet to reach a majority.
func (b *Tracker) Correcting(budget string, per calendar.Period) bool {
	t := b.present(budget, per)
	return t == nil || t.correcting || b.disk == Blocking
}

// allReported reports whether every member that has claimed units has also reported how many it
// spent. Without a report, a member's entire claim counts as spent although the member can still
// spend the rest. Lowering the count would then make those units available twice.
func (m *membership) allReported(t *table) bool {
	for node := range m.peers.members {
		if _, ok := t.votes[node]; !ok && t.claimOf(node).Units > 0 {
			return false
		}
	}
	return true
}

func (m *membership) reachesMajority(now int64) bool {
	heard := 0
	for node := range m.peers.members {
		if node == m.self || m.peers.byNode[node].live(now) {
			heard++
		}
	}
	return 2*heard > len(m.peers.members)
}
