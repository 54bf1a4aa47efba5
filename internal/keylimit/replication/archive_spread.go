package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A monthly shard expires when the month ends by the clock of the node that received the request. If
// that clock is wrong, or the request's message was delayed, the shard expires outside
// monthEndTolerance, and would not be archived. So each month has a spread, which widens the tolerance.
// It grows when a peer's clock differs, when this node's clock jumps, and when a shard is created
// with such an expiry time.
//
// The shards outlast the wrong clock and the processes that saw it. The spread is therefore stored
// as a shard too, in every slot that has counts, and travels with them to replicas, disks and
// snapshots. Its ID is the slot's lowest, so that it is read before the expired shards that need it.
//
// The price is that all other persistent shards that expire within the spread are archived too.

const (
	// maxLate is how long after a month's end a shard can expire and still belong to that month. Later
	// ones belong to the next month, so that no usage is added to a month that is already invoiced.
	maxLate = int64(7 * 24 * time.Hour)
	// maxSpread covers the rest of the longest month, so that every expiry time belongs to some month.
	maxSpread = int64(24 * 24 * time.Hour)
)

func distance(a, b int64) int64 { return max(a-b, b-a) }

func (m *archiveMonth) tolerance() int64 { return monthEndTolerance + m.spread }

func (m *archiveMonth) near(a, b int64) bool { return distance(a, b) <= m.tolerance() }

// monthOf returns the month of a monthly shard with the given expiry time, or nil.
func (a *archive) monthOf(end int64) *archiveMonth {
	for i := range a.months {
		if m := &a.months[i]; m.End-maxSpread <= end && end <= m.End+maxLate {
			return m
		}
	}
	return nil
}

// endingAt is monthOf for a shard that may have another period. It returns nil unless the shard
// expires at about the end of the month.
func (a *archive) endingAt(end int64) *archiveMonth {
	if m := a.monthOf(end); m != nil && m.near(end, m.End) {
		return m
	}
	return nil
}

// widen makes the tolerance cover shards that expire by the given offset from the month's end. It
// rounds up, so that the jitter of a measurement does not change the stored spread.
func (m *archiveMonth) widen(offset int64) {
	if offset > monthEndTolerance/2 {
		m.setSpread((min(offset, maxSpread)/monthEndTolerance + 1) * monthEndTolerance)
	}
}

func (m *archiveMonth) setSpread(spread int64) {
	if spread = min(spread, maxSpread); spread > m.spread {
		m.spread, m.collected = spread, [table.Slots]bool{}
	}
	if m.spread > maxLate {
		m.flags |= MonthMoved
	}
}

// NoteClockSpread records the largest current offset between this node's wall clock and a peer's.
func (a *archive) NoteClockSpread(spread time.Duration) {
	for i := range a.months {
		if m := &a.months[i]; a.now < m.End+min(int64(spread), maxLate) { // some clock may still be in that month
			m.widen(int64(spread))
		}
	}
}

// noteExpiry widens the spread for a new monthly shard.
func (a *archive) noteExpiry(end int64) {
	if m := a.monthOf(end); m != nil {
		m.widen(distance(end, m.End))
	}
}

// noteMove widens the spread if the end of what was the current month has moved, because the clock
// was set or the calendar was changed. The existing shards keep their expiry times.
func (a *archive) noteMove(was *archiveMonth) {
	m := a.monthOf(was.End)
	if m == nil {
		m = a.current()
	}
	moved := distance(was.End, m.End)
	if a.now >= was.End || moved <= monthEndTolerance/2 {
		return
	}
	m.widen(moved + was.spread)
	if moved > monthEndTolerance && !slices.ContainsFunc(a.months, func(m archiveMonth) bool { return m.Date == was.Date }) {
		a.current().flags |= MonthMoved
	}
}

// The shard that stores a month's spread in a slot, in seconds. These are saved to disk, so they must
// not change.
func spreadID(slot int) uint64            { return table.First(slot) | 1 }
func (m *archiveMonth) spreadTag() uint32 { return uint32(m.Number) << 1 }

// shareSpread makes this node's spread and the one that is stored in a slot equal.
func (a *archive) shareSpread(now int64, m *archiveMonth, slot int) {
	if a.counts.LenOf(slot)+a.strict.LenOf(slot) == 0 {
		return
	}
	a.now = now
	stored, _ := a.find(spreadID(slot), m.spreadTag())
	m.learnSpread(stored)
	if seconds := m.spread / int64(time.Second); seconds > stored {
		a.store(a.shardOf(m, spreadID(slot), m.spreadTag(), seconds, maxArchiveLevel))
	}
}

func (m *archiveMonth) learnSpread(seconds int64) {
	m.setSpread(min(seconds, maxSpread/int64(time.Second)) * int64(time.Second))
}

// noteSaved inspects a shard from a disk or a snapshot, before it is merged.
func (a *archive) noteSaved(now int64, s *Saved) {
	for i := range a.months {
		m := &a.months[i]
		if s.ID == spreadID(table.SlotOf(s.ID)) && s.Tag == m.spreadTag() {
			m.learnSpread(s.Used)
		}
		if end := now + int64(s.TTL); s.WithoutTotals && (a.monthOf(end) == m || m.near(end, m.keptUntil())) {
			m.flags |= MonthNoTotals
		}
	}
}
