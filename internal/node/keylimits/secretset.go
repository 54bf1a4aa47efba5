package keylimits

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
)

// The hash secrets of a cluster form a set, which nodes merge. New requests are counted under the
// current secret. Former secrets are kept while counts, overrides or tags exist under them (see
// keylimit.Former).
//
// The current secret is the one with the lowest Born. It should be the one whose state matters most,
// because keys under a former secret cost a second lookup. If it is not, a node promotes the preferred
// secret by lowering its Born, and all nodes then switch to it. The preferred secret is:
//
//   - a secret that has state and that a majority of the members uses, so that booting an old
//     machine does not replace the secret of a live cluster;
//   - or else any secret that has state, so that an empty node never replaces it.
//
// Nodes enforce the same limits whichever secret is current.

// Times in this file are milliseconds of the node's own wall clock.
const (
	// countsSlack is added to the expiry time of the counts under a secret, since replicated counts
	// expire slightly later than the originals. A later expiry time from a peer is ignored unless
	// it differs by more than countsStep. Otherwise the network delay of each broadcast would keep
	// extending the time.
	countsSlack = int64(time.Minute / time.Millisecond)
	countsStep  = countsSlack / 6
	// peerStateTTL is how long a secret is kept after a peer reported overrides under it. This
	// leaves time to fetch the overrides.
	peerStateTTL = int64(time.Minute / time.Millisecond)
	// A member counts as using a hash secret once it has announced that secret as its current one
	// for usingAfter milliseconds. It stops counting after usingFor milliseconds without a message, or longer in a large
	// cluster, where it must be able to miss one broadcast.
	usingAfter, usingFor = 1500, 5000
	// promoteEvery is the minimum interval at which a node makes another secret the current one, by
	// lowering that secret's Born. It keeps nodes that disagree about which secret the majority
	// uses from continually overriding each other.
	promoteEvery = int64(time.Minute / time.Millisecond)
)

// secret is a secret of the key hash, with its rank. It must never appear in the status or the log.
type secret struct {
	Value keylimit.Secret `json:"value"`
	// Born ranks the secrets, lowest first. It starts as the wall time in milliseconds at which a
	// node settled on the secret, and is 0 for a proposal. It is compared only with other Born
	// values, so all nodes compute the same order.
	Born uint64 `json:"born"`
}

func (s secret) settled() bool { return s.Born != 0 }

// compare orders secrets by Born, and then by value. Subtracting 1 makes the Born of 0, which marks
// a secret that is not in use yet, wrap around and come last.
func (s secret) compare(other secret) int {
	return cmp.Or(cmp.Compare(s.Born-1, other.Born-1), bytes.Compare(s.Value[:], other.Value[:]))
}

func (s secret) precedes(other secret) bool { return s.compare(other) < 0 }

// secretUse is a secret together with a summary of the counts under it.
type secretUse struct {
	secret
	// CountsUntil is when the last count under this secret expires, or 0. A count's ID does not
	// reveal its secret, so this is derived from the requests that nodes have decided.
	CountsUntil int64 `json:"counts_until,omitempty"`
	// UsedAt is when any node last decided a request under this secret.
	UsedAt int64 `json:"used_at,omitempty"`
	// HasTags is set once any node has signed the ID of an object with this secret. Clients may keep
	// an ID for any time, so it is never cleared.
	HasTags bool `json:"has_tags,omitempty"`
	// UnsaltedFor names the gossip keys that the secret's unsalted key for clearances lasts as long as; see
	// clearance.go. It is empty until a node binds the secret to its gossip keys.
	UnsaltedFor gossipKeyIDs `json:"unsalted_for,omitempty"`
}

// secretEntry is an element of a secretSet.
type secretEntry struct {
	secretUse
	hasOverrides   bool  // at this node
	overridesUntil int64 // until this time, overrides under the secret may still arrive
	// Until opaqueUntil, any count in the table may belong to the secret.
	opaqueUntil int64
}

func (e *secretEntry) hasState(now int64) bool {
	return now < e.CountsUntil || e.HasTags || e.hasOverrides || now < e.overridesUntil
}

func (e *secretEntry) extend(until int64) {
	if until > e.CountsUntil+countsStep {
		e.CountsUntil = until
	}
}

// memberSecret tracks which secret one member announces as current.
type memberSecret struct {
	named           keylimit.Secret
	since, lastSeen int64
	using           *keylimit.Secret // the last secret that the member announced for at least usingAfter
}

// secretSet holds the hash secrets that a node knows. It does no I/O.
type secretSet struct {
	list          []secretEntry // the current one first
	memberSecrets map[string]memberSecret
	promotedAt    int64
}

// current returns the zero secret if there is none.
func (s *secretSet) current() secret {
	if len(s.list) == 0 {
		return secret{}
	}
	return s.list[0].secret
}

func (s *secretSet) find(value keylimit.Secret) *secretEntry {
	if i := slices.IndexFunc(s.list, func(h secretEntry) bool { return h.Value == value }); i >= 0 {
		return &s.list[i]
	}
	return nil
}

