package gossip

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// Keys can be rotated while the cluster runs. Every node announces the IDs of its keys, and
// encrypts with the first of its keys that all live peers have. So an operator can add a new key at
// the front of the list on one node after another. The new key comes into use once the last node
// has it.

// ErrEncryption means that encryption cannot be turned on or off while the node runs.
var ErrEncryption = errors.New("gossip: encryption is turned on or off only at the start")

// Plaintext says what a node does about gossip that is not encrypted. A running cluster gains its first
// key without a partition if all nodes pass through SendPlaintext, and then through AcceptPlaintext.
type Plaintext string

// The values of Plaintext.
const (
	// PlaintextWithoutKeys sends and accepts plaintext if and only if there are no keys.
	PlaintextWithoutKeys Plaintext = ""
	// SendPlaintext sends plaintext, and accepts both kinds.
	SendPlaintext Plaintext = "send"
	// AcceptPlaintext encrypts if there are keys, and accepts both kinds.
	AcceptPlaintext Plaintext = "accept"
	// NoPlaintext accepts none. Without keys, the node therefore accepts no gossip at all.
	NoPlaintext Plaintext = "refuse"
)

func (p Plaintext) besideKeys() bool { return p == SendPlaintext || p == AcceptPlaintext }

// idBytes is the length of the hash (ID) by which a node announces a gossip key or another secret.
// It is long enough to distinguish a few secrets, and too short to help in guessing a random
// secret.
const idBytes = 3

type keyID [idBytes]byte

func idOf(secret []byte) keyID {
	sum := sha256.Sum256(append([]byte("subak gossip id\x00"), secret...))
	return keyID(sum[:idBytes])
}

func (id keyID) String() string { return hex.EncodeToString(id[:]) }

// Held lists the IDs (short hashes) of the secrets that a node announces it has.
type Held struct {
	// Keys are the IDs of the node's gossip keys, separated by spaces. The node encrypts with the
	// first.
	Keys string
	// Stamp is the ID of the secret that the node passed to [Gossip.SetStamp].
	Stamp string
}

// keyMeta is the part of a node's metadata that follows the flags: stamp(3) count(1) IDs(3 each). A stamp of zeros
// means none.
type keyMeta struct {
	stamp keyID
	keys  []keyID
}

// The positions of keyMeta's fields in the metadata.
const stampAt, keyCountAt = metaBytes + 1, metaBytes + 1 + idBytes

func (h *keyMeta) appendTo(meta []byte) []byte {
	meta = append(append(meta, h.stamp[:]...), byte(len(h.keys)))
	for _, id := range h.keys {
		meta = append(meta, id[:]...)
	}
	return meta
}

// parseKeyMeta parses the key IDs in untrusted node metadata.
func parseKeyMeta(meta []byte) (h keyMeta) {
	if len(meta) <= keyCountAt {
		return h
	}
	h.stamp = keyID(meta[stampAt:keyCountAt])
	for rest := meta[keyCountAt+1:]; len(rest) >= idBytes && len(h.keys) < min(int(meta[keyCountAt]), maxKeys); rest = rest[idBytes:] {
		h.keys = append(h.keys, keyID(rest[:idBytes]))
	}
	return h
}

func (h keyMeta) export() (w Held) {
	if h.stamp != (keyID{}) {
		w.Stamp = h.stamp.String()
	}
	ids := make([]string, len(h.keys))
	for i, id := range h.keys {
		ids[i] = id.String()
	}
	w.Keys = strings.Join(ids, " ")
	return w
}

// keyring holds a node's gossip keys. It outlives memberlist, which is replaced when the advertised
// address changes.
type keyring struct {
	ring      *memberlist.Keyring // nil without encryption
	plaintext Plaintext
	closed    bool // the ring has only a random key, which nobody else can have
	announced atomic.Pointer[keyMeta]
	review    chan struct{} // capacity 1: the peers or the keys have changed

	mu    sync.Mutex // guards the fields below, and changes of ring
	keys  [][]byte   // in the operator's order
	stamp keyID
}

func (k *keyring) open(keys [][]byte, plaintext Plaintext) (err error) {
	k.keys, k.plaintext, k.review = keys, plaintext, make(chan struct{}, 1)
	if k.closed = len(keys) == 0 && plaintext == NoPlaintext; k.closed {
		keys = [][]byte{make([]byte, keyBytes)}
		_, _ = rand.Read(keys[0]) // it never fails
	}
	if len(keys) > 0 {
		if k.ring, err = memberlist.NewKeyring(keys, keys[0]); err != nil {
			return fmt.Errorf("gossip keys: %w", err)
		}
	}
	k.announced.Store(k.metaLocked())
	return nil
}

// inUse returns all keys of the ring. The first key in the result is the one used for encryption.
func (k *keyring) inUse() [][]byte {
	if k.ring == nil {
		return nil
	}
	return k.ring.GetKeys()
}

// configured is inUse without the random key of a closed ring.
func (k *keyring) configured() [][]byte {
	if k.closed {
		return nil
	}
	return k.inUse()
}

// sending returns the key that encrypts, or nil if the node sends plaintext.
func (k *keyring) sending() []byte {
	if k.ring == nil || k.plaintext == SendPlaintext {
		return nil
	}
	return k.ring.GetPrimaryKey()
}

// accepted returns the keys to try on what arrives. A nil key stands for plaintext. It fits anything, so it is the last.
func (k *keyring) accepted() [][]byte {
	if k.ring == nil || k.plaintext.besideKeys() {
		return append(slices.Clone(k.inUse()), nil)
	}
	return k.inUse()
}

