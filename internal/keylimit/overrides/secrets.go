package overrides

import (
	"cmp"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A key has one hash under each hash secret of the cluster, and may have a record under each hash.
// The latest record applies. Once a request has shown that the hashes belong to the same key, that
// record is moved to the current hash in two steps: CopyToCurrent creates the copy, and Superseded
// then removes the other records.
//
// The copy has a later timestamp than all the other records, but their removals do not. So the
// record survives in whichever order the steps arrive, even if two nodes move it in opposite
// directions at once. A node accepts a peer's removal only after the copy, so the record never lapses meanwhile.

// stamps holds the timestamps of one key's Limits record, even if that has expired, and of its
// active reset.
type stamps struct {
	key           uint64
	limits, reset int64
}

func stampsOf(bucket []*storedRecord) *[]stamps {
	if len(bucket) == 0 {
		return nil
	}
	list := make([]stamps, 0, len(bucket))
	for _, h := range bucket {
		if len(list) == 0 || list[len(list)-1].key != h.Key {
			list = append(list, stamps{key: h.Key})
		}
		_, moved := h.movedTo()
		last := &list[len(list)-1]
		switch {
		case h.Kind == Limits && !moved:
			last.limits = h.Stamp
		case h.Kind == Reset && h.applied:
			last.reset = h.Stamp
		}
	}
	return &list
}

// Stamps implements keylimit.OverrideHistory. It ignores the tombstone that remains when a record
// is moved to the key's current hash, because no operator removed that override.
func (s *Set) Stamps(key uint64) (limits, reset int64) {
	if list := s.stamps[bucketOf(key)].Load(); list != nil {
		if i, ok := slices.BinarySearchFunc(*list, key, func(x stamps, key uint64) int { return cmp.Compare(x.key, key) }); ok {
			return (*list)[i].limits, (*list)[i].reset
		}
	}
	return 0, 0
}

// limitsOf returns a key's Limits record, whether in force or not, or nil.
func (s *Set) limitsOf(key uint64) *storedRecord {
	if i, ok := s.search(key, Limits); ok {
		return s.records[bucketOf(key)][i]
	}
	return nil
}

// movedTo reports whether the record is the tombstone left by moving an override to another hash of
// its key, and returns that hash. The hash is stored in Note, which is empty in other tombstones.
func (r *Record) movedTo() (key uint64, moved bool) {
	if !r.Removed || r.Note == "" {
		return 0, false
	}
	return policy.ParseKeyID(r.Note)
}

// MovedTo returns the hash to which a key's record was moved, or else the hash itself.
func (s *Set) MovedTo(key uint64) uint64 {
	if h := s.limitsOf(key); h != nil {
		if to, moved := h.movedTo(); moved {
			return to
		}
	}
	return key
}

// precedesCopy reports whether r would remove an override whose moved copy has not arrived yet. The copy
// may have been moved on since. Only a peer's record can be put off, because the peer sends it again. A
// file or a snapshot is read once, and may no longer have the copy.
func (s *Set) precedesCopy(r *Record) bool {
	to, moved := r.movedTo()
	if !moved || s.Get(r.Key, r.Kind) == nil {
		return false
	}
	for range keylimit.MaxSecrets {
		to = s.MovedTo(to)
	}
	stamp, _ := s.Stamps(to)
	return stamp < r.Stamp
}

// CopyToCurrent returns a copy of the key's latest record under any of its hashes, rewritten for
// the current hash and scope. It returns nil if the latest record is already under the current
// hash.
func (s *Set) CopyToCurrent(current uint64, scope uint32, former []uint64) *Record {
	var latest *storedRecord
	var newest int64
	tied := false
	for _, key := range append([]uint64{current}, former...) {
		h := s.limitsOf(key)
		if h == nil {
			continue
		}
		newest = max(newest, h.Stamp)
		if _, moved := h.movedTo(); moved {
			continue
		}
		switch {
		case latest == nil || h.Stamp > latest.Stamp:
			latest, tied = h, false
		case h.Stamp == latest.Stamp:
			tied = true
			if !latest.applied && h.applied {
				latest = h
			}
		}
	}
	if latest == nil || latest.Key == current && !tied {
		return nil
	}
	r := latest.Record
	r.Key = current
	r.Scope = scope
	r.Stamp = newest + 1
	return &r
}

// Superseded returns removals for the key's records under former hashes that are older than its
// record under the current hash.
func (s *Set) Superseded(now int64, current uint64, former []uint64) (removals []Record) {
	stamp, _ := s.Stamps(current)
	for _, key := range former {
		if old, _ := s.Stamps(key); old != 0 && old < stamp {
			r := RemovalOf(now, &s.limitsOf(key).Record)
			r.Note = policy.KeyID(current)
			removals = append(removals, r)
		}
	}
	return removals
}

// scopes counts the records of each limit and secret. It is safe for concurrent use.
type scopes struct {
	mu      sync.Mutex
	records map[limitScope]int
}

type limitScope struct {
	limit string
	scope uint32
}

func (s *scopes) add(r *Record, n int) {
	if r.Limit == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records == nil {
		s.records = map[limitScope]int{}
	}
	key := limitScope{r.Limit, r.Scope}
	if s.records[key] += n; s.records[key] == 0 {
		delete(s.records, key)
	}
}

// HasScope reports whether any record was created under a given secret of the key hash. scopeOf
// returns the digest of that secret and a limit's name, which each record stores as its Scope.
// Expired and removed records count too, because they supersede earlier overrides under other
// secrets.
func (s *Set) HasScope(scopeOf func(limit string) uint32) bool {
	s.scopes.mu.Lock()
	defer s.scopes.mu.Unlock()
	for key := range s.scopes.records {
		if scopeOf(key.limit) == key.scope {
			return true
		}
	}
	return false
}