// merge adds a secret, or updates its entry. It does not reorder the list; update does.
func (s *secretSet) merge(in secretEntry) {
	h := s.find(in.Value)
	if h == nil {
		s.list = append(s.list, in)
		return
	}
	if in.precedes(h.secret) {
		h.Born = in.Born
	}
	h.extend(in.CountsUntil)
	h.HasTags = h.HasTags || in.HasTags
	h.UnsaltedFor = cmp.Or(h.UnsaltedFor, in.UnsaltedFor)
	h.UsedAt = max(h.UsedAt, in.UsedAt)
	h.overridesUntil = max(h.overridesUntil, in.overridesUntil)
	h.opaqueUntil = max(h.opaqueUntil, in.opaqueUntil)
}

// activity summarizes the counter's work since it was last polled.
type activity struct {
	decided     bool
	openedUntil int64 // when the counts that this node's requests created expire, or 0
	tableUntil  int64 // when the last persistent count in the table expires, under any secret
}

// recordActivity attributes the counter's recent activity to the current secret.
func (s *secretSet) recordActivity(now int64, a activity) {
	current := &s.list[0]
	if a.decided {
		current.UsedAt = now
	}
	if a.openedUntil > now {
		current.extend(a.openedUntil + countsSlack)
	}
	// Extend each secret's lifetime to the latest expiry in the table, because usage carried into
	// later windows (debt) is visible only there. Skip secrets that have no counts: the table also
	// has copies from other nodes, which may be under any secret.
	for i := range s.list {
		h := &s.list[i]
		isCurrentWithCounts := i == 0 && now < h.CountsUntil
		mayOwnAnyCount := now < h.opaqueUntil
		if a.tableUntil > now && (isCurrentWithCounts || mayOwnAnyCount) {
			h.extend(a.tableUntil + countsSlack)
		}
	}
}

// recordMemberSecret records the secret that a member announced as its current one.
func (s *secretSet) recordMemberSecret(now int64, member string, value keylimit.Secret) {
	if s.memberSecrets == nil {
		s.memberSecrets = map[string]memberSecret{}
	}
	u, known := s.memberSecrets[member]
	if !known || u.named != value {
		u.named, u.since = value, now
	}
	u.lastSeen = now
	if now-u.since >= usingAfter && (u.using == nil || *u.using != value) {
		u.using = new(value)
	}
	s.memberSecrets[member] = u
}

// usedByMajority reports whether a majority of the members uses a hash secret. If this node is not
// a member, one member is enough. Members ignore the secrets of a non-member, so they would miss
// any request that this node counted under a secret of its own.
func (s *secretSet) usedByMajority(value keylimit.Secret, self string, members []string) bool {
	outside, using := !slices.Contains(members, self), 0
	for _, name := range members {
		u, seen := s.memberSecrets[name]
		if seen && outside && u.named == value {
			return true
		}
		if u.using != nil && *u.using == value {
			using++
		}
	}
	return 2*using > len(members)
}

// update chooses the current hash secret, and drops former secrets under which no counts, tags or
// overrides exist. It returns the secrets that are still needed but had to be dropped because there
// were more than keylimit.MaxSecrets.
func (s *secretSet) update(now int64, self string, members []string) (lost []secretEntry) {
	silence := max(usingFor, time.Duration(broadcastInterval(len(members), 1, false)).Milliseconds()*5/2)
	maps.DeleteFunc(s.memberSecrets, func(_ string, u memberSecret) bool { return now-u.lastSeen > silence })
	s.recordMemberSecret(now, self, s.current().Value)
	s.sort()
	eligible := func(h secretEntry) bool { return h.settled() && h.hasState(now) }
	//mutant:live-secret-stays set -1
	best := slices.IndexFunc(s.list, func(h secretEntry) bool { return eligible(h) && s.usedByMajority(h.Value, self, members) })
	if best < 0 {
		best = slices.IndexFunc(s.list, eligible)
	}
	if first := s.list[0].Born; best > 0 && first > 1 && now-s.promotedAt >= promoteEvery {
		s.list[best].Born, s.promotedAt = first-1, now
		s.sort()
	}
	for i := range s.list {
		if h := &s.list[i]; h.CountsUntil <= now {
			h.CountsUntil = 0
		}
	}
	former := slices.DeleteFunc(s.list[1:], func(h secretEntry) bool {
		//mutant:keep-secrets set true
		return !h.hasState(now)
	})
	kept := min(len(former), keylimit.MaxSecrets-1)
	lost = slices.Clone(former[kept:])
	s.list = s.list[:1+kept]
	return lost
}

func (s *secretSet) sort() {
	slices.SortFunc(s.list, func(a, b secretEntry) int { return a.compare(b.secret) })
}

// snapshot returns the secrets as they are published to requests and saved. It omits the usage
// times of the current secret, which change constantly and can be recomputed from the saved counts
// after a restart.
func (s *secretSet) snapshot() []secretUse {
	var list []secretUse
	for i, h := range s.list {
		if i == 0 {
			h.CountsUntil, h.UsedAt = 0, 0
		}
		list = append(list, h.secretUse)
	}
	return list
}
