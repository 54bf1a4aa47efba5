package ratelimit

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// Call holds a rate limit request and, after [Service.Evaluate], its response. Reusing a Call
// avoids allocations.
type Call struct {
	Domain      string
	Hits        uint64 // default for descriptors without their own Hits; 0 means 1
	Descriptors []Descriptor

	Statuses []Status // one per descriptor
	// Over is set if the overall code is OVER_LIMIT. Shadowed is set if a limit was exceeded, but
	// shadow mode suppressed the refusal.
	Over, Shadowed bool
	Settings       *Settings // the settings that Evaluate used

	replaced map[string]bool
	models   map[model]bool // cleared after each use, because the strings in its keys alias the request's buffer
	claims   []keylimit.Charge
	claimOf  map[uint64]int // index into claims, by counter ID
	name     []byte
}

// Descriptor is one descriptor of a request.
type Descriptor struct {
	Entries []tree.Entry
	Hits    uint64
	HasHits bool // Hits is set explicitly, and applies even if it is 0
	Refund  bool // the hits are subtracted from the count
	// Limit overrides the configured limit if HasLimit is set.
	Limit    tree.Limit
	HasLimit bool
}

// Status is the result for one descriptor.
type Status struct {
	Limit     *tree.Limit // nil if nothing was counted
	Over      bool        // the descriptor's code is OVER_LIMIT
	Exceeded  bool        // the limit is exceeded, regardless of shadow mode
	Known     bool        // the descriptor matches a rule, or has its own limit
	Unlimited bool
	Remaining uint32
	Reset     int64 // seconds until the window ends

	match   tree.Match
	hits    int64 // the hits in the request
	adds    int64 // the hits that are actually added to the counter
	rule    *Rule // rule and key are set by identify
	key     keylimit.Key
	own     tree.Limit // storage for Limit if the caller has an override
	blocked bool       // an override blocks the caller; its hits are not counted
	claim   int
	ahead   int64 // hits that earlier descriptors of the call add to the same counter
	refund  bool
	quota   bool
	spent   bool // the limit is in quota mode, and it or another quota for the same AI model is exceeded
}

// Errors that Evaluate returns while the node is not ready. All other errors mean an invalid
// request.
var (
	ErrNoTree    = errors.New("this node has no rate limit configuration yet")
	ErrNoCounter = errors.New("this node cannot count yet: it has not met its cluster")
)

// Evaluate counts the hits of a call, and fills in its response. It waits only briefly for other
// nodes.
func (s *Service) Evaluate(ctx context.Context, c *Call) error {
	s.calls.Add(1)
	c.Settings = s.settings.Load()
	if err := s.match(c); err != nil {
		s.stats.ServiceError.Add(1)
		return err
	}
	if err := s.count(ctx, c); err != nil {
		s.stats.RedisError.Add(1)
		return err
	}
	c.setOverallCode()
	if c.Over && c.Settings.Shadow {
		c.Over, c.Shadowed = false, true
		s.stats.GlobalShadowMode.Add(1)
	}
	s.reportRefusals(c)
	return nil
}

// match finds the limit of every descriptor.
func (s *Service) match(c *Call) error {
	t := s.Tree()
	switch {
	case c.Domain == "":
		return errors.New("the call has no domain")
	case len(c.Descriptors) == 0:
		return errors.New("the call has no descriptors")
	case t == nil:
		return ErrNoTree
	}
	c.Statuses = slices.Grow(c.Statuses[:0], len(c.Descriptors))[:len(c.Descriptors)]
	clear(c.Statuses)
	clear(c.replaced)
	known := t.Has(c.Domain)
	for i := range c.Descriptors {
		switch d := &c.Descriptors[i]; {
		case !known:
			s.stats.DomainNotFound(c.Domain)
		case !d.HasLimit:
			c.apply(i, s.withOverride(c, i, t.Match(c.Domain, d.Entries)))
		case d.Limit.Unit.Seconds() == 0:
			return errors.New("the limit of a descriptor has no known unit")
		default:
			c.apply(i, s.withOverride(c, i, tree.Override(c.Domain, d.Entries, &d.Limit)))
		}
	}
	for i := 0; i < len(c.Statuses) && len(c.replaced) > 0; i++ {
		if st := &c.Statuses[i]; st.Limit != nil && st.Limit.Name != "" && c.replaced[st.Limit.Name] {
			st.Limit = nil
		}
	}
	return nil
}

func (c *Call) apply(i int, m tree.Match) {
	c.Statuses[i].Known = m.Limit != nil || m.Exempt
	if m.Limit == nil {
		return
	}
	m.Count()
	for _, name := range m.Limit.Replaces {
		if c.replaced == nil {
			c.replaced = map[string]bool{}
		}
		c.replaced[name] = true
	}
	d, st := &c.Descriptors[i], &c.Statuses[i]
	if m.Limit.Unlimited {
		st.Unlimited, st.Remaining = true, math.MaxUint32
		return
	}
	hits := max(c.Hits, 1)
	if d.HasHits {
		hits = d.Hits
	}
	st.match = m
	st.Limit = m.Limit
	st.hits = int64(min(hits, keylimit.MaxAdd))
	st.refund = d.Refund
}

// setOverallCode marks the call as over the limit in two cases: if any descriptor with an ordinary
// limit is over that limit, or if all descriptors with limits in quota mode are exhausted.
func (c *Call) setOverallCode() {
	c.Over, c.Shadowed = false, false
	c.evaluateQuotas()
	var spent, left bool
	for i := range c.Statuses {
		st := &c.Statuses[i]
		c.Shadowed = c.Shadowed || st.Exceeded && !st.Over
		c.Over = c.Over || st.Over && !st.quota
		spent, left = spent || st.spent, left || st.quota && !st.spent
	}
	c.Over = c.Over || spent && !left
}

// Closest returns the status of the limit that is closest to being exceeded, for the response
// headers, or nil. It prefers the last exceeded limit that is not in quota mode. Otherwise it
// returns the first status with the lowest remaining count.
func (c *Call) Closest() (closest *Status) {
	least := uint32(math.MaxUint32)
	for i := range c.Statuses {
		st := &c.Statuses[i]
		if st.Limit == nil { // nothing was counted
			continue
		}
		refusesCall := st.Over && !st.quota // an exhausted quota may have an alternative
		if refusesCall || st.Remaining < least {
			closest, least = st, st.Remaining
		}
	}
	return closest
}

// ClosestByUnit returns, for each time unit, the first status with the lowest remaining count, or
// nil.
func (c *Call) ClosestByUnit() (closest [tree.Week + 1]*Status) {
	for i := range c.Statuses {
		st := &c.Statuses[i]
		if st.Limit == nil {
			continue
		}
		if least := &closest[st.Limit.Unit]; *least == nil || st.Remaining < (*least).Remaining {
			*least = st
		}
	}
	return closest
}
