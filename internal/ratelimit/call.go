package ratelimit

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// Call is a request, and after [Service.Evaluate] its answer. It may be used again, and then allocates
// nothing.
type Call struct {
	Domain      string
	Hits        uint64 // of descriptors without their own; 0 means 1
	Descriptors []Descriptor

	Statuses []Status // by descriptor
	// Over is the overall code. Shadowed says that a shadow mode has hidden an excess.
	Over, Shadowed bool
	Settings       *Settings // by which it was judged

	replaced map[string]bool
	models   map[model]bool // empty between calls, since its strings are the request's
	claims   []keylimit.Claim
	claimOf  map[uint64]int // by ID
	name     []byte
}

// Descriptor is one descriptor of a request.
type Descriptor struct {
	Entries []tree.Entry
	Hits    uint64
	HasHits bool // Hits counts, also if it is 0
	Refund  bool // the hits are taken off the count
	// Limit takes the place of the tree's, if HasLimit is set.
	Limit    tree.Limit
	HasLimit bool
}

// Status is the answer for one descriptor.
type Status struct {
	Limit     *tree.Limit // nil if nothing was counted
	Over      bool        // its code
	Exceeded  bool        // the same without its shadow mode
	Unlimited bool
	Remaining uint32
	Reset     int64 // seconds until the window ends

	match   tree.Match
	hits    int64 // asked for
	adds    int64 // of those, the ones that are counted
	rule    *Rule // with key, set by identify
	key     keylimit.Key
	own     tree.Limit // what Limit points to under an override
	blocked bool       // by an override; its hits are not counted
	claim   int
	ahead   int64 // what the call's earlier descriptors add to the same count
	refund  bool
	quota   bool
	spent   bool // it is a quota, and it or another of its model is over
}

// The errors of calls that cannot be judged now. All others are the caller's.
var (
	ErrNoTree    = errors.New("this node has no rate limit configuration yet")
	ErrNoCounter = errors.New("this node cannot count yet: it has not met its cluster")
)

// Evaluate counts a call, and fills in its answer. It waits only briefly for other nodes.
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
	if c.setOverallCode(); c.Over && c.Settings.Shadow {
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
	if m.Limit == nil {
		return
	}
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
	st.match, st.Limit, st.hits, st.refund = m, m.Limit, int64(min(hits, keylimit.AddMost)), d.Refund
}

// setOverallCode finds the overall code: one ordinary descriptor is over, or all quotas are spent.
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

// Closest returns the status that the response headers tell of, or nil. That is the last ordinary
// one which is over, or else the first with the least remaining.
func (c *Call) Closest() (closest *Status) {
	least := uint32(math.MaxUint32)
	for i := range c.Statuses {
		if st := &c.Statuses[i]; st.Limit != nil && (st.Remaining < least || st.Over && !st.quota) {
			closest, least = st, st.Remaining
		}
	}
	return closest
}

// ClosestByUnit returns the first status with the least remaining for each unit, or nil.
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
