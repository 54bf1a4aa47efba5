package keylimits

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/clock"
	"github.com/subak-io/subak/internal/keys"
	"github.com/subak-io/subak/internal/peer"
	"github.com/subak-io/subak/internal/unpack"
)

// All nodes must hash with the same secret, and a new one forgets every count. So nodes tell each
// other theirs, and keep the oldest. One that a node has just made is only a proposal, which yields
// to any secret in use, whatever the node's clock says.

const (
	// noteEvery is the time between two notes to a member, once the secret is settled.
	noteEvery = int64(time.Second)
	// proposeFor is how long a proposal waits for members that are silent.
	proposeFor = int64(2 * time.Second)
)

// secret never appears in the status or the log.
type secret struct {
	Value keys.Secret `json:"value"`
	// Born is the wall clock, in ms, of the node that settled it, and 0 for a proposal. It is only
	// compared with other such values, so all nodes find the same order.
	Born uint64 `json:"born"`
}

func (s secret) settled() bool { return s.Born != 0 }

// beats is a total order. The 0 of a proposal wraps around to come last.
func (s secret) beats(other secret) bool {
	return cmp.Or(cmp.Compare(s.Born-1, other.Born-1), bytes.Compare(s.Value[:], other.Value[:])) < 0
}

// firstSecret returns the saved secret, or else a proposal. Nodes with the same gossip key propose
// the same, so even their first requests are counted together.
func (k *Keys) firstSecret() (s secret) {
	if saved, ok := k.disk.loadSecret(); ok {
		return saved
	}
	if k.deps.GossipKey == nil {
		_, _ = rand.Read(s.Value[:]) // it never fails
		return s
	}
	derived, _ := hkdf.Key(sha256.New, k.deps.GossipKey, nil, "subak key limits "+k.deps.Cluster, len(s.Value)) // fails only for a wrong length
	return secret{Value: keys.Secret(derived)}
}

func (k *Keys) currentSecret() secret {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.secret
}

// note is what nodes tell each other. Unknown fields are ignored.
type note struct {
	Low    uint64 `msgpack:"l"`
	High   uint64 `msgpack:"h"`
	Born   uint64 `msgpack:"b"`
	Limits bool   `msgpack:"k"` // the sender has key limits
}

func (n note) secret() secret {
	s := secret{Born: n.Born}
	binary.LittleEndian.PutUint64(s.Value[:], n.Low)
	binary.LittleEndian.PutUint64(s.Value[8:], n.High)
	return s
}

func (k *Keys) noteLocked() []byte {
	v := k.secret.Value[:]
	b, _ := msgpack.Marshal(note{binary.LittleEndian.Uint64(v), binary.LittleEndian.Uint64(v[8:]), k.secret.Born, k.setting.needsCounter()}) // numbers always fit
	return b
}

// tell sends notes to the members.
func (k *Keys) tell(ctx context.Context, r *run) {
	for {
		members, packet := k.notesDue(r)
		for _, name := range members {
			if name != k.deps.Name {
				k.deps.Mux.Send(name, peer.Secrets, packet)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(clock.UntilBeat(tickEvery)):
		}
	}
}

func (k *Keys) notesDue(r *run) (members []string, packet []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.settleLocked(r)
	now := k.deps.Now()
	if now < r.noteAt && now-r.began > proposeFor {
		return nil, nil
	}
	r.noteAt = now + noteEvery
	return k.setting.Members, k.noteLocked()
}

// settleLocked makes a proposal the secret once every member has been heard, or has had the time.
func (k *Keys) settleLocked(r *run) {
	if k.secret.settled() {
		return
	}
	unheard := func(name string) bool { return name != k.deps.Name && !r.heard[name] }
	if k.deps.Now()-r.began > proposeFor || k.setting.Members != nil && !slices.ContainsFunc(k.setting.Members, unheard) {
		k.adoptLocked(r, secret{k.secret.Value, uint64(max(1, time.Now().UnixMilli()))})
	}
}

func (k *Keys) adoptLocked(r *run, s secret) {
	before := k.secret
	if k.secret, r.noteAt = s, 0; s.Value != before.Value || !before.settled() {
		k.publishLocked()
	}
	if s.Value != before.Value && before.settled() {
		k.deps.Log.Warn("key limits: this node has met nodes that began earlier, and goes on with their counts; what it counted without them is forgotten")
	}
	select {
	case r.newSecret <- struct{}{}:
	default:
	}
}

func (k *Keys) receiveNote(from string, packet []byte) {
	var n note
	if unpack.Into(packet, &n) != nil {
		return
	}
	if reply := k.takeNote(from, n); reply != nil {
		k.deps.Mux.Send(from, peer.Secrets, reply)
	}
}

// takeNote returns a reply if the sender's secret is the worse one. A node outside the roster gets
// that reply too, since it needs the secret in order to join. But its own secret is not adopted:
// that would make the cluster forget all counts and overrides.
func (k *Keys) takeNote(from string, n note) (reply []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	member := slices.Contains(k.setting.Members, from)
	if n.Limits && member {
		if k.wantedAt = k.deps.Now(); !k.InUse() {
			k.startLocked()
		}
	}
	r := k.running.Load()
	if r == nil {
		return nil
	}
	theirs := n.secret()
	if member && theirs.beats(k.secret) {
		k.adoptLocked(r, theirs)
	}
	if member && !k.secret.settled() {
		r.heard[from] = true
		k.settleLocked(r)
	}
	if k.secret.beats(theirs) {
		return k.noteLocked()
	}
	return nil
}
