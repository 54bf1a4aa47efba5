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
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// All nodes must hash with the same secrets, so they tell each other theirs, and merge them (secretset.go).
// One that a node has just made is only a proposal, which yields to any secret in use, whatever the node's
// clock says.

const (
	// broadcastInterval is the time between two notes to a member, once the secret is settled.
	broadcastInterval = int64(time.Second)
	// proposalTimeout is how long a proposal waits for members that are silent.
	proposalTimeout = int64(2 * time.Second)
)

// propose returns the secret of a node that has none. Nodes with the same gossip key propose the same, so
// even their first requests are counted together.
func (k *Keys) propose() (s secret) {
	if k.deps.GossipKey == nil {
		_, _ = rand.Read(s.Value[:]) // it never fails
		return s
	}
	derived, _ := hkdf.Key(sha256.New, k.deps.GossipKey, nil, "subak key limits "+k.deps.Cluster, len(s.Value)) // fails only for a wrong length
	return secret{Value: keylimit.Secret(derived)}
}

// startSecretsLocked follows the loading of the counts, which show until when the saved secret has any.
func (k *Keys) startSecretsLocked(r *run) {
	if len(k.secrets.list) == 0 {
		k.secrets.merge(secretEntry{secretUse: secretUse{secret: k.propose()}})
	}
	if until, current := tableUntil(r.counter), &k.secrets.list[0]; until != 0 && current.settled() {
		current.extend(until + countsSlack)
		current.UsedAt = time.Now().UnixMilli()
	}
	k.updateSecretsLocked(r)
}

// tableUntil returns when the last lasting count at this node ends, in ms of the wall clock, or 0.
func tableUntil(counter *keylimit.Counter) (until int64) {
	counter.With(func(core *replication.Core, now int64) {
		if left := core.Horizon() - now; left > 0 {
			until = time.Now().Add(time.Duration(left)).UnixMilli()
		}
	})
	return until
}

// observeSecretsLocked finds out what exists under each secret. r is nil while the counter does not run.
func (k *Keys) observeSecretsLocked(r *run) {
	for i := range k.secrets.list {
		h := &k.secrets.list[i]
		h.hasOverrides = k.admin != nil && k.admin.UsesSecret(h.Value)
	}
	if r != nil {
		now := time.Now()
		decided, lasts := r.counter.Activity()
		k.secrets.recordActivity(now.UnixMilli(), activity{decided, now.Add(lasts).UnixMilli(), tableUntil(r.counter)})
	}
}

// updateSecretsLocked brings the set up to date. If it has changed, it is put in force, saved and told.
func (k *Keys) updateSecretsLocked(r *run) {
	now := time.Now().UnixMilli()
	k.observeSecretsLocked(r)
	if r != nil && k.maySettleLocked(r) {
		k.secrets.list[0].Born = uint64(max(1, now))
	}
	for _, lost := range k.secrets.update(now, k.deps.Name, k.setting.Members) {
		k.reportLost(lost)
	}
	before := k.published
	if k.published = k.secrets.snapshot(); slices.Equal(k.published, before) {
		return
	}
	if len(k.published) > max(1, len(before)) {
		k.deps.Log.Info("key limits: this node has met counts or overrides under another secret of the key hash; they stay in force", "secrets", len(k.published))
	}
	if k.publishLocked(); r != nil {
		r.scheduleBroadcast()
		signal(r.newSecret)
	}
}

// maySettleLocked reports whether the node has only proposals, and every member has been heard or has had the time.
func (k *Keys) maySettleLocked(r *run) bool {
	if slices.ContainsFunc(k.secrets.list, func(h secretEntry) bool { return h.settled() }) {
		return false
	}
	k.secrets.sort()
	missing := func(name string) bool { return name != k.deps.Name && !r.receivedFrom[name] }
	return k.deps.Now()-r.began > proposalTimeout || k.setting.Members != nil && !slices.ContainsFunc(k.setting.Members, missing)
}

func (k *Keys) reportLost(h secretEntry) {
	expires := time.UnixMilli(h.CountsUntil)
	if h.hasOverrides || h.overridesUntil > time.Now().UnixMilli() {
		expires = durable.Forever
	}
	k.deps.Gaps.Report(durable.Gap{
		ID: fmt.Sprintf("%s-%08x", durable.Secrets, h.Value.Scope("")), Kind: durable.Secrets, Expires: expires,
		Cause: fmt.Sprintf("some counts and overrides of keys have no effect: they were made under one of more than %d different secrets of the key hash, "+
			"which is the most that a cluster keeps; subak key list shows such overrides", keylimit.MaxSecrets),
	})
}

// formerLocked returns the former secrets for requests, or nil.
func (k *Keys) formerLocked() *keylimit.Former {
	var list []keylimit.FormerSecret
	for _, h := range k.secrets.list[min(1, len(k.secrets.list)):] {
		list = append(list, keylimit.FormerSecret{Secret: h.Value, HasCounts: h.CountsUntil != 0, UsedAt: h.UsedAt})
	}
	return keylimit.NewFormer(list, k.admin)
}

