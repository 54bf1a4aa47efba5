package keyadmin

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// This file tracks the most refused keys of each limit on this node, in fixed memory (a
// heavy-hitters sketch).
//
// Each limit has a small set-associative table. If a key's row is full, a refusal decrements the
// lowest weight in that row, and the key replaces that entry once the weight reaches zero. So a
// flood of keys that are each refused once cannot evict a key that is refused often. A key is
// counted only from when it entered the table, so counts are never too high.
//
// A RefusalTracker is safe for concurrent use.

const (
	// RefusalMinutes is the number of minutes that the counts cover, including the current minute.
	RefusalMinutes = 5

	// A key hashes to one row, and may use any entry in that row. A table takes 50 kB.
	rows, rowWidth = 64, 8
	// MaxAddressBytes is the length of the longest IP address in text, including a prefix length.
	MaxAddressBytes = 43
	// tablesMax bounds the memory, since a ratelimit listener may have any number of limits.
	tablesMax = 3 * policy.MaxLimits
)

// RefusalTracker counts refusals. The zero value is ready.
type RefusalTracker struct {
	mu     sync.Mutex                               // serializes updates of tables
	tables atomic.Pointer[map[string]*refusalTable] // by limit
}

type refusalTable struct {
	mu     sync.Mutex
	minute int
	all    counts
	total  int64
	rows   [rows][rowWidth]trackedKey
}

type counts [RefusalMinutes]uint32

func (c *counts) sum() (sum int64) {
	for _, n := range c {
		sum += int64(n)
	}
	return sum
}

// last returns the sum of some minutes, up to the one with the given index.
func (c *counts) last(minutes, current int) (sum int64) {
	for age := range minutes {
		sum += int64(c[(current-age+RefusalMinutes)%RefusalMinutes])
	}
	return sum
}

type trackedKey struct {
	key     uint64
	total   int64  // since the key entered the table
	weight  uint32 // 0 if the entry is free
	counts  counts
	length  uint8
	address [MaxAddressBytes]byte
}

// RefusedKey is a key and its refusals.
type RefusedKey struct {
	Hash     uint64
	Refusals int64
	Address  string // "" if the key may be a secret
}

// Public reports whether the keys of a limit may be displayed. Only a client address is known not
// to be a secret.
func Public(l *policy.Limit) bool { return len(l.Per) == 1 && l.Per[0].From == policy.Client }

// Refused implements keylimit.Refusals.
func (t *RefusalTracker) Refused(e *keylimit.Entry, key uint64, text []byte, public bool) {
	tb := t.find(e.Name)
	if all := t.tables.Load(); tb == nil && all != nil && len(*all) >= tablesMax {
		return
	} else if tb == nil {
		tb = t.add(e)
	}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.all[tb.minute]++
	tb.total++
	row := &tb.rows[key%rows]
	p := &row[0]
	for i := range row {
		if row[i].key == key {
			p = &row[i]
			break
		} else if row[i].weight < p.weight {
			p = &row[i]
		}
	}
	if p.key != key {
		if p.weight > 1 {
			p.weight--
			return
		}
		*p = (trackedKey{key: key})
		mayDisplay := public || Public(&e.Limit) || e.PerHost() // any other key may be a secret
		if mayDisplay && len(text) <= MaxAddressBytes {
			p.length = uint8(copy(p.address[:], text))
		}
	}
	p.weight++
	p.total++
	p.counts[tb.minute]++
}

func (t *RefusalTracker) find(limit string) *refusalTable {
	if all := t.tables.Load(); all != nil {
		return (*all)[limit]
	}
	return nil
}

// change replaces the map of tables by an edited copy.
func (t *RefusalTracker) change(edit func(map[string]*refusalTable)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := map[string]*refusalTable{}
	if all := t.tables.Load(); all != nil {
		maps.Copy(next, *all)
	}
	edit(next)
	t.tables.Store(&next)
}

func (t *RefusalTracker) add(e *keylimit.Entry) (tb *refusalTable) {
	t.change(func(all map[string]*refusalTable) {
		if tb = all[e.Name]; tb == nil {
			tb = &refusalTable{}
			all[e.Name] = tb
		}
	})
	return tb
}

