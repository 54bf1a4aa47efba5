// Package overrides replicates to all nodes the limits, blocks and resets that operators set for
// individual keys.
//
// A [Set] is a last-writer-wins map with one [Record] for each key and kind, so records may arrive
// in any order and any number of times. A removal is a tombstone record, which is kept for
// [Retention]. A [Node] synchronizes its set with the sets of its peers over a network that drops
// packets (node.go, wire.go). secrets.go moves records when the secret of the key hash has changed.
//
// The package does no I/O: callers pass in the wall time, in Unix milliseconds. Package
// internal/node/keyadmin runs it and saves the records. Only Set.Find, Set.HasAny, Set.Stamps and
// Set.HasScope are safe for concurrent use.
package overrides

import (
	"cmp"
	"errors"
	"iter"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
)

const (
	// MaxActive is the maximum number of records in force.
	MaxActive = 100_000
	// MaxRetained is the number of records, including tombstones, at which a set rejects local
	// writes for new keys.
	MaxRetained = 3 * MaxActive
	// Retention is how long a tombstone is kept. If an older copy of the record reappears after
	// that, for example from an old disk, it takes effect again.
	Retention = 30 * 24 * time.Hour
	// maxMerged bounds the number of records in a set, including those from peers. It is above
	// MaxRetained because each side of a network partition may have written MaxRetained records,
	// and the union must fit when the sides reconnect.
	maxMerged = 1_000_000

	// Keys are assigned to buckets by the top bits of their hashes. With MaxActive records, a
	// bucket fills about one packet.
	fanout  = 64
	buckets = fanout * fanout
)

// The errors of Write.
var (
	ErrFull            = errors.New("too many overrides are in force")
	ErrTooManyRetained = errors.New("too many overrides have ended lately")
	ErrInvalid         = errors.New("the override is out of bounds")
)

// Set holds a node's override records. The zero value is an empty set.
type Set struct {
	// active is the lock-free index that requests read. Each bucket is sorted and copy-on-write.
	active [buckets]atomic.Pointer[[]activeOverride]

	// stamps is a lock-free index of the records' timestamps. Requests read it only while the
	// cluster has former secrets of the key hash.
	stamps [buckets]atomic.Pointer[[]stamps]
	scopes scopes

	// hasAny is false if active is certainly empty.
	hasAny atomic.Bool

	records  [buckets][]*storedRecord // sorted by key and kind
	sums     [buckets]uint64
	retained int
	applied  int
	due      int64 // no record expires or reaches the end of its retention before this time
}

type activeOverride struct {
	key uint64
	keylimit.Override
}

func bucketOf(key uint64) int { return int(key / (math.MaxUint64/buckets + 1)) }

// Find implements keylimit.Overrides.
func (s *Set) Find(key uint64) (keylimit.Override, bool) {
	if list := s.active[bucketOf(key)].Load(); list != nil {
		if i, ok := slices.BinarySearchFunc(*list, key, func(f activeOverride, key uint64) int { return cmp.Compare(f.key, key) }); ok {
			return (*list)[i].Override, true
		}
	}
	return keylimit.Override{}, false
}

// HasAny reports whether any record is in force.
func (s *Set) HasAny() bool { return s.hasAny.Load() }

// Len returns how many records are in force.
func (s *Set) Len() int { return s.applied }

// Retained returns the number of records, including tombstones.
func (s *Set) Retained() int { return s.retained }

func (s *Set) search(key uint64, kind Kind) (at int, ok bool) {
	return slices.BinarySearchFunc(s.records[bucketOf(key)], key, func(h *storedRecord, key uint64) int {
		return cmp.Or(cmp.Compare(h.Key, key), cmp.Compare(h.Kind, kind))
	})
}

// Get returns the key's record of the given kind if it is in force, or else nil. Records are
// immutable.
func (s *Set) Get(key uint64, kind Kind) *Record {
	if i, ok := s.search(key, kind); ok && s.records[bucketOf(key)][i].applied {
		return &s.records[bucketOf(key)][i].Record
	}
	return nil
}

// From iterates over all records whose key is at least key, in key order.
func (s *Set) From(key uint64) iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		for _, bucket := range s.records[bucketOf(key):] {
			for _, h := range bucket {
				if h.Key >= key && !yield(&h.Record) {
					return
				}
			}
		}
	}
}