// secretsMessage is what nodes tell each other. Unknown fields are ignored. v0.3.0 knows the first four.
type secretsMessage struct {
	Low    uint64 `msgpack:"l"`
	High   uint64 `msgpack:"h"`
	Born   uint64 `msgpack:"b"`
	Limits bool   `msgpack:"k"` // the sender has key limits
	// Set has the current secret again, and then the former ones.
	Set   []wireSecret `msgpack:"s,omitempty"`
	Reply bool         `msgpack:"r,omitempty"`
}

// wireSecret is a secretEntry on the wire. The end of its counts is relative, since clocks differ.
type wireSecret struct {
	Value      []byte `msgpack:"v"`
	Born       uint64 `msgpack:"b"`
	CountsLeft int64  `msgpack:"c,omitempty"` // ms
	UsedAt     int64  `msgpack:"u,omitempty"`
	Overrides  bool   `msgpack:"o,omitempty"` // the sender has some
}

func (n *secretsMessage) secret() secret {
	s := secret{Born: n.Born}
	binary.LittleEndian.PutUint64(s.Value[:], n.Low)
	binary.LittleEndian.PutUint64(s.Value[8:], n.High)
	return s
}

func (n *secretsMessage) valid() bool {
	return len(n.Set) <= keylimit.MaxSecrets && !slices.ContainsFunc(n.Set, func(t wireSecret) bool { return len(t.Value) != len(keylimit.Secret{}) })
}

// secrets returns what a note tells. v0.3.0 does not say what exists under its secret, so that is assumed
// to be anything, unless it is a proposal.
func (n *secretsMessage) secrets(now int64) (list []secretEntry) {
	if len(n.Set) == 0 {
		h := secretEntry{secretUse: secretUse{secret: n.secret()}}
		if h.settled() {
			h.CountsUntil, h.UsedAt = now+count.LastingPeriod.Milliseconds(), now // the table does not show the end of shorter counts
			h.overridesUntil, h.opaqueUntil = now+peerStateTTL, now+peerStateTTL
		}
		return []secretEntry{h}
	}
	for _, t := range n.Set {
		h := secretEntry{secretUse: secretUse{secret: secret{keylimit.Secret(t.Value), t.Born}, UsedAt: t.UsedAt}}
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

// lacks reports whether the sender, of this release, has not told of one of these secrets.
func (n *secretsMessage) lacks(ours []wireSecret) bool {
	return len(n.Set) > 0 && slices.ContainsFunc(ours, func(our wireSecret) bool {
		return !slices.ContainsFunc(n.Set, func(t wireSecret) bool { return slices.Equal(t.Value, our.Value) })
	})
}

func (k *Keys) secretsMessageLocked() *secretsMessage {
	current, now := k.secrets.current(), time.Now().UnixMilli()
	n := &secretsMessage{Low: binary.LittleEndian.Uint64(current.Value[:]), High: binary.LittleEndian.Uint64(current.Value[8:]), Born: current.Born, Limits: k.setting.needsCounter()}
	for _, h := range k.secrets.list {
		n.Set = append(n.Set, wireSecret{h.Value[:], h.Born, max(0, h.CountsUntil-now), h.UsedAt, h.hasOverrides})
	}
	return n
}

func (n *secretsMessage) bytes() []byte {
	b, _ := msgpack.Marshal(n) // numbers and bytes always fit
	return b
}

// broadcastLoop sends notes to the members.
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
	if now < r.nextBroadcastAt && now-r.began > proposalTimeout && k.secrets.current().settled() {
		return nil, nil
	}
	k.updateSecretsLocked(r)
	r.nextBroadcastAt = now + broadcastInterval
	return k.setting.Members, k.secretsMessageLocked().bytes()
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

// mergeSecretsMessage returns a reply if the sender's current secret is the worse one, or if it lacks one. A node outside
// the roster gets that reply too, since it needs the secrets in order to join. But its own are not taken
// until it is a member, like its overrides.
func (k *Keys) mergeSecretsMessage(from string, n *secretsMessage) (reply *secretsMessage) {
	k.mu.Lock()
	defer k.mu.Unlock()
	member := slices.Contains(k.setting.Members, from)
	if n.Limits && member {
		if k.neededAt = k.deps.Now(); !k.InUse() {
			k.startLocked()
		}
	}
	r := k.running.Load()
	if r == nil {
		return nil
	}
	if now := time.Now().UnixMilli(); member {
		before := k.secrets.current()
		for _, h := range n.secrets(now) {
			k.secrets.merge(h)
		}
		k.secrets.recordMemberSecret(now, from, n.secret().Value)
		if !before.settled() {
			r.receivedFrom[from] = true
		}
		if !before.settled() || len(k.secrets.list) > 1 || k.secrets.current() != before {
			k.updateSecretsLocked(r)
		}
	}
	reply = k.secretsMessageLocked()
	if reply.Reply = true; k.secrets.current().precedes(n.secret()) || !n.Reply && n.lacks(reply.Set) {
		return reply
	}
	return nil
}