// NextMinute drops the counts of the oldest minute, and deletes the tables that become empty.
func (t *RefusalTracker) NextMinute() {
	t.change(func(all map[string]*refusalTable) {
		maps.DeleteFunc(all, func(_ string, tb *refusalTable) bool { return !tb.nextMinute() })
	})
}

func (tb *refusalTable) nextMinute() (inUse bool) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.minute = (tb.minute + 1) % RefusalMinutes
	tb.all[tb.minute] = 0
	for r := range tb.rows {
		for i := range tb.rows[r] {
			p := &tb.rows[r][i]
			p.counts[tb.minute] = 0
			p.weight = uint32(min(int64(p.weight+1)/2, p.counts.sum()))
		}
	}
	return tb.all.sum() > 0
}

// Limits returns the names of the limits that have refusals, sorted.
func (t *RefusalTracker) Limits() []string {
	if all := t.tables.Load(); all != nil {
		return slices.Sorted(maps.Keys(*all))
	}
	return nil
}

// LimitOf returns the limit that has refused a key lately, or "". A key's hash depends on its limit.
func (t *RefusalTracker) LimitOf(key uint64) string {
	for _, name := range t.Limits() {
		if tb := t.find(name); tb != nil && tb.has(key) {
			return name
		}
	}
	return ""
}

func (tb *refusalTable) has(key uint64) bool {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	return slices.ContainsFunc(tb.rows[key%rows][:], func(p trackedKey) bool { return p.key == key && p.counts.sum() > 0 })
}

// Top returns the total number of refusals of a limit, and its n most refused keys.
func (t *RefusalTracker) Top(limit string, n int) (all int64, top []RefusedKey) {
	return t.topOver(limit, RefusalMinutes, n)
}

// topOver is Top for the given number of minutes, including the current one.
func (t *RefusalTracker) topOver(limit string, minutes, n int) (all int64, top []RefusedKey) {
	tb := t.find(limit)
	if tb == nil {
		return 0, nil
	}
	tb.mu.Lock()
	// A copy, so that requests do not wait for the sorting.
	rows := tb.rows
	minute := tb.minute
	all = tb.all.last(minutes, tb.minute)
	tb.mu.Unlock()
	for r := range rows {
		for i := range rows[r] {
			if p := &rows[r][i]; p.counts.last(minutes, minute) > 0 {
				top = append(top, RefusedKey{p.key, p.counts.last(minutes, minute), string(p.address[:p.length])})
			}
		}
	}
	return all, MostRefused(top, n)
}

// EachRefused visits the tracked keys of a limit, and returns the refusals of all its keys. The counts only
// grow, except that they start again when a key enters the table, or the limit refuses again after minutes.
func (t *RefusalTracker) EachRefused(limit string, visit func(key uint64, refusals int64)) (total int64) {
	tb := t.find(limit)
	if tb == nil {
		return 0
	}
	tb.mu.Lock()
	rows, total := tb.rows, tb.total // a copy, so that requests do not wait for visit
	tb.mu.Unlock()
	for r := range rows {
		for i := range rows[r] {
			if p := &rows[r][i]; p.total > 0 {
				visit(p.key, p.total)
			}
		}
	}
	return total
}

// textOf returns the text that the tracker has kept for a key, or "".
func (t *RefusalTracker) textOf(limit string, key uint64) string {
	tb := t.find(limit)
	if tb == nil {
		return ""
	}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	for _, p := range tb.rows[key%rows] {
		if p.key == key {
			return string(p.address[:p.length])
		}
	}
	return ""
}

// nameOf returns the text that the tracker has kept for a key. A listed key that is too long for the
// tracker is looked up by its hash.
func nameOf(e *keylimit.Entry, key uint64, kept string) string {
	if kept != "" {
		return kept
	}
	return e.NameOf(key)
}

// MostRefused sorts keys by their refusals, and returns the first n.
func MostRefused(list []RefusedKey, n int) []RefusedKey {
	slices.SortFunc(list, func(a, b RefusedKey) int {
		return cmp.Or(cmp.Compare(b.Refusals, a.Refusals), cmp.Compare(a.Hash, b.Hash))
	})
	return list[:min(n, len(list))]
}
