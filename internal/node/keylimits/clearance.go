package keylimits

import (
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/keylimit"
)

// Whoever has had a gossip key may know the hash secrets, and these cannot be replaced without losing
// the counts. So a key for clearances is derived from a secret and a gossip key, and is dropped with that
// gossip key.
//
// Each secret also has an unsalted key, derived from the secret alone, which signs until the first rotation.
// It stands in for the gossip keys that the cluster had when the secret was bound to them (see
// bindSecretsLocked), and is dropped as soon as one of them is.

// gossipKeyIDs names a set of gossip keys by short hashes. Nodes gossip it and save it.
type gossipKeyIDs string

const gossipKeyIDLength = 4

func idsOf(gossipKeys ...[]byte) gossipKeyIDs {
	var ids strings.Builder
	for _, key := range gossipKeys {
		sum := sha256.Sum256(append([]byte("subak clearance id\x00"), key...))
		ids.WriteString(base64.RawURLEncoding.EncodeToString(sum[:])[:gossipKeyIDLength])
	}
	return gossipKeyIDs(ids.String())
}

func (ids gossipKeyIDs) containsAll(others gossipKeyIDs) bool {
	own := slices.Collect(slices.Chunk([]byte(ids), gossipKeyIDLength))
	for id := range slices.Chunk([]byte(others), gossipKeyIDLength) {
		if !slices.ContainsFunc(own, func(o []byte) bool { return slices.Equal(o, id) }) {
			return false
		}
	}
	return true
}

// clearanceSource is what a key for clearances is derived from.
type clearanceSource struct {
	secret keylimit.Secret
	salt   string // a gossip key, or empty
}

// clearanceState is what a node needs to give its listeners the keys for clearance cookies.
type clearanceState struct {
	current clearance.CurrentKeys // needs no lock
	keys    map[clearanceSource]*clearance.Key
}

// ClearanceKeys returns the keys for clearance cookies.
func (k *Keys) ClearanceKeys() *clearance.CurrentKeys { return &k.clearance.current }

// FollowGossipKeys replaces Deps.GossipKey. current returns the node's gossip keys, beginning with the one
// that its peers have too. A change takes effect within updateInterval. Call it before Apply.
func (k *Keys) FollowGossipKeys(current func() [][]byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.gossipKeys = current
}

func (k *Keys) gossipKeysLocked() [][]byte {
	switch {
	case k.gossipKeys != nil:
		return k.gossipKeys()
	case k.deps.GossipKey != nil:
		return [][]byte{k.deps.GossipKey}
	}
	return nil
}

// bindSecretsLocked records the gossip keys for each secret that has none. It does so even without
// clearances, which may be turned on after a rotation. It skips a proposal, which may turn out to be the
// cluster's secret, and must then get the cluster's keys.
func (k *Keys) bindSecretsLocked() {
	for i := range k.secrets.list {
		if h := &k.secrets.list[i]; h.UnsaltedFor == "" && h.settled() {
			h.UnsaltedFor = idsOf(k.gossipKeysLocked()...)
		}
	}
}

// adoptRotationLocked drops the unsalted key of a secret if a peer's entry shows a rotation that this node
// has missed, as after a start with an old disk.
func (k *Keys) adoptRotationLocked(theirs secretEntry) {
	ours := k.secrets.find(theirs.Value)
	if ours.UnsaltedFor == theirs.UnsaltedFor {
		return
	}
	if held := idsOf(k.gossipKeysLocked()...); held.containsAll(ours.UnsaltedFor) && !held.containsAll(theirs.UnsaltedFor) {
		ours.UnsaltedFor = theirs.UnsaltedFor
	}
}

// saltsOf returns the salts of a secret's valid keys, beginning with that of the key that signs.
func saltsOf(h *secretEntry, gossipKeys [][]byte) (salts []string) {
	if len(gossipKeys) == 0 {
		return []string{""}
	}
	for _, key := range gossipKeys {
		salts = append(salts, string(key))
	}
	switch {
	case !idsOf(gossipKeys...).containsAll(h.UnsaltedFor):
		return salts
	case h.UnsaltedFor == "" || h.UnsaltedFor.containsAll(idsOf(gossipKeys[0])):
		return slices.Insert(salts, 0, "")
	}
	return append(salts, "")
}

// publishClearanceKeysLocked also uses a secret that is only proposed. Nodes with the same gossip key
// propose the same secret. If another one is chosen, a few visitors must be cleared again, which is
// better than clearing nobody meanwhile.
func (k *Keys) publishClearanceKeysLocked() {
	if !k.setting.Clearance || len(k.secrets.list) == 0 {
		k.clearance.current.Store(nil)
		return
	}
	var keys clearance.Keys
	bySource := map[clearanceSource]*clearance.Key{}
	for _, h := range k.secrets.list {
		for _, salt := range saltsOf(&h, k.gossipKeysLocked()) {
			source := clearanceSource{h.Value, salt}
			key := k.clearance.keys[source]
			if key == nil {
				key = clearance.NewSaltedKey(h.Value[:], []byte(salt))
			}
			keys = append(keys, key)
			bySource[source] = key
		}
	}
	k.clearance.keys = bySource
	k.clearance.current.Store(&keys)
}

// keepForClearances keeps a secret until its clearances have expired. It records them as counts, whose
// expiry nodes gossip and save.
func (k *Keys) keepForClearances(h *secretEntry) {
	var needed int64
	for source, key := range k.clearance.keys {
		if source.secret == h.Value {
			needed = max(needed, key.NeededUntil())
		}
	}
	if until := time.Unix(needed, 0); h.settled() && until.After(time.Now()) {
		h.extend(until.UnixMilli() + countsSlack)
	}
}
