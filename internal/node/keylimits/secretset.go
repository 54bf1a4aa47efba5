package keylimits

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
)

// The secrets of a cluster are a set, which nodes merge. New requests are counted under the current one,
// and the former ones are kept while counts or overrides exist under them (see keylimit.Former).
//
// The current secret is the one with the lowest Born, which is the rule of v0.3.0 too. That release knows no
// former secrets, so the current one should be the one whose state matters most. When it is not, a node gives
// the better one a lower Born. All releases then follow, and so does a rollback. The better one is:
//
//   - one with state that a majority of the members is using, so that an old machine that boots does not
//     replace the secret of a live cluster;
//   - or else any with state, so that an empty node does not replace anything.
//
// Nodes of this release enforce the same limits whichever secret is current.

// Times in this file are ms of the node's own wall clock.
const (
	// countsSlack is added to the end of a secret's counts, since copies end a little later than the
	// original. Ends within countsStep are taken for the same, or each note's delay would extend them.
	countsSlack = int64(time.Minute / time.Millisecond)
	countsStep  = countsSlack / 6
	// peerStateTTL is how long a secret is kept for the overrides that a peer has under it. They are fetched meanwhile.
	peerStateTTL = int64(time.Minute / time.Millisecond)
	// A member is using a secret once it has named it for usingAfter, until it is silent for usingFor.
	usingAfter, usingFor = 1500, 5000
	// promoteEvery bounds how often a node lowers a Born. So nodes that disagree on the majority stop competing.
	promoteEvery = int64(time.Minute / time.Millisecond)
)

// secret never appears in the status or the log.
type secret struct {
	Value keylimit.Secret `json:"value"`
	// Born orders the secrets. It begins as the wall clock, in ms, of the node that settled it, and is 0 for
	// a proposal. It is only compared with other such values, so all nodes find the same order.
	Born uint64 `json:"born"`
}

func (s secret) settled() bool { return s.Born != 0 }

// compare is a total order. The 0 of a proposal wraps around to come last.
func (s secret) compare(other secret) int {
	return cmp.Or(cmp.Compare(s.Born-1, other.Born-1), bytes.Compare(s.Value[:], other.Value[:]))
}

func (s secret) precedes(other secret) bool { return s.compare(other) < 0 }

// secretUse is a secret and what was counted under it.
type secretUse struct {
	secret
	// CountsUntil is when the last count under it has ended, or 0. The ID of a count does not show its
	// secret, so this follows from the requests that nodes have decided.
	CountsUntil int64 `json:"counts_until,omitempty"`
	// UsedAt is when a node last decided a request under it.
	UsedAt int64 `json:"used_at,omitempty"`
}

// secretEntry is a member of the set.
type secretEntry struct {
	secretUse
	hasOverrides   bool  // at this node
	overridesUntil int64 // overrides under it may still arrive
	// opaqueUntil is set while a node of v0.3.0 may count under it. Any count in the table may then be its own.
	opaqueUntil int64
}

func (h *secretEntry) hasState(now int64) bool {
	return now < h.CountsUntil || h.hasOverrides || now < h.overridesUntil
}

func (h *secretEntry) extend(until int64) {
	if until > h.CountsUntil+countsStep {
		h.CountsUntil = until
	}
}

// memberSecret is what one member has named as its current secret.
type memberSecret struct {
	named           keylimit.Secret
	since, lastSeen int64
	using           *keylimit.Secret // the last one that it has named for long enough
}

// secretSet is the secrets that a node knows. It is pure.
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

// merge takes in a secret. It does not change the order; update does.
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
	h.UsedAt, h.overridesUntil, h.opaqueUntil = max(h.UsedAt, in.UsedAt), max(h.overridesUntil, in.overridesUntil), max(h.opaqueUntil, in.opaqueUntil)
}

// activity is what the node's counter has done since the last look.
type activity struct {
	decided     bool
	openedUntil int64 // when the counts end that this node's requests have opened, or 0
	tableUntil  int64 // when the last lasting count in its table ends, under whichever secret
}

// recordActivity notes activity, which was under the current secret.
func (s *secretSet) recordActivity(now int64, a activity) {
	current := &s.list[0]
	if a.decided {
		current.UsedAt = now
	}
	if a.openedUntil > now {
		current.extend(a.openedUntil + countsSlack)
	}
	// Only the table shows debts. But it also has copies from other nodes, so it says nothing about a
	// secret under which nobody has counted.
	for i := range s.list {
		if h := &s.list[i]; a.tableUntil > now && (i == 0 && now < h.CountsUntil || now < h.opaqueUntil) {
			h.extend(a.tableUntil + countsSlack)
		}
	}
}

// recordMemberSecret notes the secret that a member has named as its current one.
func (s *secretSet) recordMemberSecret(now int64, member string, value keylimit.Secret) {
	if s.memberSecrets == nil {
		s.memberSecrets = map[string]memberSecret{}
	}
	u, known := s.memberSecrets[member]
	if !known || u.named != value {
		u.named, u.since = value, now
	}
	if u.lastSeen = now; now-u.since >= usingAfter && (u.using == nil || *u.using != value) {
		u.using = new(value)
	}
	s.memberSecrets[member] = u
}

// usedByMajority reports whether most members are using a secret. A node outside the roster has no say, and
// follows any member at once: the members do not learn its secrets, so they would miss what it counts.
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

// update chooses the current secret, and drops those without state. It returns the ones that have state and
// are beyond the bound.
func (s *secretSet) update(now int64, self string, members []string) (lost []secretEntry) {
	maps.DeleteFunc(s.memberSecrets, func(_ string, u memberSecret) bool { return now-u.lastSeen > usingFor })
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
	lost, s.list = slices.Clone(former[kept:]), s.list[:1+kept]
	return lost
}

func (s *secretSet) sort() {
	slices.SortFunc(s.list, func(a, b secretEntry) int { return a.compare(b.secret) })
}

// snapshot returns what requests and the disk need. The use of the current secret is left out: it changes all
// the time, and after a restart it follows from the saved counts.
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
