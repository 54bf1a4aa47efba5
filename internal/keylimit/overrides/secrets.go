package overrides

import (
	"cmp"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A key has one hash under each secret of the cluster, and may have a record under each. The latest of
// them applies. Once a request has shown that the hashes belong together, that record is moved to the
// current hash in two steps: Copied gives the copy, and Superseded then removes the others.
//
// The copy has a later stamp than all the others, and their removals do not. So the record survives in
// whichever order the steps arrive, even if two nodes move it in opposite directions at once.

// stamps are those of one key: of its Limits record, whether in force or not, and of its reset in force.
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
		switch last := &list[len(list)-1]; {
		case h.Kind == Limits && !moved:
			last.limits = h.Stamp
		case h.Kind == Reset && h.applied:
			last.reset = h.Stamp
		}
	}
	return &list
}

// Stamps implements keys.Records. A record that was moved away has no stamp, since nobody has decided anything by that.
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

// movedTo reads the new hash from the note of a removal, which is otherwise empty.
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

// CopyToCurrent returns the latest record of a key under its current hash, which has that scope. It returns nil
// if the latest is there already.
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
			if tied = true; !latest.applied && h.applied {
				latest = h
			}
		}
	}
	if latest == nil || latest.Key == current && !tied {
		return nil
	}
	r := latest.Record
	r.Key, r.Scope, r.Stamp = current, scope, newest+1
	return &r
}

// Superseded returns the removals of a key's records under its former hashes that are older than the one
// under its current hash.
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

// HasScope reports whether any record has the scope that a secret gives to its limit. Those that have ended
// or were unset count too, because they beat an earlier override under another secret.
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
