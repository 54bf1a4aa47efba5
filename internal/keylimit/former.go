package keylimit

import (
	"slices"
	"sync/atomic"

	"github.com/dchest/siphash"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Keys are hashed with a secret, and a cluster usually has only one. It has more after it has
// loaded state that was created under another secret: from an old disk, from a cluster that it
// merged with, or from a snapshot. That state cannot be rehashed, because no node stores plaintext
// keys. Only a request carries the key, so a key's hashes are linked when a request arrives:
//
//   - The request is charged under the current secret only. It is therefore counted exactly once,
//     and the counts under former secrets expire. Its limit is lowered by the key's usage under the
//     former secrets (former_counts.go), so that the counts add up.
//   - Among the key's overrides and removals under all secrets, the latest one applies. That record
//     is then moved to the key's current hash, which is the hash that the access log and subak top
//     show.

// MaxSecrets is the maximum number of hash secrets that a cluster keeps, including the current one.
// Each secret adds one hash computation to every request.
const MaxSecrets = 8

// FormerSecret is a hash secret that is not used for new counts, but under which counts or
// overrides still exist.
type FormerSecret struct {
	Secret Secret
	// HasCounts is false if all counts under this secret have expired, and only overrides remain.
	HasCounts bool
	// UsedAt is when a request was last charged under this secret, in Unix milliseconds.
	UsedAt int64
}

// OverrideHistory lets requests find a key's latest override while the cluster has former secrets.
// Both methods are called on the request path.
type OverrideHistory interface {
	// Stamps returns when an override for the key hash was last set or removed, and when its counts
	// were last reset. Both are Unix milliseconds, or 0 for never.
	Stamps(hash uint64) (limits, reset int64)
	// Move schedules moving a key's override to the key's current hash. It does not block.
	Move(e *Entry, key Key)
}

// Former holds the former hash secrets of a cluster. A nil *Former means that there are none.
type Former struct {
	secrets   []FormerSecret
	history   OverrideHistory // may be nil
	hasCounts bool

	// recent caches all hashes of recently requested keys, indexed by the current hash.
	recent [recentKeys]atomic.Pointer[hashes]
	reader *formerReader
}

const recentKeys = 1 << 14

// NewFormer returns a Former for the secrets, or nil if there are none. There must be fewer than
// MaxSecrets.
func NewFormer(secrets []FormerSecret, history OverrideHistory) *Former {
	if len(secrets) == 0 {
		return nil
	}
	f := &Former{secrets: secrets, history: history, hasCounts: slices.ContainsFunc(secrets, func(s FormerSecret) bool { return s.HasCounts })}
	f.reader = newFormerReader()
	return f
}

// HasCounts reports whether any former secret may still have counts.
func (f *Former) HasCounts() bool { return f != nil && f.hasCounts }

// hashes holds the hashes of one key: first under the current secret, then under each former
// secret.
type hashes [MaxSecrets]uint64

// Key is a hashed key. It is valid only with the Entry that hashed it.
type Key struct {
	// ID is the hash under the current secret, or a hash that an operator supplied in place of the
	// key.
	ID  uint64
	all *hashes // the key's hashes under all secrets; nil if there is only one secret, or if only ID is known

	listed *policy.Allowed // the key's amounts in the limit's file, or nil
}

// hasher holds the SipHash keys that are derived from one secret for one limit.
type hasher struct {
	k0, k1 uint64
	unit   uint64 // mixed into count IDs, so that counts in different units do not mix
}

func (s Secret) hasher(name, unit string) (h hasher) {
	h.k0, h.k1 = s.hashKeys(name)
	if unit != "" {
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

// HasFormerScope reports whether scope is this limit's [Entry.Scope] under one of the former
// secrets.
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
	return Key{ID: all[0], all: all}
}

// ByID returns the Key whose current hash is id. The key's hashes under former secrets are included
// only if the limit's file lists the key, or if this node recently served a request with it.
func (e *Entry) ByID(id uint64) Key {
	if e.File != nil {
		if text := e.fileByID()(id); text != nil {
			return e.Hash(text)
		}
	}
	if f := e.env.Former; f != nil {
		if all := f.recent[id%recentKeys].Load(); all != nil && all[0] == id {
			return Key{ID: id, all: all}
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

// overrideUnderAll returns the latest of a key's overrides under all hash secrets. The result's
// Reset field always comes from the override under the current secret, because a reset affects only
// the count IDs that are derived from the same secret.
//
// An override may be moved meanwhile. A move publishes the copy, then the copy's timestamp, and then the
// removal. Reading in the opposite order therefore finds the override under at least one hash.
func (e *Entry) overrideUnderAll(key Key) (Override, bool) {
	overrides, history := e.env.Overrides, e.env.Former.history
	if history == nil {
		return overrides.Find(key.ID)
	}
	var former Override
	var formerStamp int64
	misplaced := false
	for _, hash := range e.FormerHashes(key) {
		stamp, _ := history.Stamps(hash)
		if stamp == 0 {
			continue
		}
		other, _ := overrides.Find(hash)
		if isLater(other, stamp, former, formerStamp) {
			former, formerStamp = other, stamp
		}
		misplaced = misplaced || other.Allowed != nil
	}
	stamp, _ := history.Stamps(key.ID)
	o, found := overrides.Find(key.ID)
	//mutant:later-across-secrets set false
	if isLater(former, formerStamp, o, stamp) {
		o.Allowed = former.Allowed
		o.Unit = former.Unit
		o.Ends = former.Ends
		found = true
		misplaced = true
	}
	if misplaced {
		history.Move(e, key)
	}
	return o, found
}

// isLater reports whether a takes precedence over b. If the timestamps are equal, an override wins over
// a removal, as it does with a single secret.
func isLater(a Override, aStamp int64, b Override, bStamp int64) bool {
	if aStamp != bStamp {
		return aStamp > bStamp
	}
	return a.Allowed != nil && b.Allowed == nil
}
