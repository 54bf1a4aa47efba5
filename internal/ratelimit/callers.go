package ratelimit

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// identify gives a status its rule and key, and leaves the key's text in c.name. Only calls that
// are refused or logged need that, unless some key has an override.
func (s *Service) identify(c *Call, st *Status, m tree.Match) bool {
	set := s.rules()
	if set == nil {
		return false
	}
	if origin := m.Rule(); origin != (tree.Rule{}) {
		st.rule = set.ofTree(origin)
	} else { // the descriptor brought its own limit
		st.rule, _ = set.of(c.Domain, m.Entries())
	}
	c.name = st.rule.appendKey(c.name[:0], m.Entries())
	st.key = st.rule.Hash(c.name)
	return true
}

// withOverride gives the match of the i-th descriptor the limit that subak key has set for its caller.
func (s *Service) withOverride(c *Call, i int, m tree.Match) tree.Match {
	st := &c.Statuses[i]
	if m.Limit == nil || !s.deps.Keys.Sums().HasOverrides() || !s.identify(c, st, m) {
		return m
	}
	if allowed, _ := st.rule.AllowedFor(st.key, ""); allowed != &st.rule.Default {
		st.own, st.blocked = applyOverride(*m.Limit, allowed), allowed.Blocked
		m.Limit = &st.own
	}
	return m
}

// reportRefusals tells subak top of the descriptors for which a judged call is refused, or would be.
func (s *Service) reportRefusals(c *Call) {
	for i := 0; i < len(c.Statuses) && (c.Over || c.Shadowed); i++ {
		st := &c.Statuses[i]
		refuses := st.Exceeded && (!st.Over || !st.quota || c.Over || c.Settings.Shadow)
		if refuses && s.identify(c, st, st.match) {
			st.rule.Report(keylimit.Refused, st.key, c.name, st.rule.public)
			s.recent.put(st)
		}
	}
}

// Log adds the caller of one of a judged call's statuses to the call's line of the access log.
func (s *Service) Log(c *Call, st *Status, e *accesslog.Entry) {
	if st == nil || !s.identify(c, st, st.match) {
		return
	}
	e.KeyLimit, e.KeyID, e.KeyRemaining = st.rule.Name, st.key.ID, int64(st.Remaining)
	e.KeyAmount, e.KeyBlocked, e.KeySource = amountOf(st.Limit), st.Limit.Requests == 0, string(st.rule.Source(st.key, ""))
	if st.rule.public {
		e.Key = string(c.name)
	}
	s.recent.put(st)
}

// recentCallers has the counters' names of the callers that were last refused or logged. A counter
// is found by a descriptor's values, so without this a fingerprint would not lead to its count. The
// names stay in this node's memory.
type recentCallers [1024]struct {
	mu      sync.Mutex
	key     uint64
	counter []byte
}

// counterBytesMax bounds the memory of recentCallers.
const counterBytesMax = 1024

func (r *recentCallers) put(st *Status) {
	slot := &r[st.key.ID%uint64(len(r))]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	if slot.key != st.key.ID {
		if slot.key, slot.counter = st.key.ID, st.match.AppendCounter(slot.counter[:0]); len(slot.counter) > counterBytesMax {
			slot.counter = nil
		}
	}
}

// Caller is one key of a rule.
type Caller struct {
	Rule    *Rule
	Key     keylimit.Key
	Text    string // of the key, if that is known and may be shown
	counter []byte // nil if only the hash is known
}

// ByHash returns the caller with a key's hash. Its count can be found only if this node has
// refused or logged it lately.
func (r *Rule) ByHash(key uint64) Caller {
	recent := &r.set.service.recent
	slot, c := &recent[key%uint64(len(recent))], Caller{Rule: r, Key: r.ByID(key)}
	slot.mu.Lock()
	defer slot.mu.Unlock()
	if slot.key == key {
		c.counter = slices.Clone(slot.counter)
	}
	return c
}

// Countable reports whether Count and Reset can find the caller's counter.
func (c Caller) Countable() bool { return c.counter != nil }

// limit returns what applies to the caller, unless a descriptor brings its own limit.
func (c Caller) limit() (l tree.Limit) {
	if !c.Rule.IsDomain() {
		l = *c.Rule.treeRule.Limit()
	}
	if allowed, _ := c.Rule.AllowedFor(c.Key, ""); allowed != &c.Rule.Default {
		l = applyOverride(l, allowed)
	}
	return l
}

// claims returns claims on the caller's present windows: that of its limit, or those of all units.
func (c Caller) claims(only tree.Unit) (claims []keylimit.Claim) {
	s := c.Rule.set.service
	call, now := Call{Settings: s.settings.Load()}, s.deps.Wall()
	for u := tree.Second; u <= tree.Week && c.Countable(); u++ {
		if only == 0 || only == u {
			length, left := call.setNamePrefix(u, now)
			claims = append(claims, c.Rule.set.sums.Claim(append(call.name, c.counter...), int64(c.limit().Requests), length, left+expiryGrace))
		}
	}
	return claims
}

// Count returns the caller's hits in the present window of its limit, those that were refused included,
// and the time until that window ends. Without a limit it returns the most hits in any window. It
// adds nothing, and reports false if the count cannot be had.
func (c Caller) Count(ctx context.Context) (hits int64, renews time.Duration, ok bool) {
	claims := c.claims(c.limit().Unit)
	if len(claims) == 0 || !c.Rule.set.sums.Look(ctx, claims) {
		return 0, 0, false
	}
	for i := range claims {
		hits = max(hits, claims[i].Total())
	}
	return hits, claims[0].Rule.Left - expiryGrace, true
}

// Reset takes all hits off the caller's present windows, as a refund would. It reports false, and
// changes nothing, if their counts cannot be had.
func (c Caller) Reset(ctx context.Context) bool {
	sums, claims := c.Rule.set.sums, c.claims(0)
	if len(claims) == 0 || !sums.Look(ctx, claims) {
		return false
	}
	for i := range claims {
		if hits := claims[i].Total(); hits > 0 {
			sums.Subtract(ctx, &claims[i], hits)
		}
	}
	return sums.Look(ctx, claims) // the answer follows the subtraction
}