// Write gives a record a timestamp later than that of the key's existing record, and merges it.
func (s *Set) Write(now int64, r Record) (Record, error) {
	r.Stamp = now
	i, exists := s.search(r.Key, r.Kind)
	if exists {
		r.Stamp = max(now, s.records[bucketOf(r.Key)][i].Stamp+1)
	}
	if r.Removed {
		r.Ends = now
	}
	switch {
	case !r.Valid():
		return r, ErrInvalid
	case !r.Removed && s.applied >= MaxActive && s.Get(r.Key, r.Kind) == nil:
		return r, ErrFull
	case !exists && s.retained >= MaxRetained:
		return r, ErrTooManyRetained
	}
	s.Merge(now, &r)
	return r, nil
}

// RemovalOf returns a tombstone that supersedes r, but not any later record of the key.
func RemovalOf(now int64, r *Record) Record {
	return Record{Key: r.Key, Kind: r.Kind, Stamp: r.Stamp + 1, Ends: now, Removed: true}
}

// Merge adds a valid record unless the set has a later one, and reports whether the set changed.
func (s *Set) Merge(now int64, r *Record) bool {
	b, h := bucketOf(r.Key), newStoredRecord(r)
	i, exists := s.search(r.Key, r.Kind)
	if exists && !h.supersedes(s.records[b][i]) {
		return false
	}
	// Add no record that is due for deletion, and none to a full set. A replacement needs no room.
	if !exists && (r.pastRetention(now) || s.retained >= maxMerged) {
		return false
	}
	if exists {
		s.sums[b] -= s.records[b][i].sum
		s.scopes.add(&s.records[b][i].Record, -1)
		h.applied, s.records[b][i] = s.records[b][i].applied, h
	} else {
		s.records[b] = slices.Insert(s.records[b], i, h)
		s.retained++
	}
	s.sums[b] += h.sum
	s.scopes.add(r, 1)
	s.refreshBucket(now, b)
	return true
}

// Expire deactivates expired records, and deletes tombstones that are past their retention.
func (s *Set) Expire(now int64) {
	if now < s.due {
		return
	}
	s.due = math.MaxInt64
	for b := range s.records {
		if slices.ContainsFunc(s.records[b], func(h *storedRecord) bool { return now >= s.scheduleExpiry(h) }) {
			s.refreshBucket(now, b)
		}
	}
}

// scheduleExpiry returns when a record next expires or is deleted, and makes sure that Expire scans
// the set at that time.
func (s *Set) scheduleExpiry(h *storedRecord) (at int64) {
	switch {
	case h.Ends == 0:
		return math.MaxInt64
	case h.applied:
		at = h.Ends
	default:
		at = h.Ends + Retention.Milliseconds()
	}
	s.due = min(s.due, at)
	return at
}

// refreshBucket expires the records of a bucket, and publishes the bucket to the lock-free indexes.
func (s *Set) refreshBucket(now int64, b int) {
	var list []activeOverride
	s.records[b] = slices.DeleteFunc(s.records[b], func(h *storedRecord) bool {
		if h.applied {
			s.applied--
		}
		if h.pastRetention(now) {
			s.sums[b] -= h.sum
			s.retained--
			s.scopes.add(&h.Record, -1)
			return true
		}
		h.applied = h.Applies(now)
		s.scheduleExpiry(h)
		if h.applied {
			s.applied++
			list = appendActive(list, h, len(s.records[b]))
		}
		return false
	})
	s.hasAny.Store(s.applied > 0)
	if list == nil {
		s.active[b].Store(nil)
	} else {
		s.active[b].Store(&list)
	}
	s.stamps[b].Store(stampsOf(s.records[b]))
}

// appendActive adds a record to the sorted list. limit is the maximum number of keys that the list
// will have.
func appendActive(list []activeOverride, h *storedRecord, limit int) []activeOverride {
	if list == nil {
		list = make([]activeOverride, 0, limit)
	}
	if len(list) == 0 || list[len(list)-1].key != h.Key {
		list = append(list, activeOverride{key: h.Key})
	}
	last := &list[len(list)-1]
	if h.Kind == Reset {
		last.Reset = h.Number()
	} else {
		last.Allowed = &h.Allowed
		last.Unit = h.Unit
		last.Ends = h.Ends
	}
	return list
}

// groupSums returns one checksum for each group of fanout buckets.
func (s *Set) groupSums() (sums [fanout]uint64) {
	for b, sum := range s.sums[:] {
		sums[b/fanout] += sum
	}
	return sums
}
