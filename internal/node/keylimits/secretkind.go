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
	// restoreFor is how long a restored secret waits for its overrides, in ms.
	restoreFor = int64(15 * time.Minute / time.Millisecond)
	// restoredBorn is beyond any clock. A restored secret is ranked from there, the last used one first. So it
	// becomes the current one only in a cluster that has no state of its own.
	restoredBorn = 1 << 52
)

// secretsKind is the secrets of the key hash as durable state.
type secretsKind struct{ keys *Keys }

// secretsChunk is the JSON of a chunk.
type secretsChunk struct {
	Format  int              `json:"format"`
	Secrets []exportedSecret `json:"secrets"`
}

// exportedSecret is a secretUse without its Born, which means nothing in another cluster.
type exportedSecret struct {
	Value       []byte `json:"value"`
	CountsUntil int64  `json:"counts_until,omitempty"`
	UsedAt      int64  `json:"used_at,omitempty"`
}

const secretsFormat = 1

// SecretsKind returns the secrets for the driver. They come before overrides and counts.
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
		// A former secret may have overrides that only the peers still have. It has no time of use if it was
		// current until a crash or a rollback, and then any saved count may be its own.
		if until := time.Now().UnixMilli() + peerStateTTL; use.Value != saved[0].Value {
			if h.overridesUntil = until; use.UsedAt == 0 {
				h.opaqueUntil = until
			}
		}
		k.secrets.merge(h)
	}
	return durable.Loaded{Found: len(saved) > 0 || damage != nil, Damage: damage}, nil
}

// Save repeats a save that has failed. A change is saved at once, and a failure raises the alarm key-disk.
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

// Progress leaves the wait for the peers' secrets to the counts, which need them.
func (s secretsKind) Progress() (p durable.Progress) {
	k := s.keys
	if k.admin != nil && k.admin.HasOverrides() {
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

// HandOver has nothing to wait for: each change was told at once, and again every second.
func (secretsKind) HandOver(context.Context) error { return nil }

// Export yields one chunk with all secrets, since every node has them all.
func (s secretsKind) Export(context.Context, durable.Scope) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		k, chunk := s.keys, secretsChunk{Format: secretsFormat}
		k.mu.Lock()
		k.observeSecretsLocked(k.running.Load())
		for _, h := range k.secrets.list {
			if h.hasState(time.Now().UnixMilli()) {
				chunk.Secrets = append(chunk.Secrets, exportedSecret{h.Value[:], h.CountsUntil, h.UsedAt})
			}
		}
		k.mu.Unlock()
		if len(chunk.Secrets) > 0 {
			yield(json.Marshal(chunk))
		}
	}
}

// Merge returns when the secrets are in force and on the disk, so the state under them may follow.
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
		use := secretUse{secret{keylimit.Secret(x.Value), uint64(restoredBorn - x.UsedAt)}, min(x.CountsUntil, now+int64(maxRemainingMillis)), x.UsedAt}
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
	_ = json.Unmarshal(chunk, &c) // Export has written it
	return len(c.Secrets)
}
