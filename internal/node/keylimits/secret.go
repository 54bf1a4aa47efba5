package keylimits

import (
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/decode"
	"github.com/subak-io/subak/internal/base/protocol"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// All nodes must hash keys with the same secrets, so each node broadcasts its secrets and merges
// those that it receives (secretset.go). A newly generated secret is only a proposal. Any secret
// that is already in use takes precedence over a proposal, regardless of the nodes' clocks.

const (
	// updateInterval is how often a node notes what it has done under its secrets, which may change them.
	updateInterval = int64(time.Second)
	// The time between two broadcasts of an unchanged secret is broadcastPerMember times the number of members,
	// within these bounds, so that a node sends five a second up to 100 members. The upper one lets a peer miss a broadcast within peerStateTTL.
	broadcastIntervalMin, broadcastIntervalMax = int64(time.Second), int64(20 * time.Second)
	broadcastPerMember                         = int64(200 * time.Millisecond)
	// startSpeedup is how many times as often a node broadcasts while it starts, or has not settled on a secret.
	startSpeedup = 10
	// proposalTimeout is how long a node waits for the hash secrets of unresponsive members before
	// it adopts a newly generated secret.
	proposalTimeout = int64(2 * time.Second)
)

// proposeLocked generates a secret for a node that has none. Nodes with the same gossip key derive the
// same secret, so even their first requests are counted together.
func (k *Keys) proposeLocked() (s secret) {
	gossipKeys := k.gossipKeysLocked()
	if len(gossipKeys) == 0 {
		_, _ = rand.Read(s.Value[:]) // it never fails
		return s
	}
	derived, _ := hkdf.Key(sha256.New, gossipKeys[0], nil, "subak key limits "+k.deps.Cluster, len(s.Value)) // fails only for a wrong length
	return secret{Value: keylimit.Secret(derived)}
}

// startSecretsLocked initializes the secrets of the key hash. Call it after the saved counts are
// loaded, since their expiry determines how long the saved secret must be kept.
func (k *Keys) startSecretsLocked(r *run) {
	if len(k.secrets.list) == 0 {
		k.secrets.merge(secretEntry{secretUse: secretUse{secret: k.proposeLocked()}})
	}
	if until, current := tableUntil(r.counter), &k.secrets.list[0]; until != 0 && current.settled() {
		current.extend(until + countsSlack)
		current.UsedAt = time.Now().UnixMilli()
	}
	k.updateSecretsLocked(r)
}

// tableUntil returns when the last persistent count on this node expires, in Unix milliseconds, or
// 0 if there is none.
func tableUntil(counter *keylimit.Counter) (until int64) {
	counter.With(func(core *replication.Core, now int64) {
		if left := core.Horizon() - now; left > 0 {
			until = time.Now().Add(time.Duration(left)).UnixMilli()
		}
	})
	return until
}

// observeSecretsLocked updates, for each secret, whether overrides or counts exist under it. r is
// nil while the counter is stopped.
func (k *Keys) observeSecretsLocked(r *run) {
	for i := range k.secrets.list {
		h := &k.secrets.list[i]
		h.hasOverrides = k.admin != nil && k.admin.UsesSecret(h.Value)
		h.HasTags = h.HasTags || k.tags.keys[h.Value].Used()
		k.keepForClearances(h)
	}
	if r != nil {
		now := time.Now()
		decided, lasts := r.counter.Activity()
		k.secrets.recordActivity(now.UnixMilli(), activity{decided, now.Add(lasts).UnixMilli(), tableUntil(r.counter)})
	}
}

// updateSecretsLocked re-evaluates the set of secrets. If the set has changed, it is published to
// the frontends, saved and broadcast.
func (k *Keys) updateSecretsLocked(r *run) {
	now := time.Now().UnixMilli()
	k.observeSecretsLocked(r)
	if r != nil && k.maySettleLocked(r) {
		k.secrets.list[0].Born = uint64(max(1, now))
	}
	for _, lost := range k.secrets.update(now, k.deps.Name, k.setting.Members) {
		k.reportLost(lost)
	}
	k.bindSecretsLocked()
	k.publishTagKeysLocked()
	k.publishClearanceKeysLocked()
	before := k.published
	if k.published = k.secrets.snapshot(); slices.Equal(k.published, before) {
		return
	}
	if len(k.published) > max(1, len(before)) {
		k.deps.Log.Info("key limits: this node has met counts or overrides under another secret of the key hash; they stay in force", "secrets", len(k.published))
	}
	k.publishLocked()
	if r != nil {
		r.scheduleBroadcast()
		signal(r.newSecret)
	}
}

// maySettleLocked reports whether the node may adopt a newly generated hash secret. That requires
// that it knows of no secret already in use, and that either every member has sent its secrets or
// proposalTimeout has passed.
//
// An unconfirmed node never adopts one (rule "confirm-before-secret"). All members may have lost
// their state, and have received the roster from a former member. They would then count every key
// from zero and ignore all blocks, although no operator has accepted that loss.
func (k *Keys) maySettleLocked(r *run) bool {
	//mutant:confirm-before-secret set false at 1
	if k.setting.Unconfirmed || slices.ContainsFunc(k.secrets.list, func(h secretEntry) bool { return h.settled() }) {
		return false
	}
	k.secrets.sort()
	missing := func(name string) bool { return name != k.deps.Name && !r.receivedFrom[name] }
	return k.deps.Now()-r.began > proposalTimeout || k.setting.Members != nil && !slices.ContainsFunc(k.setting.Members, missing)
}

func (k *Keys) reportLost(h secretEntry) {
	expires := time.UnixMilli(h.CountsUntil)
	if h.HasTags || h.hasOverrides || h.overridesUntil > time.Now().UnixMilli() {
		expires = durable.Forever
	}
	k.deps.Gaps.Report(durable.Gap{
		ID: fmt.Sprintf("%s-%08x", durable.Secrets, h.Value.Scope("")), Kind: durable.Secrets, Expires: expires,
		Cause: fmt.Sprintf("some counts and overrides of keys, or IDs of teams' objects, have no effect: they were made under one of more than %d different secrets of the key hash, "+
			"which is the most that a cluster keeps; subak key list shows such overrides", keylimit.MaxSecrets),
	})
}

// formerLocked returns the earlier hash secrets under which requests must also look up their keys,
// or nil if there are none.
func (k *Keys) formerLocked() *keylimit.Former {
	var list []keylimit.FormerSecret
	for _, h := range k.secrets.list[min(1, len(k.secrets.list)):] {
		list = append(list, keylimit.FormerSecret{Secret: h.Value, HasCounts: h.CountsUntil != 0, UsedAt: h.UsedAt})
	}
	return keylimit.NewFormer(list, k.admin)
}

// secretsMessage is the message in which nodes exchange their hash secrets. Unknown fields are
// ignored. Low, High and Born are the current secret.
type secretsMessage struct {
	Low    uint64 `msgpack:"l"`
	High   uint64 `msgpack:"h"`
	Born   uint64 `msgpack:"b"`
	Limits bool   `msgpack:"k"` // the sender has key limits
	// Set lists all secrets: the current one again, followed by the former ones.
	Set   []wireSecret `msgpack:"s,omitempty"`
	Reply bool         `msgpack:"r,omitempty"`
	// StripsTags is [protocol.StripsTags]. It is never read.
	StripsTags bool `msgpack:"t,omitempty"`
}

// wireSecret is the wire form of a secretEntry. The expiry of its counts is a duration, since
// clocks differ between nodes.
type wireSecret struct {
	Value      []byte `msgpack:"v"`
	Born       uint64 `msgpack:"b"`
	CountsLeft int64  `msgpack:"c,omitempty"` // ms
	UsedAt     int64  `msgpack:"u,omitempty"`
	Overrides  bool   `msgpack:"o,omitempty"` // the sender has overrides under this secret
	HasTags    bool   `msgpack:"t,omitempty"`

	UnsaltedFor gossipKeyIDs `msgpack:"g,omitempty"`
}

func (m *secretsMessage) secret() secret {
	s := secret{Born: m.Born}
	binary.LittleEndian.PutUint64(s.Value[:], m.Low)
	binary.LittleEndian.PutUint64(s.Value[8:], m.High)
	return s
}

func (m *secretsMessage) valid() bool {
	if len(m.Set) == 0 || len(m.Set) > keylimit.MaxSecrets {
		return false
	}
	return !slices.ContainsFunc(m.Set, func(t wireSecret) bool { return len(t.Value) != len(keylimit.Secret{}) })
}

// secrets returns the hash secrets in the message.
func (m *secretsMessage) secrets(now int64) (list []secretEntry) {
	for _, t := range m.Set {
		h := secretEntry{secretUse: secretUse{secret: secret{keylimit.Secret(t.Value), t.Born}, UsedAt: t.UsedAt, HasTags: t.HasTags, UnsaltedFor: t.UnsaltedFor}}
		if t.CountsLeft > 0 {
			h.CountsUntil = now + min(t.CountsLeft, int64(maxRemainingMillis))
		}
		if t.Overrides {
			h.overridesUntil = now + peerStateTTL
		}
		list = append(list, h)
	}
	return list
}

// lacks reports whether the message omits any of the given secrets.
func (m *secretsMessage) lacks(ours []secretEntry) bool {
	return slices.ContainsFunc(ours, func(our secretEntry) bool {
		return !slices.ContainsFunc(m.Set, func(t wireSecret) bool { return slices.Equal(t.Value, our.Value[:]) })
	})
}

func (k *Keys) secretsMessageLocked() *secretsMessage {
	current, now := k.secrets.current(), time.Now().UnixMilli()
	n := &secretsMessage{Low: binary.LittleEndian.Uint64(current.Value[:]), High: binary.LittleEndian.Uint64(current.Value[8:]), Born: current.Born, Limits: k.setting.needsCounter()}
	for _, h := range k.secrets.list {
		n.Set = append(n.Set, wireSecret{h.Value[:], h.Born, max(0, h.CountsUntil-now), h.UsedAt, h.hasOverrides, h.HasTags, h.UnsaltedFor})
	}
	n.StripsTags = protocol.StripsTags
	return n
}

func (m *secretsMessage) bytes() []byte {
	b, _ := msgpack.Marshal(m) // encoding numbers and bytes cannot fail
	return b
}

// broadcastLoop sends this node's secrets to all members, periodically and after each change.
func (k *Keys) broadcastLoop(ctx context.Context, r *run) {
	for {
		members, packet := k.dueBroadcast(r)
		for _, name := range members {
			if name != k.deps.Name {
				k.deps.Mux.Send(name, peer.Secrets, packet)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-r.broadcastNow:
		case <-time.After(clock.UntilBeat(tickEvery)):
		}
	}
}

func (k *Keys) dueBroadcast(r *run) (members []string, packet []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.deps.Now()
	starting := now-r.began <= proposalTimeout || !k.secrets.current().settled()
	if starting || now >= min(r.nextBroadcastAt, r.updatedAt+updateInterval) {
		k.updateSecretsLocked(r)
		r.updatedAt = now
	}
	if now < r.nextBroadcastAt {
		return nil, nil
	}
	r.nextBroadcastAt = now + broadcastInterval(len(k.setting.Members), len(k.secrets.list), starting) - int64(tickEvery)/2
	return k.setting.Members, k.secretsMessageLocked().bytes()
}

// broadcastInterval returns the time until a broadcast is repeated. A change of the secrets is sent at once. A repetition
// makes up for a lost packet and renews the expiry times, and among several secrets it shows which the majority uses.
func broadcastInterval(members, secrets int, starting bool) int64 {
	interval := min(max(broadcastPerMember*int64(members), broadcastIntervalMin), broadcastIntervalMax)
	switch {
	case starting:
		return min(interval/startSpeedup, proposalTimeout/2)
	case secrets > 1:
		return broadcastIntervalMin
	}
	return interval
}

func (k *Keys) receiveSecrets(from string, packet []byte) {
	var n secretsMessage
	if decode.Msgpack(packet, &n) != nil || !n.valid() {
		return
	}
	if reply := k.mergeSecretsMessage(from, &n); reply != nil {
		k.deps.Mux.Send(from, peer.Secrets, reply.bytes())
	}
}

// mergeSecretsMessage merges a peer's secrets. It returns a reply if this node's current secret
// takes precedence over the sender's, or if the sender lacks a secret. A node outside the
// membership roster gets that reply too, since it needs the secrets in order to join. Its own
// secrets, like its overrides, are ignored until it is a member.
func (k *Keys) mergeSecretsMessage(from string, n *secretsMessage) (reply *secretsMessage) {
	k.mu.Lock()
	defer k.mu.Unlock()
	member := slices.Contains(k.setting.Members, from)
	if n.Limits && member {
		k.neededAt = k.deps.Now()
		if !k.InUse() {
			k.startLocked()
		}
	}
	r := k.running.Load()
	if r == nil {
		return nil
	}
	now := time.Now().UnixMilli()
	if member {
		before := k.secrets.current()
		for _, h := range n.secrets(now) {
			k.secrets.merge(h)
			k.adoptRotationLocked(h)
		}
		k.secrets.recordMemberSecret(now, from, n.secret().Value)
		if !before.settled() {
			r.receivedFrom[from] = true
		}
		if !before.settled() || len(k.secrets.list) > 1 || k.secrets.current() != before {
			k.updateSecretsLocked(r)
		}
	}
	if k.secrets.current().precedes(n.secret()) || !n.Reply && n.lacks(k.secrets.list) {
		reply = k.secretsMessageLocked()
		reply.Reply = true
	}
	return reply
}