func (k *keyring) has(key []byte) bool {
	return slices.ContainsFunc(k.inUse(), func(other []byte) bool { return bytes.Equal(other, key) })
}

func (k *keyring) metaLocked() *keyMeta {
	h := &keyMeta{stamp: k.stamp}
	for _, key := range k.configured() {
		h.keys = append(h.keys, idOf(key))
	}
	return h
}

// changed wakes keysLoop. It never blocks, so that memberlist's callbacks can call it.
func (k *keyring) changed() { offer(k.review, struct{}{}) }

// replace installs keys, which must be valid. It ignores the ring's errors, which occur only for
// unknown or invalid keys.
func (k *keyring) replace(keys [][]byte, peers []target) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys = keys
	for _, key := range keys {
		_ = k.ring.AddKey(key)
	}
	// Move the obsolete keys to the end of the ring, and remove them from the end. Removing any
	// other key would make memberlist modify a slice that concurrent readers may hold.
	for _, key := range slices.Backward(keys) {
		_ = k.ring.UseKey(key)
	}
	for _, key := range slices.Backward(k.ring.GetKeys()[len(keys):]) {
		_ = k.ring.RemoveKey(key)
	}
	k.chooseLocked(peers)
}

// chooseLocked selects for encryption the first key that the most peers have.
func (k *keyring) chooseLocked(peers []target) {
	if len(k.keys) < 2 {
		return
	}
	has := map[keyID]int{}
	for _, p := range peers {
		for _, id := range parseKeyMeta(p.node.Meta).keys {
			has[id]++
		}
	}
	_ = k.ring.UseKey(slices.MaxFunc(k.keys, func(a, b []byte) int { return has[idOf(a)] - has[idOf(b)] }))
}

// update chooses the encryption key again, and reports whether the metadata to announce has
// changed.
func (k *keyring) update(peers []target) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.chooseLocked(peers)
	now := k.metaLocked()
	return k.announced.Swap(now).export() != now.export()
}

// tryOthers switches encryption to each of the other keys in turn and calls try, until try
// succeeds. It is for a node without live peers, which cannot see from their announcements which
// key they have.
func (k *keyring) tryOthers(try func() bool) {
	defer k.changed()
	for i, key := range k.inUse() {
		k.mu.Lock()
		usable := i > 0 && k.ring.UseKey(key) == nil // the key may have been removed meanwhile
		k.mu.Unlock()
		if usable && try() {
			return
		}
	}
}

// rotation replaces the keys of a running node, and announces which ones it has.
type rotation struct {
	*sharedState
	membership *membership
}

// Keys returns the current gossip keys, which the caller must not modify. Decrypt with any of them.
// Encrypt with the first, which is the key that the live peers also have. Call Keys for each use,
// because a configuration reload replaces the keys.
func (r *rotation) Keys() [][]byte { return r.keys.configured() }

// SetKeys replaces Config.Keys at a running node.
func (r *rotation) SetKeys(keys [][]byte) error {
	if err := errors.Join(keyErrors(keys)...); err != nil {
		return err
	}
	if (len(keys) == 0) != (len(r.Keys()) == 0) {
		return ErrEncryption
	}
	if len(keys) > 0 {
		r.keys.replace(slices.Clone(keys), *r.peers.reach.Load())
		r.keys.changed()
		r.warnOfPeersWithoutKey()
	}
	return nil
}

// warnOfPeersWithoutKey logs the live peers that lack the key with which this node encrypts.
func (r *rotation) warnOfPeersWithoutKey() {
	var names []string
	sealing := idOf(r.Keys()[0])
	for _, p := range *r.peers.reach.Load() {
		if theirs := parseKeyMeta(p.node.Meta).keys; theirs != nil && !slices.Contains(theirs, sealing) {
			names = append(names, p.name)
		}
	}
	if names != nil {
		r.log.Warn("these peers lack the gossip key, and are cut off until they get it; keep an old key in the list until subak members shows the new one at all nodes",
			"peers", strings.Join(names, ","))
	}
}

// SetStamp announces a short hash (ID) of a secret that is used outside gossip, so that an operator
// can see which nodes have the same secret. For an empty secret, no ID is announced.
func (r *rotation) SetStamp(secret []byte) {
	r.keys.mu.Lock()
	defer r.keys.mu.Unlock()
	r.keys.stamp = (keyID{})
	if len(secret) > 0 {
		r.keys.stamp = idOf(secret)
	}
	r.keys.changed()
}

// Held returns the IDs of the secrets that this node announces.
func (r *rotation) Held() Held { return r.keys.announced.Load().export() }

// keysLoop chooses the encryption key again whenever the peers or the keys change, and announces
// any change to the peers.
func (r *rotation) keysLoop() {
	consume(r.ctx, r.keys.review, func(struct{}) {
		if r.keys.update(*r.peers.reach.Load()) && !r.leaving.Load() && !r.offline.Load() {
			r.membership.announce()
		}
	})
}

func keyErrors(keys [][]byte) (errs []error) {
	if len(keys) > maxKeys {
		errs = append(errs, fmt.Errorf("gossip keys: %d are too many, at most %d", len(keys), maxKeys))
	}
	for i, k := range keys {
		if len(k) != keyBytes {
			errs = append(errs, fmt.Errorf("gossip key %d: %d bytes, want %d (AES-256)", i, len(k), keyBytes))
		}
		if j := slices.IndexFunc(keys[:i], func(other []byte) bool { return bytes.Equal(k, other) }); j >= 0 {
			errs = append(errs, fmt.Errorf("gossip key %d: same as key %d", i, j))
		}
	}
	return errs
}
