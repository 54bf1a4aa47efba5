package keylimits

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
)

const (
	// restoreFor is how long a restored secret is kept while its overrides are still being
	// restored, in milliseconds.
	restoreFor = int64(15 * time.Minute / time.Millisecond)
	// restoredBorn is later than any real timestamp. A hash secret from a snapshot gets a Born
	// value just below it, which is lower for a more recently used secret. The lowest Born wins, so
	// a restored secret becomes the current one only in a cluster that has no counts or overrides
	// of its own.
	restoredBorn = 1 << 52
)

// secretsKind implements durable.Kind for the secrets of the key hash.
type secretsKind struct{ keys *Keys }

// secretsChunk is the JSON of a chunk.
type secretsChunk struct {
	Format  int              `json:"format"`
	Secrets []exportedSecret `json:"secrets"`
}

// exportedSecret is a hash secret as a snapshot stores it. It omits the secret's rank (Born), which
// is meaningless in another cluster.
type exportedSecret struct {
	Value       []byte `json:"value"`
	CountsUntil int64  `json:"counts_until,omitempty"`
	UsedAt      int64  `json:"used_at,omitempty"`
	HasTags     bool   `json:"has_tags,omitempty"`

	UnsaltedFor gossipKeyIDs `json:"unsalted_for,omitempty"`
}

const secretsFormat = 1

// SecretsKind returns the hash secrets as a kind of persisted state, for the durable.Driver. They
// must come before overrides and counts.
func (k *Keys) SecretsKind() durable.Kind { return secretsKind{k} }

func (secretsKind) Describe() durable.Description {
	return durable.Description{Name: durable.Secrets, Noun: "the secrets of the key hash", SaveEvery: saveEvery}
}

func (s secretsKind) Load() (durable.Loaded, error) {
	k := s.keys
	saved, damage := k.secretFile.load()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, use := range saved {
		h := secretEntry{secretUse: use}
		// Keep a former secret for a while, because peers may still have overrides under it. A
		// UsedAt of 0 means that the secret was current when the node last saved it.
		// Any saved count may then have been created under it.
		until := time.Now().UnixMilli() + peerStateTTL
		if use.Value != saved[0].Value {
			h.overridesUntil = until
			if use.UsedAt == 0 {
				h.opaqueUntil = until
			}
		}
		k.secrets.merge(h)
	}
	return durable.Loaded{Found: len(saved) > 0 || damage != nil, Damage: damage}, nil
}

// Save retries a failed save. Changes are otherwise saved immediately, and a failure raises the
// key-disk alarm.
func (s secretsKind) Save(bool) error {
	s.keys.saveSecrets()
	return nil
}

func (k *Keys) saveSecrets() {
	k.secretFile.save(func() []secretUse {
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.published
	})
}

// Progress never reports that the node is waiting for its peers' secrets. countsKind reports that
// wait, because counting depends on the secrets.
func (s secretsKind) Progress() (p durable.Progress) {
	k := s.keys
	if k.hasTags() || k.admin != nil && k.admin.HasOverrides() {
		p.Until = durable.Forever
	} else if r := k.running.Load(); r != nil {
		if until := tableUntil(r.counter); until != 0 {
			p.Until = time.UnixMilli(until)
		}
	}
	p.Stored = k.secretFile.stored.Load() && !p.Until.IsZero()
	return p
}

func (secretsKind) StopWaiting() {}

// HandOver returns immediately, because every change is broadcast at once and then repeated.
func (secretsKind) HandOver(context.Context) error { return nil }

// Export yields one chunk with all secrets, since every node has them all.
func (s secretsKind) Export(context.Context, durable.Scope) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		k, chunk := s.keys, secretsChunk{Format: secretsFormat}
		k.mu.Lock()
		k.observeSecretsLocked(k.running.Load())
		for _, h := range k.secrets.list {
			if h.hasState(time.Now().UnixMilli()) {
				chunk.Secrets = append(chunk.Secrets, exportedSecret{h.Value[:], h.CountsUntil, h.UsedAt, h.HasTags, h.UnsaltedFor})
			}
		}
		k.mu.Unlock()
		if len(chunk.Secrets) > 0 {
			yield(json.Marshal(chunk))
		}
	}
}

// Merge returns only after the secrets are active and saved, so that the counts and overrides under
// them can be restored next.
func (s secretsKind) Merge(_ context.Context, chunk []byte) error {
	var c secretsChunk
	if json.Unmarshal(chunk, &c) != nil || c.Format != secretsFormat || slices.ContainsFunc(c.Secrets, func(x exportedSecret) bool {
		return len(x.Value) != len(keylimit.Secret{}) || x.UsedAt < 0 || x.UsedAt >= restoredBorn/2
	}) {
		return errors.New("cannot read the secrets of the key hash: they are damaged, or of a later version")
	}
	if len(c.Secrets) == 0 {
		return nil
	}
	k, now := s.keys, time.Now().UnixMilli()
	k.mu.Lock()
	for _, x := range c.Secrets {
		use := secretUse{secret{keylimit.Secret(x.Value), uint64(restoredBorn - x.UsedAt)}, min(x.CountsUntil, now+int64(maxRemainingMillis)), x.UsedAt, x.HasTags, x.UnsaltedFor}
		k.secrets.merge(secretEntry{secretUse: use, overridesUntil: now + restoreFor})
	}
	k.updateSecretsLocked(k.running.Load())
	k.mu.Unlock()
	k.saveSecrets()
	if err := k.secretFile.failed(); err != nil {
		return fmt.Errorf("cannot save the secrets of the key hash: %w; fix: free or replace the disk of cluster.data_dir, and restore again", err)
	}
	return nil
}

// Items implements [durable.Countable].
func (secretsKind) Items(chunk []byte) int {
	var c secretsChunk
	_ = json.Unmarshal(chunk, &c) // the chunk comes from Export, so it is valid
	return len(c.Secrets)
}
