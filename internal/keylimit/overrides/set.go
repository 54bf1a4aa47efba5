// Package overrides keeps what support staff have decided about single keys, the same at all nodes.
//
// A [Set] has one record for each key and kind, and the later of two wins, so records may arrive
// in any order and any number of times. A removal is a record too, and is remembered for a while.
// A [Node] brings its set and those of its peers together over a network that loses packets.
//
// The package is pure: it is told the wall time, in ms since 1970. Only Set.Find, Set.HasAny,
// Set.Stamps and Set.HasScope are safe for concurrent use.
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
	// MaxActive is how many records may be in force.
	MaxActive = 100_000
	// MaxRetained is how many records a set takes from its own node, those that ended included.
	MaxRetained = 3 * MaxActive
	// Retention is how long a record is kept after its end. An older copy that returns later, as
	// from a disk, comes into force again.
	Retention = 30 * 24 * time.Hour
	// maxMerged bounds the memory. The sides of a partition may each have filled their set, and
	// must still become the same.
	maxMerged = 1_000_000

	// Keys are spread over buckets by their first bits. At Most, a bucket is about one packet.
	fanout  = 64
	buckets = fanout * fanout
)

// The errors of Write.
var (
	ErrFull            = errors.New("too many overrides are in force")
	ErrTooManyRetained = errors.New("too many overrides have ended lately")
	ErrInvalid         = errors.New("the override is out of bounds")
)

// Set is the records that a node knows. The zero value is empty.
type Set struct {
	// active is what requests read. A bucket is sorted, and is replaced as a whole.
	active [buckets]atomic.Pointer[[]activeOverride]

	// stamps is what requests read beside, while the cluster has former secrets. It is kept in the same way.
	stamps [buckets]atomic.Pointer[[]stamps]
	scopes scopes

	// hasAny says that active may have a record.
	hasAny atomic.Bool

	records  [buckets][]*storedRecord // sorted by key and kind
	sums     [buckets]uint64
	retained int
	applied  int
	due      int64 // no record ends or is forgotten before this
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

// Retained returns how many records there are.
func (s *Set) Retained() int { return s.retained }

func (s *Set) search(key uint64, kind Kind) (at int, ok bool) {
	return slices.BinarySearchFunc(s.records[bucketOf(key)], key, func(h *storedRecord, key uint64) int {
		return cmp.Or(cmp.Compare(h.Key, key), cmp.Compare(h.Kind, kind))
	})
}

// Get returns a key's record of a kind if it is in force, or else nil. Records never change.
func (s *Set) Get(key uint64, kind Kind) *Record {
	if i, ok := s.search(key, kind); ok && s.records[bucketOf(key)][i].applied {
		return &s.records[bucketOf(key)][i].Record
	}
	return nil
}

// From returns all records from a key on, in the order of the keys.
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

// Write stamps a record, so that it beats the one that this node knows, and takes it in.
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

// RemovalOf returns the removal of just this record: any later one beats it.
func RemovalOf(now int64, r *Record) Record {
	return Record{Key: r.Key, Kind: r.Kind, Stamp: r.Stamp + 1, Ends: now, Removed: true}
}

// Merge takes in a valid record, and reports whether that changed the set.
func (s *Set) Merge(now int64, r *Record) bool {
	b, h := bucketOf(r.Key), newStoredRecord(r)
	i, exists := s.search(r.Key, r.Kind)
	if exists && !h.supersedes(s.records[b][i]) || !exists && (r.pastRetention(now) || s.retained >= maxMerged) {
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

// Expire ends and forgets the records whose time has come.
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

// scheduleExpiry returns the time of a record's next change, and sees to it that Expire looks then.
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

// refreshBucket brings a bucket up to the time, and puts it in force.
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
		if s.scheduleExpiry(h); h.applied {
			s.applied++
			list = appendActive(list, h, len(s.records[b]))
		}
		return false
	})
	if s.hasAny.Store(s.applied > 0); list == nil {
		s.active[b].Store(nil)
	} else {
		s.active[b].Store(&list)
	}
	s.stamps[b].Store(stampsOf(s.records[b]))
}

// appendActive adds a record to the sorted list, which will have up to most keys.
func appendActive(list []activeOverride, h *storedRecord, limit int) []activeOverride {
	if list == nil {
		list = make([]activeOverride, 0, limit)
	}
	if len(list) == 0 || list[len(list)-1].key != h.Key {
		list = append(list, activeOverride{key: h.Key})
	}
	if last := &list[len(list)-1]; h.Kind == Reset {
		last.Reset = h.Number()
	} else {
		last.Allowed, last.Unit = &h.Allowed, h.Unit
	}
	return list
}

// groupSums returns a sum for each fan buckets.
func (s *Set) groupSums() (sums [fanout]uint64) {
	for b, sum := range s.sums[:] {
		sums[b/fanout] += sum
	}
	return sums
}
