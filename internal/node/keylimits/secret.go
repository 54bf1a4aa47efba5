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
	// noteEvery is the time between two notes to a member, once the secret is settled.
	noteEvery = int64(time.Second)
	// proposeFor is how long a proposal waits for members that are silent.
	proposeFor = int64(2 * time.Second)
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
		k.secrets.merge(heldSecret{secretUse: secretUse{secret: k.propose()}})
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
		h.hasOverrides = k.staff != nil && k.staff.UsesSecret(h.Value)
	}
	if r != nil {
		now := time.Now()
		decided, lasts := r.counter.Activity()
		k.secrets.count(now.UnixMilli(), activity{decided, now.Add(lasts).UnixMilli(), tableUntil(r.counter)})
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
	before := k.outline
	if k.outline = k.secrets.outline(); slices.Equal(k.outline, before) {
		return
	}
	if len(k.outline) > max(1, len(before)) {
		k.deps.Log.Info("key limits: this node has met counts or overrides under another secret of the key hash; they stay in force", "secrets", len(k.outline))
	}
	if k.publishLocked(); r != nil {
		r.tellSoon()
		signal(r.newSecret)
	}
}

// maySettleLocked reports whether the node has only proposals, and every member has been heard or has had the time.
func (k *Keys) maySettleLocked(r *run) bool {
	if slices.ContainsFunc(k.secrets.list, func(h heldSecret) bool { return h.settled() }) {
		return false
	}
	k.secrets.sort()
	unheard := func(name string) bool { return name != k.deps.Name && !r.heard[name] }
	return k.deps.Now()-r.began > proposeFor || k.setting.Members != nil && !slices.ContainsFunc(k.setting.Members, unheard)
}

func (k *Keys) reportLost(h heldSecret) {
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
	return keylimit.NewFormer(list, k.staff)
}

// note is what nodes tell each other. Unknown fields are ignored. v0.3.0 knows the first four.
type note struct {
	Low    uint64 `msgpack:"l"`
	High   uint64 `msgpack:"h"`
	Born   uint64 `msgpack:"b"`
	Limits bool   `msgpack:"k"` // the sender has key limits
	// Set has the current secret again, and then the former ones.
	Set   []toldSecret `msgpack:"s,omitempty"`
	Reply bool         `msgpack:"r,omitempty"`
}

// toldSecret is a heldSecret on the wire. The end of its counts is relative, since clocks differ.
type toldSecret struct {
	Value      []byte `msgpack:"v"`
	Born       uint64 `msgpack:"b"`
	CountsLeft int64  `msgpack:"c,omitempty"` // ms
	UsedAt     int64  `msgpack:"u,omitempty"`
	Overrides  bool   `msgpack:"o,omitempty"` // the sender has some
}

func (n *note) secret() secret {
	s := secret{Born: n.Born}
	binary.LittleEndian.PutUint64(s.Value[:], n.Low)
	binary.LittleEndian.PutUint64(s.Value[8:], n.High)
	return s
}

func (n *note) valid() bool {
	return len(n.Set) <= keylimit.MaxSecrets && !slices.ContainsFunc(n.Set, func(t toldSecret) bool { return len(t.Value) != len(keylimit.Secret{}) })
}

// secrets returns what a note tells. v0.3.0 does not say what exists under its secret, so that is assumed
// to be anything, unless it is a proposal.
func (n *note) secrets(now int64) (list []heldSecret) {
	if len(n.Set) == 0 {
		h := heldSecret{secretUse: secretUse{secret: n.secret()}}
		if h.settled() {
			h.CountsUntil, h.UsedAt = now+count.LastingPeriod.Milliseconds(), now // the table does not show the end of shorter counts
			h.overridesUntil, h.opaqueUntil = now+toldFor, now+toldFor
		}
		return []heldSecret{h}
	}
	for _, t := range n.Set {
		h := heldSecret{secretUse: secretUse{secret: secret{keylimit.Secret(t.Value), t.Born}, UsedAt: t.UsedAt}}
		if t.CountsLeft > 0 {
			h.CountsUntil = now + min(t.CountsLeft, int64(leftMost))
		}
		if t.Overrides {
			h.overridesUntil = now + toldFor
		}
		list = append(list, h)
	}
	return list
}

// lacks reports whether the sender, of this release, has not told of one of these secrets.
func (n *note) lacks(ours []toldSecret) bool {
	return len(n.Set) > 0 && slices.ContainsFunc(ours, func(our toldSecret) bool {
		return !slices.ContainsFunc(n.Set, func(t toldSecret) bool { return slices.Equal(t.Value, our.Value) })
	})
}

func (k *Keys) noteLocked() *note {
	current, now := k.secrets.current(), time.Now().UnixMilli()
	n := &note{Low: binary.LittleEndian.Uint64(current.Value[:]), High: binary.LittleEndian.Uint64(current.Value[8:]), Born: current.Born, Limits: k.setting.needsCounter()}
	for _, h := range k.secrets.list {
		n.Set = append(n.Set, toldSecret{h.Value[:], h.Born, max(0, h.CountsUntil-now), h.UsedAt, h.hasOverrides})
	}
	return n
}

func (n *note) bytes() []byte {
	b, _ := msgpack.Marshal(n) // numbers and bytes always fit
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
		case <-r.newNote:
		case <-time.After(clock.UntilBeat(tickEvery)):
		}
	}
}

func (k *Keys) notesDue(r *run) (members []string, packet []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.deps.Now()
	if now < r.noteAt && now-r.began > proposeFor && k.secrets.current().settled() {
		return nil, nil
	}
	k.updateSecretsLocked(r)
	r.noteAt = now + noteEvery
	return k.setting.Members, k.noteLocked().bytes()
}

func (k *Keys) receiveNote(from string, packet []byte) {
	var n note
	if decode.Msgpack(packet, &n) != nil || !n.valid() {
		return
	}
	if reply := k.takeNote(from, &n); reply != nil {
		k.deps.Mux.Send(from, peer.Secrets, reply.bytes())
	}
}

// takeNote returns a reply if the sender's current secret is the worse one, or if it lacks one. A node outside
// the roster gets that reply too, since it needs the secrets in order to join. But its own are not taken
// until it is a member, like its overrides.
func (k *Keys) takeNote(from string, n *note) (reply *note) {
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
	if now := time.Now().UnixMilli(); member {
		before := k.secrets.current()
		for _, h := range n.secrets(now) {
			k.secrets.merge(h)
		}
		k.secrets.hear(now, from, n.secret().Value)
		if !before.settled() {
			r.heard[from] = true
		}
		if !before.settled() || len(k.secrets.list) > 1 || k.secrets.current() != before {
			k.updateSecretsLocked(r)
		}
	}
	reply = k.noteLocked()
	if reply.Reply = true; k.secrets.current().beats(n.secret()) || !n.Reply && n.lacks(reply.Set) {
		return reply
	}
	return nil
}
