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

// identify sets st.rule and st.key, which identify the limit and the caller of a descriptor, and
// leaves the key's text in c.name. This work is normally needed only for calls that are refused or
// logged. Once an operator has overridden the limit of any key, it is needed for every call.
func (s *Service) identify(c *Call, st *Status, m tree.Match) bool {
	set := s.rules()
	if set == nil {
		return false
	}
	if origin := m.Rule(); origin != (tree.Rule{}) {
		st.rule = set.ofTree(origin)
	} else { // the request supplied its own limit
		st.rule, _ = set.of(c.Domain, m.Entries())
	}
	c.name = st.rule.appendKey(c.name[:0], m.Entries())
	st.key = st.rule.Hash(c.name)
	return true
}

// withOverride returns m, the match of descriptor i. If an operator has overridden the caller's
// limit with `subak key`, the result has that limit instead of the configured one.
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

// reportRefusals records, for `subak top`, the descriptors that caused an evaluated call to be
// refused, or would have without shadow mode.
func (s *Service) reportRefusals(c *Call) {
	for i := 0; i < len(c.Statuses) && (c.Over || c.Shadowed); i++ {
		st := &c.Statuses[i]
		if !st.Exceeded {
			continue
		}
		// Quotas are alternatives, so an exhausted one has refused nothing if the call passed on another.
		passedOnOtherQuota := st.Over && st.quota && !c.Over && !c.Settings.Shadow
		if !passedOnOtherQuota && s.identify(c, st, st.match) {
			st.rule.Report(keylimit.Refused, st.key, c.name, st.rule.public)
			s.recent.put(st)
		}
	}
}

// Log adds the key and limit of one status of an evaluated call to the call's access log entry.
func (s *Service) Log(c *Call, st *Status, e *accesslog.Entry) {
	if st == nil || !s.identify(c, st, st.match) {
		return
	}
	e.KeyLimit = st.rule.Name
	e.KeyID = st.key.ID
	e.KeyRemaining = int64(st.Remaining)
	e.KeyAmount = amountOf(st.Limit)
	e.KeyBlocked = st.Limit.Requests == 0
	e.KeySource = string(st.rule.Source(st.key, ""))
	if st.rule.public {
		e.Key = string(c.name)
	}
	s.recent.put(st)
}

// recentCallers caches the counter names of recently refused or logged callers, by key hash. It
// lets an operator who has only a key's fingerprint (hash) look up the key's count, since the
// counter's name contains the descriptor's values and cannot be derived from the hash. The names
// never leave this node's memory.
type recentCallers [1024]struct {
	mu      sync.Mutex
	key     uint64
	counter []byte
}

// counterBytesMax is the maximum length of a counter name in recentCallers.
const counterBytesMax = 1024

func (r *recentCallers) put(st *Status) {
	slot := &r[st.key.ID%uint64(len(r))]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	if slot.key != st.key.ID {
		slot.key, slot.counter = st.key.ID, st.match.AppendCounter(slot.counter[:0])
		if len(slot.counter) > counterBytesMax {
			slot.counter = nil
		}
	}
}

// Caller identifies one key of a rule, such as one user.
type Caller struct {
	Rule    *Rule
	Key     keylimit.Key
	Text    string // the key's text, if it is known and not secret
	counter []byte // the counter's name; nil if only the key's hash is known
}

// ByHash returns the caller with the given key hash. Its counter can be found only if this node has
// recently refused or logged the caller.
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

// limit returns the caller's configured limit or override. A request may still supply a different
// limit.
func (c Caller) limit() (l tree.Limit) {
	if !c.Rule.IsDomain() {
		l = *c.Rule.treeRule.Limit()
	}
	if allowed, _ := c.Rule.AllowedFor(c.Key, ""); allowed != &c.Rule.Default {
		l = applyOverride(l, allowed)
	}
	return l
}

// claims returns references to the caller's counters for the current window. It returns the counter
// for the time unit in the parameter only or, if that is 0, a counter for every unit.
func (c Caller) claims(only tree.Unit) (claims []keylimit.Charge) {
	s := c.Rule.set.service
	call, now := Call{Settings: s.settings.Load()}, s.deps.Wall()
	for u := tree.Second; u <= tree.Week && c.Countable(); u++ {
		if only == 0 || only == u {
			length, left := call.setNamePrefix(u, now)
			claims = append(claims, c.Rule.set.sums.NewCharge(append(call.name, c.counter...), int64(c.limit().Requests), length, left+expiryGrace))
		}
	}
	return claims
}

// Count returns the caller's hits in the current window of its limit, including refused hits, and
// the time until the window ends. If the caller has no configured limit, it returns the maximum
// over the windows of all units. It adds no hits, and ok is false if the count is unavailable.
func (c Caller) Count(ctx context.Context) (hits int64, renews time.Duration, ok bool) {
	claims := c.claims(c.limit().Unit)
	if len(claims) == 0 || !c.Rule.set.sums.Inspect(ctx, claims) {
		return 0, 0, false
	}
	for i := range claims {
		hits = max(hits, claims[i].Total())
	}
	return hits, claims[0].Rule.WindowLeft - expiryGrace, true
}

// Reset subtracts all hits from the caller's current windows, as a refund would. If the counts are
// unavailable, it changes nothing and returns false.
func (c Caller) Reset(ctx context.Context) bool {
	sums, claims := c.Rule.set.sums, c.claims(0)
	if len(claims) == 0 || !sums.Inspect(ctx, claims) {
		return false
	}
	for i := range claims {
		if hits := claims[i].Total(); hits > 0 {
			sums.Subtract(ctx, &claims[i], hits)
		}
	}
	return sums.Inspect(ctx, claims) // read again, so that Reset returns only after the subtraction
}
