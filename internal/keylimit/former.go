package keylimit

import (
	"slices"
	"sync/atomic"

	"github.com/dchest/siphash"
)

// A cluster usually has one secret. It has more after it has met state that was made under another
// one: on an old disk, in a cluster that it merged with, or in a snapshot. Nobody can hash the keys of
// that state again, because no node stores a key. Only a request brings the key, so it is the request
// that connects the key's hashes:
//
//   - It is charged under the current secret only. So it is counted exactly once, and the counts under
//     a former secret run out. Its limit is lowered by what the key has used under the former secrets
//     (former_counts.go), so the counts add up.
//   - Of the key's overrides and removals under all secrets, the latest applies. That one is then moved
//     to the key's current hash, which is the one that the access log and subak top show.

// MaxSecrets is how many secrets a cluster keeps, the current one included. Each costs a request one hash.
const MaxSecrets = 8

// FormerSecret is a secret under which nothing new is counted, but state remains.
type FormerSecret struct {
	Secret Secret
	// HasCounts is false if only overrides remain.
	HasCounts bool
	// UsedAt is when a request was last charged under it, in ms since 1970.
	UsedAt int64
}

// OverrideHistory is what requests need of the overrides while there are former secrets. Both methods are
// called on the path of requests.
type OverrideHistory interface {
	// Stamps returns when the limits of a hash were last set or removed, and when its counts were reset.
	// Both are in ms since 1970, or 0.
	Stamps(hash uint64) (limits, reset int64)
	// Move asks for a key's override to be moved to its current hash. It does not wait.
	Move(e *Entry, key Key)
}

// Former is the former secrets of a cluster. A nil *Former has none.
type Former struct {
	secrets   []FormerSecret
	history   OverrideHistory // may be nil
	hasCounts bool

	// recent has the hashes of keys that requests had lately, by the current hash.
	recent [recentKeys]atomic.Pointer[hashes]
	usage  usageCache
	reader Entry // of the claims that read former counts; in shadow mode, so that they refuse nothing
}

const recentKeys = 1 << 14

// NewFormer returns nil if there are no secrets. There must be fewer than MaxSecrets.
func NewFormer(secrets []FormerSecret, history OverrideHistory) *Former {
	if len(secrets) == 0 {
		return nil
	}
	f := &Former{secrets: secrets, history: history, hasCounts: slices.ContainsFunc(secrets, func(s FormerSecret) bool { return s.HasCounts })}
	f.reader.Shadow = true
	return f
}

// HasCounts reports whether any former secret may still have counts.
func (f *Former) HasCounts() bool { return f != nil && f.hasCounts }

// hashes are those of one key: under the current secret, and then under each former one.
type hashes [MaxSecrets]uint64

// Key is a hashed key. It belongs to the Entry that made it.
type Key struct {
	// ID is the hash under the current secret, or the hash that an operator has given.
	ID  uint64
	all *hashes // nil if there is one secret, or if only ID is known
}

// hasher has what one limit derives from one secret.
type hasher struct {
	k0, k1 uint64
	unit   uint64 // keeps the counts of different units apart
}

func (s Secret) hasher(name, unit string) (h hasher) {
	if h.k0, h.k1 = s.hashKeys(name); unit != "" {
		h.unit = h.hash([]byte(unit))
	}
	return h
}

func (f *Former) hashers(name, unit string) (list []hasher) {
	for i := 0; f != nil && i < len(f.secrets); i++ {
		list = append(list, f.secrets[i].Secret.hasher(name, unit))
	}
	return list
}

func (h *hasher) hash(text []byte) uint64 { return siphash.Hash(h.k0, h.k1, text) }

func (h *hasher) scope() uint32 { return uint32(h.hash(nil) >> 32) }

// Scope returns the [Entry.Scope] that the limit with this name has under the secret.
func (s Secret) Scope(name string) uint32 {
	h := s.hasher(name, "")
	return h.scope()
}

// HasFormerScope reports whether a scope is that of the limit under a former secret.
func (e *Entry) HasFormerScope(scope uint32) bool {
	return slices.ContainsFunc(e.former, func(h hasher) bool { return h.scope() == scope })
}

// HasFormerCounts reports whether keys may have counts under a former secret.
func (e *Entry) HasFormerCounts() bool { return e.env.Former.HasCounts() }

func (e *Entry) hashUnderAll(text []byte) Key {
	all := &hashes{e.hash(text)}
	for i := range e.former {
		all[1+i] = e.former[i].hash(text)
	}
	slot := &e.env.Former.recent[all[0]%recentKeys]
	if known := slot.Load(); known == nil || known[0] != all[0] {
		slot.Store(all)
	}
	return Key{all[0], all}
}

// ByID returns the key with a hash. Its hashes under former secrets are known only if a request at this
// node has had the key lately.
func (e *Entry) ByID(id uint64) Key {
	if f := e.env.Former; f != nil {
		if all := f.recent[id%recentKeys].Load(); all != nil && all[0] == id {
			return Key{id, all}
		}
	}
	return Key{ID: id}
}

// FormerHashes returns a key's hashes under the former secrets, or nil if they are not known. The
// caller must not change them.
func (e *Entry) FormerHashes(key Key) []uint64 {
	if key.all == nil {
		return nil
	}
	return key.all[1 : 1+len(e.former)]
}

// overrideUnderAll returns the latest of a key's overrides under all secrets. Its Reset is that under
// the current secret, because a reset renames the counts under its own secret only.
func (e *Entry) overrideUnderAll(key Key) (Override, bool) {
	overrides, history := e.env.Overrides, e.env.Former.history
	o, found := overrides.Find(key.ID)
	if history == nil {
		return o, found
	}
	latest, _ := history.Stamps(key.ID)
	misplaced := false
	for _, hash := range e.FormerHashes(key) {
		stamp, _ := history.Stamps(hash)
		if stamp == 0 {
			continue
		}
		other, _ := overrides.Find(hash)
		// As under one secret, a removal loses against an override with the same stamp.
		//mutant:later-across-secrets set false
		later := stamp > latest || stamp == latest && o.Allowed == nil && other.Allowed != nil
		if later {
			latest, o.Allowed, o.Unit, found = stamp, other.Allowed, other.Unit, true
		}
		misplaced = misplaced || later || other.Allowed != nil
	}
	if misplaced {
		history.Move(e, key)
	}
	return o, found
}
