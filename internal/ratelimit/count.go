package ratelimit

import (
	"cmp"
	"context"
	"encoding/binary"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/ratelimit/stats"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// expiryGrace is how long a counter is kept after its window ends, for nodes whose clocks are
// behind.
const expiryGrace = 2 * time.Second

// count adds the hits of a matched call, and gives each descriptor its status.
func (s *Service) count(ctx context.Context, c *Call) error {
	sums := s.deps.Keys.Sums()
	if sums == nil {
		return ErrNoCounter
	}
	c.claim(sums, s.deps.Wall())
	if len(c.claims) == 0 {
		return nil
	}
	by := time.Now().Add(sums.Wait)
	for i := range c.Statuses {
		if st := &c.Statuses[i]; st.Limit != nil && st.refund {
			sums.Subtract(ctx, &c.claims[st.claim], st.hits)
		}
	}
	if c.Settings.StopIncrement {
		sums.Add(ctx, by, c.claims) // reads the counts: all costs are still 0
		c.skipIncrementsIfOver()
	}
	for i := range c.Statuses {
		if st := &c.Statuses[i]; st.Limit != nil {
			cl := &c.claims[st.claim]
			st.ahead = cl.Cost
			cl.Cost = min(cl.Cost+st.adds, keylimit.MaxAdd)
		}
	}
	sums.Add(ctx, by, c.claims)
	for i := range c.Statuses {
		if st := &c.Statuses[i]; st.Limit != nil {
			cl := &c.claims[st.claim]
			s.setStatus(c, st, max(0, cl.Total()-cl.Cost)+st.ahead+st.adds)
		}
	}
	return nil
}

// claim finds the counter of every descriptor that has a limit. Equal descriptors share a counter.
func (c *Call) claim(sums *keylimit.Sums, now time.Time) {
	if c.claimOf == nil {
		c.claimOf = map[uint64]int{}
	}
	clear(c.claimOf)
	c.claims = c.claims[:0]
	for i := range c.Statuses {
		st := &c.Statuses[i]
		if st.Limit == nil {
			continue
		}
		if !st.refund && !st.blocked {
			st.adds = st.hits
		}
		length, left := c.setNamePrefix(st.Limit.Unit, now)
		st.Reset = int64((left + time.Duration(now.Nanosecond())) / time.Second)
		c.name = st.match.AppendCounter(c.name)
		cl := sums.NewCharge(c.name, int64(st.Limit.Requests), length, left+expiryGrace)
		var shared bool
		if st.claim, shared = c.claimOf[cl.ID]; !shared {
			st.claim = len(c.claims)
			c.claimOf[cl.ID] = len(c.claims)
			c.claims = append(c.claims, cl)
		}
	}
}

// setNamePrefix sets c.name to the prefix of counter names in the current window of a unit, and
// returns the window's length and remaining time. The prefix includes the window's start time, so
// nodes need not agree on the moment at which a window ends.
func (c *Call) setNamePrefix(u tree.Unit, now time.Time) (length, left time.Duration) {
	start, seconds := c.window(u, now)
	c.name = binary.AppendVarint(binary.AppendVarint(c.name[:0], start), seconds)
	c.name = append(binary.AppendUvarint(c.name, uint64(len(c.Settings.Prefix))), c.Settings.Prefix...)
	return time.Duration(seconds) * time.Second, time.Duration(start+seconds-now.Unix())*time.Second - time.Duration(now.Nanosecond())
}

// window returns the start (Unix time) and length of the current window of a unit, in seconds.
func (c *Call) window(u tree.Unit, now time.Time) (start, length int64) {
	if u == tree.Month && c.Settings.CalendarMonth {
		from, to := calendar.Calendar{}.Window(calendar.Month, now)
		return from.Unix(), to.Unix() - from.Unix()
	}
	return now.Unix() - now.Unix()%u.Seconds(), u.Seconds()
}

// skipIncrementsIfOver implements StopIncrement: if any descriptor would exceed its limit, the hits
// of the other descriptors are not counted.
func (c *Call) skipIncrementsIfOver() {
	exceeds := func(st *Status) bool {
		return st.Limit != nil && !st.refund && c.claims[st.claim].Total()+st.hits > int64(st.Limit.Requests)
	}
	var some bool
	for i := range c.Statuses {
		some = some || exceeds(&c.Statuses[i])
	}
	for i := 0; some && i < len(c.Statuses); i++ {
		if st := &c.Statuses[i]; !exceeds(st) {
			st.adds = 0
		}
	}
}

// setStatus sets a descriptor's status and metrics from count, which includes the descriptor's own
// hits. A refund is never over the limit.
func (s *Service) setStatus(c *Call, st *Status, count int64) {
	limit := int64(st.Limit.Requests)
	st.Remaining = uint32(max(0, limit-count))
	if st.refund {
		s.ruleOf(c, st).NegativeHits.Add(uint64(st.hits))
		return
	}
	if st.blocked {
		count += max(1, st.hits)
	}
	st.Exceeded = count > limit
	st.Over = st.Exceeded && !st.Limit.Shadow

	// The hits take the count from count-hits to count. Each hit is classified as near or over the
	// limit by its position in that range.
	near := int64(float32(limit) * cmp.Or(c.Settings.NearLimit, 0.8))
	over := min(st.hits, max(0, count-limit))
	rule := s.ruleOf(c, st)
	rule.TotalHits.Add(uint64(st.hits))
	rule.NearLimit.Add(uint64(max(0, min(count, limit)-max(near, count-st.hits))))
	if !st.Exceeded {
		rule.WithinLimit.Add(uint64(st.hits))
	} else {
		rule.OverLimit.Add(uint64(over))
		if st.Limit.Shadow {
			rule.ShadowMode.Add(uint64(over))
		}
	}
}

func (s *Service) ruleOf(c *Call, st *Status) *stats.Rule {
	c.name = st.match.AppendMetric(c.name[:0])
	if st.match.Detailed() {
		return s.stats.Detailed(c.name)
	}
	return s.stats.Rule(c.name)
}
